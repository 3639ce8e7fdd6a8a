/**
 * Starts the command of `leasectl lock` in a new POSIX session, which makes its descendants easier to find. A separate
 * process leads the session. The command must not be the leader: `setsid()` and `setpgid()` fail in a session leader,
 * and the `setsid` program then forks and exits while its child still runs.
 */

import { waitForEndingSignal } from '../../../platform/process-table.ts';
import { type Child, type ChildFailure, exitFailure, signalFailure, startChild } from '../child.ts';
import { startProcess } from './subprocess.ts';

interface ChildSpec {
  readonly argv: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

/** Sent by the session leader to leasectl. */
type LeaderMessage =
  | { readonly type: 'started'; readonly pid: number | undefined }
  | { readonly type: 'ended'; readonly failure: ChildFailure | undefined };

export interface Launcher {
  /** The PID of the session leader; undefined if the command runs in leasectl's session. */
  readonly leader: number | undefined;
  start(spec: ChildSpec): Promise<Child>;
  close(): void;
}

/** Starts the command as a child of leasectl, without a new session. */
export const directLauncher: Launcher = {
  leader: undefined,
  start: async ({ argv, env }) => startChild(argv, env),
  close: () => {},
};

export async function startSessionLauncher(): Promise<Launcher> {
  const leader = await startProcess('session');
  const ended = new Promise<ChildFailure | undefined>((resolve) => {
    leader.on('message', (message: LeaderMessage) => message.type === 'ended' && resolve(message.failure));
    leader.on('close', (code, signal) => resolve(exitFailure(code, signal)));
  });
  const pid = new Promise<number | undefined>((resolve) => {
    leader.on('message', (message: LeaderMessage) => message.type === 'started' && resolve(message.pid));
    leader.on('close', () => resolve(undefined));
  });
  return {
    leader: leader.pid,
    async start(spec: ChildSpec): Promise<Child> {
      // A failed send is followed by the `close` event.
      leader.send(spec, () => {});
      return { pid: await pid, ended };
    },
    close(): void {
      if (leader.connected) leader.disconnect();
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
  const send = (message: LeaderMessage): void => void process.send?.(message, () => {});
  process.once('message', ({ argv, env }: ChildSpec) => {
    for (const signal of groupSignals) process.on(signal, () => {});
    const { pid, ended } = startChild(argv, env);
    send({ type: 'started', pid });
    // Node reports a signal for which it has no name, such as a real-time signal, as exit status 0.
    const signal = pid === undefined ? 0 : waitForEndingSignal(pid);
    void ended.then((reported) => {
      const failure = reported ?? (signal === 0 ? undefined : signalFailure(`signal ${signal}`, signal));
      process.exitCode = failure?.code ?? 0;
      send({ type: 'ended', failure });
    });
  });
}
