/**
 * The `leasehold` program. Reads the configuration and runs a member until a signal or a fatal error stops it. `leasehold restore` creates
 * a data directory from a backup instead.
 */
import { type MemberConfig, readConfig } from '../ops/config/config.ts';
import { ConfigError } from '../ops/config/error.ts';
import { checkDataDir, resolveDataDir } from '../ops/config/preflight.ts';
import { exitProcess } from '../ops/exit.ts';
import { openLogDestinations } from '../ops/log/destinations.ts';
import { createLogger, type Logger } from '../ops/log/logger.ts';
import { openFilesWarning } from '../ops/open-files.ts';
import { createNotifier } from '../ops/systemd.ts';
import { setMemoryFlags } from '../ops/v8-flags.ts';
import { onShutdownRequest } from '../platform/shutdown.ts';
import { runRestore } from '../server/restore/restore.ts';
import { runMember } from '../server/run-member.ts';

// All files of this process are private to its owner, including LevelDB's.
process.umask(0o077);

async function main(): Promise<void> {
  if (process.argv[2] === 'restore') {
    setMemoryFlags();
    process.exitCode = await runRestore(process.argv.slice(3), process.env);
    return;
  }
  const result = readConfig(process.argv.slice(2), process.env);
  switch (result.type) {
    case 'print':
      process.stdout.write(result.text);
      break;
    case 'error':
      process.stderr.write(`${result.line}\n`);
      process.exitCode = result.exitCode;
      break;
    case 'run': {
      // Install the handler before logging anything, because a launcher may react to the first line. Further signals are ignored.
      const stop = new AbortController();
      onShutdownRequest(() => stop.abort());
      const config = { ...result.config, dataDir: resolveDataDir(result.config) };
      const log = checkDataDir(config.dataDir) ?? openLogger(config);
      if (typeof log !== 'string') {
        for (const warning of [...config.warnings, openFilesWarning()]) if (warning !== undefined) log.warn(warning);
        const notify = createNotifier(process.env, log);
        stop.signal.addEventListener('abort', () => notify('STOPPING=1'));
        const code = await runMember(config, log, stop.signal, () => notify('READY=1'));
        log.flush();
        // Everything is closed and synced. Pending work for disconnected callers would only keep the process alive.
        exitProcess(code);
      } else {
        process.stderr.write(`${log}\n`);
        process.exitCode = 1;
      }
    }
  }
}

/** Returns the logger, or an error message if a destination cannot be opened. */
function openLogger({ logLevel, logFormat, logOutputs }: MemberConfig): Logger | string {
  try {
    return createLogger(logLevel, logFormat, (formatGap) => openLogDestinations(logOutputs, formatGap));
  } catch (error) {
    if (error instanceof ConfigError) return `leasehold: --${error.flag}: ${error.message}`;
    throw error;
  }
}

void main();
