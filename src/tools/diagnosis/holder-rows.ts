/**
 * Formats a holder as the rows that `leasectl why` prints. These are some of the rows of a former holder:
 *
 *     invoice/2cd531f0505221d2  held it from 20:41:07 to 20:44:01, when its lease expired
 *       last renewed            at 20:43:51 (10.2 s ago) through n3, by 127.0.0.1:45430
 *       holder                  web-1 pid 812
 */

import { formatHeld } from '../../client/listing/format.ts';
import { formatIdentity } from '../../client/listing/identity.ts';
import { isOngoing } from './ages.ts';
import { isRevokedByHolder } from './conclusion.ts';
import { findEndWithLease, isLeaseRelevant, mayHaveBeenGone } from './hold-conclusions.ts';
import type { TimedHolder } from './hold-times.ts';
import { beforeHistory, type Holder } from './holders.ts';
import { describeHandover, hasMissedRenewals } from './missed-renewals.ts';
import { formatDuration, formatMoment, formatTimestamp, type Row } from './rows.ts';
import type { LeaseTimeline } from './timeline.ts';

/** With `isLocal`, the holder was read from one member's own copy, which may come without the history. */
type ShownHolder = TimedHolder & { readonly isLocal?: boolean };

/** Describes a current or former holder. The rows of its lease follow if they are relevant. */
export function holderRows(
  holder: ShownHolder,
  nowMs: number,
  timeline?: LeaseTimeline,
  leaseRows: readonly Row[] = [],
): Row[] {
  const { key, toRevision } = holder;
  const isPresent = toRevision === undefined;
  const summary = isPresent
    ? describeHold(holder, nowMs)
    : `${describePeriod(holder, nowMs, timeline)}, ${describeEnd(holder, timeline)}`;
  const rows: Row[] = [[key, summary]];
  if (isPresent && timeline !== undefined) rows.push(...missedRenewalRows(key, timeline, nowMs));
  if (holder.heldMs !== undefined) rows.push([isPresent ? '  held for' : '  lasted', formatHeld(holder)]);
  if (timeline !== undefined && isLeaseRelevant(holder, nowMs, timeline)) {
    // The lease's first row is its heading, which now belongs to the holder. The others are already indented.
    rows.push(...leaseRows.map(([label, text], at): Row => [at === 0 ? `  ${label}` : label, text]));
  }
  rows.push(['  token', String(holder.token)]);
  const identity = formatIdentity(holder.identity ?? {});
  if (identity !== '') rows.push(['  holder', identity]);
  return rows;
}

function missedRenewalRows(key: string, { live, freezes }: LeaseTimeline, nowMs: number): readonly Row[] {
  if (live?.leftMs === undefined || !hasMissedRenewals(key, live.leftMs, live.grantedMs)) return [];
  const isFrozen = freezes.some(isOngoing);
  const handover = describeHandover(isFrozen ? undefined : formatTimestamp(nowMs + live.leftMs, nowMs));
  return [['  warning', `it has missed its renewals, so its process may be dead, paused or cut off; ${handover}`]];
}

function describeHold(holder: ShownHolder, nowMs: number): string {
  const since =
    holder.fromRevision === beforeHistory && holder.isLocal === true
      ? ''
      : ` since ${formatAcquisition(holder, nowMs)}`;
  return `holds it${since}${holder.lease === 0n ? ', without a lease: it never expires' : ''}`;
}

function describePeriod(holder: ShownHolder, nowMs: number, timeline: LeaseTimeline | undefined): string {
  const end = findEndWithLease(holder, timeline);
  const hasExactTime = end !== undefined && !end.predatesRecords;
  const endedAt = hasExactTime ? { atMs: nowMs - end.agoMs, errorMs: 0 } : holder.endedAt;
  const until = endedAt === undefined ? `revision ${holder.toRevision}` : formatMoment(endedAt, nowMs);
  const verb = mayHaveBeenGone(holder, nowMs, timeline) ? 'held it, unless it had died while waiting,' : 'held it';
  return `${verb} from ${formatAcquisition(holder, nowMs)} to ${until}`;
}

function formatAcquisition({ fromRevision, acquiredAt }: ShownHolder, nowMs: number): string {
  if (fromRevision === beforeHistory) return 'before the last compaction';
  return acquiredAt === undefined ? `revision ${fromRevision}` : formatMoment(acquiredAt, nowMs);
}

/**
 * Says what ended a hold. A holder that has lost its lock deletes its key just as one that releases it does. It may
 * fail to write the reason to the key first, so a deletion without a reason is never called a release.
 */
function describeEnd(holder: Holder, timeline: LeaseTimeline | undefined): string {
  const { cause, identity = {} } = holder;
  const { host, lost, maxHoldMs, unlockedBy } = identity;
  if (maxHoldMs !== undefined) return `when it exceeded its maximum hold time of ${formatDuration(maxHoldMs)}`;
  if (lost === true) return 'but had lost it before: an outage, a partition or a pause kept it from renewing its lease';
  const leaseEnd = findEndWithLease(holder, timeline)?.cause;
  switch (cause ?? leaseEnd) {
    case 'expired':
      return 'when its lease expired';
    case 'revoked':
      return leaseEnd !== undefined && timeline !== undefined && isRevokedByHolder(timeline)
        ? 'when its own client revoked its lease'
        : 'when its lease was revoked';
    case 'replaced':
      return 'when a client replaced it';
    case 'deleted':
    case 'emptied':
      if (unlockedBy !== undefined) return `when ${unlockedBy} unlocked it`;
      return host === undefined
        ? 'when a client deleted its key; it is not known whether it resigned, had lost its lease, or was removed'
        : 'when a client deleted its key, as a release does; no loss or unlock was recorded';
    default:
      return `when it was deleted for an unknown reason${unlockedBy === undefined ? '' : `, after ${unlockedBy} had asked to unlock it`}`;
  }
}
