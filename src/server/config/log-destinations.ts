/** Opens the destinations of --log-outputs as one sink that writes to all of them. */
import { openSync } from 'node:fs';
import { resolve } from 'node:path';
import { errorCode } from '../../platform/error-code.ts';
import type { LogSink } from '../log/logger.ts';
import { type DropReportFormatter, LogOutput } from '../log/output.ts';
import { ConfigError } from './error.ts';

/** Throws a `ConfigError` if a file cannot be written. `formatReport` formats the notice about dropped lines. */
export function openLogDestinations(names: readonly string[], formatReport: DropReportFormatter): LogSink {
  const destinations = [...new Set(names.length === 0 ? ['stderr'] : names.map(resolveDestination))];
  const sinks = destinations.map((destination) => openDestination(destination, formatReport));
  return {
    write: (line) => {
      for (const sink of sinks) sink.write(line);
    },
    flushSync: () => {
      for (const sink of sinks) sink.flushSync();
    },
  };
}

/** Returns `stdout`, `stderr` or an absolute path. `systemd/journal` means stderr, which systemd collects. */
function resolveDestination(name: string): string {
  if (name === 'stdout') return name;
  return ['default', 'stderr', 'systemd/journal'].includes(name) ? 'stderr' : resolve(name);
}

function openDestination(destination: string, formatReport: DropReportFormatter): LogOutput {
  if (destination === 'stderr' || destination === 'stdout') {
    // Node makes a pipe non-blocking when its stream is first accessed, so a full pipe then returns EAGAIN. The
    // listener keeps errors of other writers from ending the process.
    process[destination].on('error', () => {});
    return new LogOutput(destination === 'stdout' ? 1 : 2, formatReport);
  }
  try {
    // Append mode continues at the new end after logrotate truncates the file.
    return new LogOutput(openSync(destination, 'a', 0o600), formatReport);
  } catch (error) {
    throw new ConfigError(
      'log-outputs',
      `cannot write ${destination} (${errorCode(error)}); choose another file, or stderr`,
    );
  }
}
