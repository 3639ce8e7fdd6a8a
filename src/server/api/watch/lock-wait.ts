/**
 * Go's mutex and election wait by watching the key before theirs. After a reconnect they resume at the last revision
 * that they were told, and fail if that has been compacted. Such a watcher therefore gets progress notifications
 * without asking, which those clients ignore. Its stream also ends if the member is cut off.
 */
import { byteString } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { WatchSpec } from '../../../core/state/watch/watcher.ts';
import { leaseOfLockKey } from '../../../proto/lock-key.ts';
import type { CallContext } from '../call-context.ts';
import { clientVersionKey } from '../interceptors/clients.ts';
import type { Member } from '../member.ts';

export const lockWaitCheckMs = 1_000;
/** More than a slash, a mode's tag, a lease ID and a serial number. */
const suffixBytesMax = 80;

/** Whether Go's clientv3 watches, from a given revision, a single key that is named as a lock's, with a live lease. */
export function isLockWait({ key, rangeEnd, startRevision }: WatchSpec, ctx: CallContext, { state }: Member): boolean {
  if (rangeEnd.length > 0 || startRevision === 0 || ctx.metadata.get(clientVersionKey) === undefined) return false;
  const id = leaseOfLockKey(byteString(key.subarray(-suffixBytesMax)));
  return id !== undefined && state.lessor.slotOf(id) !== NO_SLOT;
}

/** Whether history is being compacted, and `revision` is no later than its older half. */
export function isNearCompaction(revision: number, { state }: Member): boolean {
  const { compactRevision, history } = state;
  if (compactRevision <= 0) return false;
  return revision < compactRevision || 2 * history.countAfter(revision) > history.countAfter(compactRevision);
}
