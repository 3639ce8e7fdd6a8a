/**
 * Exits the process even if a thread hangs. `process.exit` waits for every libuv thread, so one stuck in a system call
 * (a frozen disk, an unresponsive DNS server) would keep the ports bound forever. A small child process therefore kills
 * this one after a grace period.
 */
import { spawn } from 'node:child_process';
import { writeSync } from 'node:fs';
import type { Logger } from '../log/logger.ts';

const graceMs = 500;
/** Node's resource names for requests that run in libuv's thread pool. */
const threadWork = /^(FSReq|GetAddrInfo|GetNameInfo)/;

/** Exits after storage has been closed. */
export function exitProcess(code: number): never {
  if (process.getActiveResourcesInfo().some((name) => threadWork.test(name))) killIfStuck();
  process.exit(code);
}

/** Exits without a graceful shutdown. Flushes the log, then writes `line` to stderr. */
export function exitImmediately(code: number, log: Pick<Logger, 'flush'>, line?: string): never {
  killIfStuck();
  log.flush();
  try {
    if (line !== undefined) writeSync(2, `${line}\n`);
  } catch {
    // Stderr is closed.
  }
  process.exit(code);
}

/** Starts the child that kills this process. No effect on process 1 of a container, which only its runtime can kill. */
function killIfStuck(): void {
  // The child's standard input closes when this process exits, so it never kills a later process with the same id.
  const kill = `process.stdin.resume(); setTimeout(() => process.kill(${process.pid}, 'SIGKILL'), ${graceMs}).unref()`;
  try {
    const watchdog = spawn(process.execPath, ['-e', kill], {
      detached: true,
      windowsHide: true,
      stdio: ['pipe', 'ignore', 'ignore'],
      env: {},
    });
    watchdog.on('error', () => {});
  } catch {
    // Without descriptors or memory for a child, this process exits without the watchdog.
  }
}
