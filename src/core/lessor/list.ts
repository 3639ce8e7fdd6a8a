/**
 * Lists leases, or the keys of a lease, in steps, so that commands can be applied meanwhile. A listing restarts if the
 * lessor changes while it is paused, so its result is consistent.
 * Invariants: L10 (unique lease IDs).
 */

import { assert } from '../../base/assert.ts';
import type { ByteString } from '../../base/bytes.ts';
import { NO_SLOT } from '../../base/collections/id-table.ts';
import { appendToList, type GrowingList, type Sequence } from '../../base/collections/paged-list.ts';
import { keysPerStep, PauseCounter, runToCompletion, type Steps, sortInSteps } from '../../base/steps.ts';
import type { LeaseId } from '../store/commands/command.ts';
import type { KeyVersion } from '../store/mvcc/memory/key-version.ts';
import type { Lessor } from './lessor.ts';

export interface Keyed {
  readonly key: ByteString;
}

/** After this many restarts, the list is built in a single step. */
const attemptsMax = 3;

/** All live leases, ascending. */
export function* listLeases(lessor: Lessor): Steps<Sequence<LeaseId>> {
  const ids = yield* retryOnChange(lessor, () => collectIds(lessor));
  return yield* sortInSteps(ids, (a, b) => (a < b ? -1 : 1));
}

/** The newest versions of the keys attached to a lease, in byte order; empty for an unknown lease. */
export function listLeaseKeys(lessor: Lessor, id: LeaseId): Steps<Sequence<KeyVersion>> {
  return retryOnChange(lessor, () => collectKeys(lessor, id));
}

function* collectIds(lessor: Lessor): Steps<Sequence<LeaseId>> {
  const pauses = new PauseCounter(keysPerStep);
  let ids: LeaseId[] | GrowingList<LeaseId> = [];
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (lessor.isLive(slot)) ids = appendToList(ids, lessor.idAt(slot));
    if (pauses.due()) yield;
  }
  return ids;
}

function* collectKeys(lessor: Lessor, id: LeaseId): Steps<Sequence<KeyVersion>> {
  const slot = lessor.slotOf(id);
  return slot === NO_SLOT ? [] : yield* lessor.readKeysInSteps(slot);
}

/** Runs `work`, and restarts it whenever the lessor changes. */
function* retryOnChange<T>(lessor: Lessor, work: () => Steps<T>): Steps<T> {
  for (let attempts = 0; attempts < attemptsMax; attempts++) {
    const before = lessor.changeCount;
    const steps = work();
    while (lessor.changeCount === before) {
      const step = steps.next();
      if (step.done === true) return step.value;
      yield;
    }
  }
  return runToCompletion(work());
}

/** All live leases at once, ascending. */
export function allLeases(lessor: Lessor): LeaseId[] {
  const ids = new BigInt64Array(lessor.count);
  let count = 0;
  for (let slot = 0; slot < lessor.slotCount; slot++) if (lessor.isLive(slot)) ids[count++] = lessor.idAt(slot);
  assert(count === ids.length, 'L10: every id must have a live slot');
  return [...ids.sort()];
}
