/**
 * Takes the snapshot from which a repair builds its new backend, and pauses the writes to the backend at that point.
 *
 * Each write is a *batch* with the changes since the previous one. If the last batch ended at index 100, the next has
 * the changes from 101 on. It is held back until the repair ends, and then goes to the new backend, or to the old one
 * after a failure. To fit both, the snapshot must be at exactly 100. So it is taken when the state is *aligned*: it has
 * applied nothing since the last batch.
 * Invariants: S10 (safe disk repair from memory).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Index } from '../core/raft/entry.ts';
import type { StateSnapshot } from '../core/state/snapshot.ts';
import type { StateMachine } from '../core/state/state-machine.ts';
import type { WriteGate } from './write-gate.ts';

const pollMs = 5;
/** How long to wait for the backend to catch up with the state. It normally does so every second. */
const catchUpMsMax = 10_000;

/** Closes `batches` at the moment of the snapshot. The last batch may still be in flight. */
export async function pauseWhenAligned(
  batches: WriteGate,
  lastBatchIndex: () => Index,
  machine: StateMachine,
  throwIfCancelled: () => void,
): Promise<StateSnapshot> {
  let snapshot: StateSnapshot | undefined;
  const pauseIfAligned = (): void => {
    if (snapshot !== undefined || !machine.isBetweenEntries || machine.appliedIndex !== lastBatchIndex()) return;
    snapshot = machine.snapshot();
    batches.close();
  };
  // A busy member is aligned only at the moment when a batch starts. An idle one starts no batch, so it is polled.
  batches.onStarted = pauseIfAligned;
  try {
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      pauseIfAligned();
      if (snapshot !== undefined) return snapshot;
      throwIfCancelled();
      if (waitedMs > catchUpMsMax) throw new Error('earlier writes have not completed; check the disk');
      await sleep(pollMs);
    }
  } finally {
    batches.onStarted = undefined;
  }
}
