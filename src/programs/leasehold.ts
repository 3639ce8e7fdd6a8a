/**
 * The program `leasehold`: reads the configuration, refuses mistakes in one line, and runs the member (`src/server/`) until a signal or a
 * fatal error ends it. `leasehold restore` makes a member's data from a backup instead (`src/restore/`).
 */
import { type MemberConfig, readConfig } from '../ops/config.ts';
import { dataDirMistake, keptDataDir } from '../ops/config-files.ts';
import { ConfigMistake } from '../ops/config-mistake.ts';
import { endProcess } from '../ops/end-process.ts';
import { createLog, type Log } from '../ops/log.ts';
import { openLogPlaces } from '../ops/log-places.ts';
import { notifier } from '../ops/notify.ts';
import { openFilesWarning } from '../ops/open-files.ts';
import { setMemoryFlags } from '../ops/v8-flags.ts';
import { onShutdownRequest } from '../platform/shutdown.ts';
import { runRestore } from '../restore/restore.ts';
import { runMember } from '../server/run-member.ts';

// All files of this process are private to its owner, including LevelDB's.
process.umask(0o077);

async function main(): Promise<void> {
  if (process.argv[2] === 'restore') {
    setMemoryFlags();
    process.exitCode = await runRestore(process.argv.slice(3), process.env);
    return;
  }
  const read = readConfig(process.argv.slice(2), process.env);
  switch (read.type) {
    case 'print':
      process.stdout.write(read.text);
      break;
    case 'refused':
      process.stderr.write(`${read.line}\n`);
      process.exitCode = read.exitCode;
      break;
    case 'run': {
      // Listens before the first line is logged, as launchers may react to it. Further signals neither hurry the stop nor end the process.
      const stop = new AbortController();
      onShutdownRequest(() => stop.abort());
      const config = { ...read.config, dataDir: keptDataDir(read.config) };
      const log = dataDirMistake(config.dataDir) ?? logOf(config);
      if (typeof log !== 'string') {
        for (const warning of [...config.warnings, openFilesWarning()]) if (warning !== undefined) log.warn(warning);
        const notify = notifier(process.env, log);
        stop.signal.addEventListener('abort', () => notify('STOPPING=1'));
        const code = await runMember(config, log, stop.signal, () => notify('READY=1'));
        log.flush();
        // Everything is closed and synced. Pending work for disconnected callers would only keep the process alive.
        endProcess(code);
      } else {
        process.stderr.write(`${log}\n`);
        process.exitCode = 1;
      }
    }
  }
}

/** The log, or one line that says why it cannot be opened. */
function logOf({ logLevel, logFormat, logOutputs }: MemberConfig): Log | string {
  try {
    return createLog(logLevel, logFormat, (gapLine) => openLogPlaces(logOutputs, gapLine));
  } catch (error) {
    if (error instanceof ConfigMistake) return `leasehold: --${error.flag}: ${error.message}`;
    throw error;
  }
}

void main();
