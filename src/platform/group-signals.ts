/**
 * Tells whether a stop signal went to this process alone or to its whole process group, as Ctrl-C and `kill %1` do.
 * Many programs take a second signal as an order to skip their cleanup, so a child in the group must not get it again.
 * Node does not report who sent a signal. So an idle shell joins the group, and shows by its exit whether it got one.
 */
import { spawn } from 'node:child_process';

export interface GroupSignals extends Disposable {
  /** Whether the signal that has just arrived also reached the group. False if that is unknown. Call it only once. */
  hasReachedGroup(): Promise<boolean>;
}

/** Without the trap, SIGQUIT would leave a core dump. */
const script = 'trap "exit 3" INT TERM HUP QUIT; read line; exit 0';

/** Call it after starting the child, which did not get any earlier signal. */
export function watchGroupSignals(): GroupSignals {
  // On Windows, signals come only from the console, which sends them to all its processes.
  if (process.platform === 'win32') return constantAnswer(true);
  try {
    return startShell();
  } catch {
    // Node throws some errors instead of emitting them, such as ENOMEM. The child already runs, and needs its caller.
    return constantAnswer(false);
  }
}

function constantAnswer(answer: boolean): GroupSignals {
  return { hasReachedGroup: async () => answer, [Symbol.dispose]: () => {} };
}

function startShell(): GroupSignals {
  const shell = spawn('/bin/sh', ['-c', script], { env: {}, stdio: ['pipe', 'ignore', 'ignore'] });
  const wasSignaled = new Promise<boolean>((resolve) => {
    shell.on('exit', (code) => resolve(code !== 0)).on('error', () => resolve(false));
  });
  const end = (): void => {
    // A signal to the group is already pending in the shell, which handles it before the end of its input.
    shell.stdin?.destroy();
    shell.kill('SIGCONT');
  };
  return {
    hasReachedGroup(): Promise<boolean> {
      end();
      return wasSignaled;
    },
    [Symbol.dispose]: end,
  };
}
