/**
 * Ends the process, even if it hangs. `process.exit` waits for every thread of libuv; one stuck in a system call (a frozen disk, a silent
 * name server) would keep a dead member and its ports for ever. So a small child process kills this one after a grace period. Owns that
 * period.
 */
import { spawn } from 'node:child_process';
import { writeSync } from 'node:fs';
import type { Log } from './log.ts';

const graceMs = 500;
/** Requests that run on libuv's threads, by Node's names. */
const threadWork = /^(FSReq|GetAddrInfo|GetNameInfo)/;

/** Ends a process whose disks are closed. */
export function endProcess(code: number): never {
  if (process.getActiveResourcesInfo().some((name) => threadWork.test(name))) killIfStuck();
  process.exit(code);
}

/** Ends the process without an orderly stop: flushes the log, then writes `line` to stderr. */
export function endAtOnce(code: number, log: Pick<Log, 'flush'>, line?: string): never {
  killIfStuck();
  log.flush();
  try {
    if (line !== undefined) writeSync(2, `${line}\n`);
  } catch {
    // Stderr is closed.
  }
  process.exit(code);
}

/** Has no effect on process 1 of a container, which only its runtime can kill. */
function killIfStuck(): void {
  // The child's standard input closes when this process exits, so it never kills a later process with the same id.
  const kill = `process.stdin.resume(); setTimeout(() => process.kill(${process.pid}, 'SIGKILL'), ${graceMs}).unref()`;
  try {
    const watcher = spawn(process.execPath, ['-e', kill], {
      detached: true,
      windowsHide: true,
      stdio: ['pipe', 'ignore', 'ignore'],
      env: {},
    });
    watcher.on('error', () => {});
  } catch {
    // Without descriptors or memory for a child, this process exits without the guard.
  }
}
