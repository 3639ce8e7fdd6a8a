/**
 * Starts the command of `leasectl lock` in a new POSIX session, which makes its descendants easier to find. A separate process leads the
 * session. The command must not be the leader: `setsid()` and `setpgid()` fail in a session leader, and the `setsid` program then forks and
 * exits while its child still runs.
 */
import { type Child, type ChildFailure, exitFailure, startChild } from '../child.ts';
import { startProcess } from './subprocess.ts';

interface Command {
  readonly program: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

/** A message from the session leader to leasectl. */
type Report =
  | { readonly type: 'started'; readonly pid: number | undefined }
  | { readonly type: 'ended'; readonly failure: ChildFailure | undefined };

export interface Launcher {
  /** The PID of the session leader; undefined if the command runs in leasectl's session. */
  readonly leader: number | undefined;
  start(command: Command): Promise<Child>;
  close(): void;
}

export const directLauncher: Launcher = {
  leader: undefined,
  start: async ({ program, env }) => startChild(program, env),
  close: () => {},
};

export async function sessionLauncher(): Promise<Launcher> {
  const child = await startProcess('session');
  const ended = new Promise<ChildFailure | undefined>((resolve) => {
    child.on('message', (report: Report) => report.type === 'ended' && resolve(report.failure));
    child.on('close', (code, signal) => resolve(exitFailure(code, signal)));
  });
  const pid = new Promise<number | undefined>((resolve) => {
    child.on('message', (report: Report) => report.type === 'started' && resolve(report.pid));
    child.on('close', () => resolve(undefined));
  });
  return {
    leader: child.pid,
    async start(command: Command): Promise<Child> {
      // A failed send is followed by the `close` event.
      child.send(command, () => {});
      return { pid: await pid, ended };
    },
    close(): void {
      if (child.connected) child.disconnect();
    },
  };
}

/** Signals to the command's process group also reach the leader, which must remain to report the exit status. */
const groupSignals: readonly NodeJS.Signals[] = [
  'SIGINT',
  'SIGTERM',
  'SIGHUP',
  'SIGQUIT',
  'SIGUSR1',
  'SIGUSR2',
  'SIGALRM',
];

/** Runs in the session leader, which exits after the command. */
export function leadSession(): void {
  const send = (report: Report): void => void process.send?.(report, () => {});
  process.once('message', ({ program, env }: Command) => {
    for (const signal of groupSignals) process.on(signal, () => {});
    const { pid, ended } = startChild(program, env);
    send({ type: 'started', pid });
    void ended.then((failure) => {
      process.exitCode = failure?.code ?? 0;
      send({ type: 'ended', failure });
    });
  });
}
