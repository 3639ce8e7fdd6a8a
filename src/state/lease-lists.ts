/** Lists of leases, and of a lease's keys, in steps between which both may change: a list shows one moment. */

import { assert } from '../base/assert.ts';
import type { ByteString } from '../base/bytes.ts';
import { NO_SLOT } from '../base/id-table.ts';
import { appended, type GrowingList, type Sequence } from '../base/pages.ts';
import { finish, keysPerStep, Pauses, type Steps, sorting } from '../base/steps.ts';
import type { LeaseId } from './command.ts';
import type { KeyVersion } from './key-version.ts';
import type { Lessor } from './lessor.ts';

export interface Keyed {
  readonly key: ByteString;
}

/** After so many lists that a change has spoilt, one is made at once. */
const triesMax = 3;

/** All live leases, ascending. */
export function* readingLeases(lessor: Lessor): Steps<Sequence<LeaseId>> {
  const ids = yield* undisturbed(lessor, () => readingIds(lessor));
  return yield* sorting(ids, (a, b) => (a < b ? -1 : 1));
}

/** The newest versions of the keys attached to a lease, in byte order; empty for an unknown lease. */
export function readingLeaseKeys(lessor: Lessor, id: LeaseId): Steps<Sequence<KeyVersion>> {
  return undisturbed(lessor, () => readingKeys(lessor, id));
}

function* readingIds(lessor: Lessor): Steps<Sequence<LeaseId>> {
  const pauses = new Pauses(keysPerStep);
  let ids: LeaseId[] | GrowingList<LeaseId> = [];
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (lessor.isLive(slot)) ids = appended(ids, lessor.idAt(slot));
    if (pauses.due()) yield true;
  }
  return ids;
}

function* readingKeys(lessor: Lessor, id: LeaseId): Steps<Sequence<KeyVersion>> {
  const slot = lessor.slotOf(id);
  return slot === NO_SLOT ? [] : yield* lessor.readingKeysAt(slot);
}

/** Begins anew after a change. */
function* undisturbed<T>(lessor: Lessor, work: () => Steps<T>): Steps<T> {
  for (let tries = 0; tries < triesMax; tries++) {
    const before = lessor.changes;
    const steps = work();
    while (lessor.changes === before) {
      const step = steps.next();
      if (step.done === true) return step.value;
      yield step.value;
    }
  }
  return finish(work());
}

/** All live leases at once, ascending. */
export function allLeases(lessor: Lessor): LeaseId[] {
  const ids = new BigInt64Array(lessor.count);
  let at = 0;
  for (let slot = 0; slot < lessor.slotCount; slot++) if (lessor.isLive(slot)) ids[at++] = lessor.idAt(slot);
  assert(at === ids.length, 'L10: every id has a live slot');
  return [...ids.sort()];
}
