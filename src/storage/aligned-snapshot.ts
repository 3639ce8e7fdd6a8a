/**
 * Finds the moment at which a repair takes the snapshot for its new backend, and pauses the writes to the old one.
 *
 * Each write is a *batch* with the changes since the previous one. If the last batch ended at index 100, the next has
 * the changes from 101 on. It is held back until the repair ends, and then goes to the new backend, or to the old one
 * after a failure. To fit both, the snapshot must be at exactly 100. So it is taken when the state is *aligned*: it has
 * applied nothing since the last batch.
 * Invariants: S10 (safe disk repair from memory).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { StateSnapshot } from '../core/state/snapshot.ts';
import type { StateMachine } from '../core/state/state-machine.ts';
import type { Generation } from './generation.ts';
import type { WriteGate } from './write-gate.ts';

const pollMs = 5;
/** How long to wait for the backend to catch up with the state. It normally does so every second. */
const catchUpMsMax = 10_000;

/** Calls `takeSnapshot` once, while the state is aligned. The last batch may still be in flight. */
export async function atBatchBoundary(
  machine: StateMachine,
  generation: Generation,
  batches: WriteGate,
  throwIfCancelled: () => void,
  takeSnapshot: () => StateSnapshot,
): Promise<StateSnapshot> {
  let snapshot: StateSnapshot | undefined;
  const takeIfAligned = (): void => {
    if (machine.isBetweenEntries && machine.appliedIndex === generation.lastBatchIndex) snapshot ??= takeSnapshot();
  };
  // A busy member is aligned only at the moment when a batch starts. An idle one starts no batch, so it is polled.
  batches.onStarted = takeIfAligned;
  try {
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      takeIfAligned();
      if (snapshot !== undefined) return snapshot;
      throwIfCancelled();
      if (waitedMs > catchUpMsMax) throw new Error('earlier writes have not completed; check the disk');
      await sleep(pollMs);
    }
  } finally {
    batches.onStarted = undefined;
  }
}
