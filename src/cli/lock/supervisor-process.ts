/** The supervisor process of `leasectl lock`. It runs in its own session, so it can stop the command if leasectl is killed or suspended. */
import { stopSignals } from '../../platform/process-tree.ts';
import { type JobEvent, type JobState, Supervision } from './supervision.ts';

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

// A service manager signals all processes of a service at once. This one must outlive the command.
for (const signal of stopSignals) process.on(signal, () => {});
process.on('message', (state: JobState) => {
  latest = state;
  if (state.tree.root !== undefined || state.exited) supervise(state);
});
process.on('disconnect', () => {
  if (latest !== undefined) supervise({ ...latest, stop: 'lost', exited: true });
});
send('ready');
