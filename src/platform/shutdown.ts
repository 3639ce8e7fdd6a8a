/**
 * Graceful shutdown of a member's process. On Windows, every signal that one process sends to another kills it at once,
 * so a parent sends a message over Node's IPC channel instead.
 */
import type { ChildProcess } from 'node:child_process';
import { isUnderNohup, usesTerminal } from './hangup.ts';

const isWindows = process.platform === 'win32';
const shutdownMessage = 'shutdown';

/** Append this to the `stdio` of a child that `sendSignal` must be able to stop gracefully. */
export const shutdownStdio: readonly 'ipc'[] = isWindows ? ['ipc'] : [];

/** On Windows these include Ctrl-Break and the closing of the console window. */
export const shutdownSignals: readonly NodeJS.Signals[] = isWindows
  ? ['SIGTERM', 'SIGINT', 'SIGBREAK', 'SIGHUP']
  : ['SIGTERM', 'SIGINT'];

/** Calls `listener` whenever this process is asked to shut down, or its terminal hangs up. */
export function onShutdownRequest(listener: () => void, ignored: readonly NodeJS.Signals[] = []): void {
  for (const signal of shutdownSignals) if (!ignored.includes(signal)) process.on(signal, listener);
  for (const signal of ignored) process.on(signal, () => undefined);
  if (!isWindows) return void process.on('SIGHUP', usesTerminal() && !isUnderNohup() ? listener : () => undefined);
  process.on('message', (message) => message === shutdownMessage && listener());
  process.on('disconnect', listener);
  process.channel?.unref();
}

/**
 * A shell that gets Ctrl-C ends its script only if the running program dies of SIGINT. After any exit status, a loop
 * starts its next run. So call this just before exiting: it dies of SIGINT if that signal was received, and the status,
 * being above 128, says that a signal ended the user's command. A command that handled it keeps its own status.
 */
export function dieIfInterrupted(received: unknown, status: number): void {
  if (isWindows || received !== 'SIGINT' || status <= 128) return;
  process.removeAllListeners(received).kill(process.pid, received);
}

export const canSuspendProcesses = !isWindows;

/** Sends a signal to a child. Windows cannot suspend a process: SIGSTOP throws there, and SIGCONT does nothing. */
export function sendSignal(child: ChildProcess, signal: NodeJS.Signals): void {
  // Sending fails only if the child is already exiting.
  if (isWindows && shutdownSignals.includes(signal)) child.send(shutdownMessage, () => undefined);
  else if (!isWindows || signal !== 'SIGCONT') child.kill(signal);
}

/** Whether the original parent has exited. Unix gives an orphan a new parent, while Windows reports the old id. */
export function hasParentExited(parentPid: number): boolean {
  if (!isWindows) return process.ppid !== parentPid;
  try {
    return !process.kill(parentPid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH';
  }
}
