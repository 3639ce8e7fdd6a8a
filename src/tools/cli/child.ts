/** Runs a user's program with leasectl's standard streams, for `lock` and `watch`. */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { basename, delimiter, join } from 'node:path';
import { onAbort } from '../../client/abort.ts';

/**
 * A program's failure. `text` follows etcdctl, which prints the errors of Go's `os/exec`. `code` is the exit code for
 * `leasectl lock`.
 */
export interface ChildFailure {
  readonly text: string;
  readonly code: number;
  /** The exit status as a shell reports it: 128 plus the number of a signal. */
  readonly shellCode: number;
  readonly hasStarted: boolean;
}

/** Go reports exit code -1 for a program ended by a signal. etcdctl exits with it, which the shell sees as 255. */
const signalExitCode = 255;

/** Signal names as Go prints them. */
const signalNames: Readonly<Record<string, string>> = {
  SIGHUP: 'hangup',
  SIGINT: 'interrupt',
  SIGQUIT: 'quit',
  SIGABRT: 'aborted',
  SIGKILL: 'killed',
  SIGSEGV: 'segmentation fault',
  SIGPIPE: 'broken pipe',
  SIGTERM: 'terminated',
};

export interface Child {
  /** Undefined if the program could not be started. */
  readonly pid: number | undefined;
  /** Resolves to undefined if the program exits with 0. Never rejects. */
  readonly ended: Promise<ChildFailure | undefined>;
}

/** Aborting `stop` sends the program SIGTERM. */
export function startChild(
  [executable = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  stop?: AbortSignal,
): Child {
  try {
    const child = spawn(executable, args, { env, stdio: 'inherit' });
    const ended = new Promise<ChildFailure | undefined>((resolve) => {
      // Node also emits `error` if it cannot signal a program, which then keeps running.
      child.on('error', (error) => child.pid === undefined && resolve(startFailure(executable, env, error)));
      child.on('exit', (code, signal) => resolve(exitFailure(code, signal)));
    });
    const unsubscribe = onAbort(stop, () => child.kill('SIGTERM'));
    return { pid: child.pid, ended: ended.finally(unsubscribe) };
  } catch (error) {
    // Node throws some errors instead of emitting them, such as ENOTDIR.
    return { pid: undefined, ended: Promise.resolve(startFailure(executable, env, error as Error)) };
  }
}

const startErrors: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  ENOTDIR: 'not a directory',
  EINVAL: 'not an executable file; run a batch file with "cmd /c"',
};

function startFailure(executable: string, env: NodeJS.ProcessEnv, error: NodeJS.ErrnoException): ChildFailure {
  const { code = '', message } = error;
  // Only a name without a directory is looked up in $PATH. That search ends with EACCES if any directory in $PATH is
  // unreadable.
  const isNotInPath = ['ENOENT', 'EACCES'].includes(code) && basename(executable) === executable;
  const reason = isNotInPath ? 'executable file not found in $PATH' : (startErrors[code] ?? message);
  const directories = env['PATH']?.split(delimiter) ?? [];
  const isMissing = code === 'ENOENT' || (isNotInPath && !directories.some((dir) => existsSync(join(dir, executable))));
  return {
    text: `exec: ${JSON.stringify(executable)}: ${reason}`,
    code: 1,
    shellCode: isMissing ? 127 : 126,
    hasStarted: false,
  };
}

/**
 * The text of a failure to start has the program's name, which is a whole command line if that was quoted by mistake.
 * It may have a password, so text that can be stored in the cluster says only how the program ended.
 */
export function formatStatus({ hasStarted, text, shellCode }: ChildFailure): string {
  return hasStarted ? text : `exit status ${shellCode}`;
}

export function signalFailure(name: string, number: number): ChildFailure {
  return { text: `signal: ${name}`, code: signalExitCode, shellCode: 128 + number, hasStarted: true };
}

export function exitFailure(code: number | null, signal: NodeJS.Signals | null): ChildFailure | undefined {
  if (signal !== null) return signalFailure(signalNames[signal] ?? signal, constants.signals[signal]);
  return code === 0 || code === null
    ? undefined
    : { text: `exit status ${code}`, code, shellCode: code, hasStarted: true };
}
