/** Runs a user's program with leasectl's standard streams, for `lock` and `watch`. */
import { spawn } from 'node:child_process';
import { onAbort } from '../client/abort.ts';

/** A program's failure, with the message that Go would print and the matching exit code. */
export interface ChildFailure {
  readonly text: string;
  readonly code: number;
}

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
  terminate(): void;
}

export function startChild([program = '', ...args]: readonly string[], env: NodeJS.ProcessEnv): Child {
  try {
    const child = spawn(program, args, { env, stdio: 'inherit' });
    const ended = new Promise<ChildFailure | undefined>((resolve) => {
      child.on('error', (error) => resolve(startFailure(program, error)));
      child.on('exit', (code, signal) => resolve(exitFailure(code, signal)));
    });
    return { pid: child.pid, ended, terminate: () => void child.kill('SIGTERM') };
  } catch (error) {
    // Node throws some errors instead of emitting them, such as ENOTDIR.
    return { pid: undefined, ended: Promise.resolve(startFailure(program, error as Error)), terminate: () => {} };
  }
}

/** Runs a program until it exits. `stop` sends it SIGTERM. */
export function runChild(program: readonly string[], env: NodeJS.ProcessEnv, stop: AbortSignal): Child['ended'] {
  const { ended, terminate } = startChild(program, env);
  return ended.finally(onAbort(stop, terminate));
}

const startErrors: Readonly<Record<string, string>> = {
  ENOENT: 'executable file not found in $PATH',
  EACCES: 'permission denied',
  ENOTDIR: 'not a directory',
  EINVAL: 'not an executable file; run a batch file with "cmd /c"',
};

function startFailure(program: string, { code = '', message }: NodeJS.ErrnoException): ChildFailure {
  return { text: `exec: ${JSON.stringify(program)}: ${startErrors[code] ?? message}`, code: 1 };
}

export function exitFailure(code: number | null, signal: NodeJS.Signals | null): ChildFailure | undefined {
  if (signal !== null) return { text: `signal: ${signalNames[signal] ?? signal}`, code: 255 };
  return code === 0 || code === null ? undefined : { text: `exit status ${code}`, code };
}
