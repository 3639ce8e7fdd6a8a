/**
 * The `leasehold` program. Reads the configuration and runs a member until a signal or a fatal error stops it.
 * `leasehold init` creates cluster files instead, and `leasehold restore` a data directory from a backup.
 */

import { applicationSignals, attachToApplication } from '../../platform/embedding.ts';
import { onShutdownRequest } from '../../platform/shutdown.ts';
import { type MemberConfig, readConfig } from '../../server/config/config.ts';
import { ConfigError } from '../../server/config/error.ts';
import { openLogDestinations } from '../../server/config/log-destinations.ts';
import { checkDataDir } from '../../server/config/preflight.ts';
import { runInit } from '../../server/init.ts';
import { createLogger, type Logger } from '../../server/log/logger.ts';
import { exitProcess } from '../../server/process/exit.ts';
import { createNotifier } from '../../server/process/systemd.ts';
import { setCompilerFlags, setMemoryFlags } from '../../server/process/v8-flags.ts';
import { runRestore } from '../../server/restore/restore.ts';
import { runMember } from '../../server/run-member.ts';
import { openFilesWarning } from '../../transport/socket/open-files.ts';
import { needsSaving, saveCodeCache } from '../code-cache.ts';

/** A member that is not ready after this time is loading a large state, or waiting for its peers. */
const startupMsMax = 3_000;

// All files of this process are private to its owner, including LevelDB's.
process.umask(0o077);

async function main(): Promise<void> {
  if (process.argv[2] === 'init') {
    process.exitCode = runInit(process.argv.slice(3));
    return;
  }
  if (process.argv[2] === 'restore') {
    setMemoryFlags();
    process.exitCode = await runRestore(process.argv.slice(3), process.env);
    return;
  }
  const result = readConfig(process.argv.slice(2), process.env);
  if (result.type === 'print') process.stdout.write(result.text);
  else if (result.type === 'error') fail(result.line, result.exitCode);
  else await serve(result.config);
}

async function serve(config: MemberConfig): Promise<void> {
  // Install the handler before logging anything, because a launcher may react to the first line. Further signals are
  // ignored.
  const stop = new AbortController();
  const notifyApplication = attachToApplication();
  onShutdownRequest(() => stop.abort(), notifyApplication === undefined ? [] : applicationSignals);
  // Each of these returns an error message if it fails.
  const log = checkDataDir(config.dataDir) ?? openLogger(config);
  if (typeof log === 'string') return fail(log, 1);
  // An embedded member is unlikely to need thousands of connections.
  const limitWarning = notifyApplication === undefined ? openFilesWarning() : undefined;
  for (const warning of [...config.warnings, limitWarning]) if (warning !== undefined) log.warn(warning);
  const notify = createNotifier(process.env, log);
  stop.signal.addEventListener('abort', () => notify('STOPPING=1'));
  setTimeout(() => endStartup('waiting'), startupMsMax).unref();
  const onReady: Parameters<typeof runMember>[3] = (clientUrls, confirmLeadership) => {
    endStartup('ready');
    notify('READY=1');
    notifyApplication?.(clientUrls, confirmLeadership);
  };
  // A function that has run before the flags are set is optimized later, so they wait only if code must be saved.
  const onLoaded = (): void => {
    if (!needsSaving('ready')) endStartup('ready');
  };
  const code = await runMember(config, log, stop.signal, onReady, onLoaded);
  log.flush();
  // Everything is closed and synced. Pending work for disconnected callers would only keep the process alive.
  exitProcess(code);
}

let isStarting = true;

/** V8's flags are set this late because cached code, ours and that of Node's own modules, needs their defaults. */
function endStartup(outcome: 'ready' | 'waiting'): void {
  if (!isStarting) return;
  isStarting = false;
  saveCodeCache(outcome);
  setMemoryFlags();
  setCompilerFlags();
}

function fail(message: string, exitCode: number): void {
  process.stderr.write(`${message}\n`);
  process.exitCode = exitCode;
}

/** Returns the logger, or an error message if a destination cannot be opened. */
function openLogger({ logLevel, logFormat, logOutputs }: MemberConfig): Logger | string {
  try {
    return createLogger(logLevel, logFormat, (formatReport) => openLogDestinations(logOutputs, formatReport));
  } catch (error) {
    if (error instanceof ConfigError) return `leasehold: --${error.flag}: ${error.message}`;
    throw error;
  }
}

void main();
