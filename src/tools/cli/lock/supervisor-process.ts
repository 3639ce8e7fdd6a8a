/**
 * The supervisor process of `leasectl lock`. It runs in its own POSIX session, so it can stop the command if leasectl
 * is killed or suspended. With the argument `session`, the process is the leader of the command's session instead.
 */

import { stopSignals } from '../../../platform/process-tree.ts';
import { msUntil } from './deadline.ts';
import { leadSession } from './launcher.ts';
import { type JobEvent, type JobState, Supervision } from './supervision.ts';

/** `setTimeout` fires immediately for a longer delay. */
const timerMsMax = 2 ** 31 - 1;

let latest: JobState | undefined;
let supervision: Supervision | undefined;

function supervise(state: JobState): void {
  supervision ??= new Supervision(state, send);
  supervision.update(state);
}

function send(message: JobEvent | 'ready'): void {
  // The callback discards the error if leasectl has exited.
  process.send?.(message, () => {});
}

function listen(): void {
  let timer: NodeJS.Timeout | undefined;
  // A service manager signals all processes of a service at once. The supervisor must outlive the command.
  for (const signal of stopSignals) process.on(signal, () => {});
  process.on('message', (state: JobState) => {
    latest = state;
    clearTimeout(timer);
    if (state.tree.root !== undefined || state.exited || supervision !== undefined) {
      supervise(state);
    }
    // The command's PID (`root`) is not known yet. In case leasectl is suspended before sending it, start supervising
    // when SIGTERM is due.
    else if (state.tree.leader !== undefined) {
      timer = setTimeout(() => supervise(state), Math.min(timerMsMax, msUntil(state.deadline) - state.expiryGraceMs));
    }
  });
  process.on('disconnect', () => {
    clearTimeout(timer);
    if (latest !== undefined) supervise({ ...latest, stop: 'lost', exited: true });
  });
}

if (process.argv[2] === 'session') leadSession();
else listen();
send('ready');
