/**
 * Infers what the timeline of a holder's lease says about its hold. Times named `AtMs` are milliseconds since 1970.
 *
 * A holder's `identity` is the value of its key. Only this project's clients and HTTP locks set its `host`. Before such
 * a key is deleted other than by a release, the reason may be written there: `lost` (the holder could not renew in
 * time), `maxHoldMs` (it exceeded that hold time) or `unlockedBy` (someone else ran `unlock`).
 */

import { lengthMs, totalMs } from './ages.ts';
import { isRevokedByHolder } from './conclusion.ts';
import type { TimedHolder } from './hold-times.ts';
import type { Holder } from './holders.ts';
import { failoverMs, type LeaseEnd, type LeaseTimeline, survivalMsMax } from './timeline.ts';

/** Returns the lease's end if that also ended the hold, by deleting its key. */
export function findEndWithLease({ toRevision }: Holder, timeline: LeaseTimeline | undefined): LeaseEnd | undefined {
  const end = timeline?.end;
  return end?.revision === toRevision ? end : undefined;
}

/**
 * Whether to show a holder's lease. That is always so for a present holder, and for a hold that ended with its lease.
 *
 * Otherwise a client deleted the key. It may have done so because it could not renew, and then the later expiry of its
 * lease, or an outage, shows why. But trouble that began only after the deletion is unrelated, and would mislead.
 */
export function isLeaseRelevant(holder: TimedHolder, nowMs: number, timeline: LeaseTimeline): boolean {
  const { toRevision, endedAt, identity = {} } = holder;
  if (toRevision === undefined || findEndWithLease(holder, timeline) !== undefined) return true;
  // The library marks its key as `lost` if it gives up. Without that mark, its lease is taken to be unrelated, although
  // the mark may only have failed to be written.
  const isLibraryKey = identity.host !== undefined;
  if (isLibraryKey && identity.lost !== true) return false;

  const deletedAtMs = endedAt?.atMs ?? nowMs;
  const longOutages = timeline.outages.filter((outage) => lengthMs(outage) > failoverMs);
  const outageStartsAtMs = longOutages.map(({ fromAgoMs }) => nowMs - fromAgoMs);
  if (outageStartsAtMs.some((startedAtMs) => startedAtMs <= deletedAtMs)) return true;

  // An expiry is related only if the renewals had stopped by about the time of the deletion.
  const lastAliveAtMs = findLastAliveAtMs(timeline, nowMs);
  return timeline.end?.cause === 'expired' && lastAliveAtMs !== undefined && lastAliveAtMs <= deletedAtMs + failoverMs;
}

/**
 * Whether a former holder may have died while it waited. The lock passes to the next key even if its process is dead,
 * so such a process held it without knowing. A later sign of life rules that out: a renewal, a reason that it wrote
 * to its key, a deletion of its key that was not an `unlock`, or its own revocation of its lease.
 */
export function mayHaveBeenGone(holder: TimedHolder, nowMs: number, timeline: LeaseTimeline | undefined): boolean {
  const { hasWaited, acquiredAt, cause, identity: { lost, maxHoldMs, unlockedBy } = {} } = holder;
  if (!hasWaited || lost === true || maxHoldMs !== undefined) return false;
  if (cause === 'deleted' && unlockedBy === undefined) return false;
  if (timeline !== undefined && isRevokedByHolder(timeline)) return false;
  const lastAliveAtMs = timeline && findLastAliveAtMs(timeline, nowMs);
  const wasAliveAsHolder = lastAliveAtMs !== undefined && acquiredAt !== undefined && lastAliveAtMs > acquiredAt.atMs;
  return !wasAliveAsHolder;
}

/**
 * Returns the last time at which the lease's client is known to have run: its last renewal or, without a record of
 * that, the earliest time at which that renewal can have been. Returns undefined for an unknown lease.
 */
function findLastAliveAtMs({ renewal, live, end, freezes, outages }: LeaseTimeline, nowMs: number): number | undefined {
  if (renewal !== undefined) return nowMs - renewal.agoMs;
  const lease = end ?? live;
  if (lease === undefined) return undefined;
  const existedAtMs = end === undefined ? nowMs : nowMs - end.agoMs;
  // No lease expires during a freeze or an outage. The timeline has only those since about the last renewal.
  const suspendedMs = totalMs([...freezes, ...outages]);
  return existedAtMs - survivalMsMax(lease.grantedMs) - suspendedMs;
}
