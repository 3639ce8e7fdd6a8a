/**
 * Formats lease timelines and lock holders as the rows that `leasectl why` prints. A label that begins with spaces
 * belongs to the row above it. These are some of the rows of a former holder:
 *
 *     invoice/2cd531f0505221d2  held it from 20:41:07 to 20:44:01, when its lease expired
 *       last renewed            at 20:43:51 (10.2 s ago) through n3, by 127.0.0.1:45430
 *       holder                  web-1 pid 812
 *
 * A holder's `from` and `to` are the revisions at which its hold began and ended, so `to` is undefined for a present
 * holder. `grantedAt` and `endedAt` are the times of these revisions. A timeline describes the holder's *lease*: `end`
 * is the lease's end, and `grantedMs` its TTL. Times named `agoMs` are ages, of which the larger is the earlier.
 *
 * A holder's `identity` is the value of its key. Only this project's clients and HTTP locks set its `host`. Before such
 * a key is deleted other than by a release, the reason may be written there: `lost` (the holder could not renew in
 * time), `maxHoldMs` (it exceeded that hold time) or `unlockedBy` (someone else ran `unlock`).
 */

import { formatHeld } from '../../client/listing/format.ts';
import { formatIdentity } from '../../client/listing/identity.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { describeMissing, formatInterval, isRevokedByHolder, type TimeFormatter } from './conclusion.ts';
import type { Moment, TimedHolder } from './hold-times.ts';
import type { Holder } from './holders.ts';
import { describeHandover, hasMissedRenewals } from './missed-renewals.ts';
import {
  failoverMs,
  findLongest,
  type Interval,
  type LeaderChange,
  type LeaseEnd,
  type LeaseTimeline,
  lengthMs,
  type Renewal,
  survivalMsMax,
} from './timeline.ts';

/** A label and its text. Both may contain users' text, which whoever shows them must escape. */
export type Row = readonly [string, string];

const dayMs = 24 * 60 * 60 * 1_000;

/** Formats a local time of day, with the date if it is at least 12 hours away. */
export function formatTimestamp(atMs: number, nowMs: number): string {
  const pad = (number: number): string => String(number).padStart(2, '0');
  const at = new Date(atMs);
  const time = [at.getHours(), at.getMinutes(), at.getSeconds()].map(pad).join(':');
  const day = `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())}`;
  return Math.abs(nowMs - atMs) < dayMs / 2 ? time : `${day} ${time}`;
}

/**
 * A time with at most this error is shown as exact. Members sample the latest revision once a second, and keep fewer
 * samples as these age, so the time of an old revision is less exact.
 */
const exactMsMax = 3_000;
/** If the error exceeds this share of a time's age, only the latest possible time is shown. */
const roughErrorShare = 0.1;

/** Formats a time as exactly as it is known. It lies between `atMs - errorMs` and `atMs`. */
export function formatMoment({ atMs, errorMs }: Moment, nowMs: number): string {
  if (errorMs <= exactMsMax) return formatTimestamp(atMs - errorMs / 2, nowMs);
  const isRough = errorMs > roughErrorShare * (nowMs - atMs);
  return isRough ? `before ${formatTimestamp(atMs, nowMs)}` : `about ${formatTimestamp(atMs - errorMs / 2, nowMs)}`;
}

/** Formats a duration, as in `36 ms`, `8.2 s` or `17 min`. */
export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  const [unitMs, unit] = ms < 600_000 ? [1_000, 's'] : ms < 6_000_000 ? [60_000, 'min'] : [3_600_000, 'h'];
  return `${Number((ms / unitMs).toFixed(1))} ${unit}`;
}

export function timelineRows(
  id: bigint,
  timeline: LeaseTimeline,
  conclusion: string,
  formatTime: TimeFormatter,
): readonly Row[] {
  const { live, end, renewal, leaderChanges, outages, freezes, missing } = timeline;
  const rows: Row[] = [[`lease ${hex16(id)}`, formatState(timeline, formatTime)]];
  if (renewal !== undefined) {
    // A member also records a renewal that it cannot serve, so one that arrived during an outage was only an attempt.
    const isInOutage = outages.some(({ fromAgoMs, toAgoMs }) => fromAgoMs > renewal.agoMs && renewal.agoMs > toAgoMs);
    const label = renewal.isGrant ? '  granted' : isInOutage ? '  last attempt' : '  last renewed';
    rows.push([label, formatRenewal(renewal, formatTime)]);
  } else if (live !== undefined) {
    rows.push(['  last renewed', 'not through any responding member']);
  }
  const formatChange = ({ leader, agoMs }: LeaderChange): string =>
    `${formatTime(agoMs)} ${leader === undefined ? 'no leader' : `${leader} elected`}`;
  if (leaderChanges.length > 0) rows.push(['  meanwhile', leaderChanges.map(formatChange).join(', ')]);
  const outage = findLongest(outages);
  if (outage !== undefined && lengthMs(outage) > failoverMs) {
    rows.push(['  outage', `no responding member had a leader ${formatInterval(outage, formatTime)}`]);
  }
  for (const freeze of freezes) rows.push(['  frozen', formatFreeze(freeze, formatTime)]);
  for (const member of missing) rows.push([`  ${member.name}`, describeMissing(member, formatTime)]);
  if (conclusion !== '' && end !== undefined) rows.push(['  cause', conclusion]);
  return rows;
}

function formatState({ live, end, recordedMs }: LeaseTimeline, formatTime: TimeFormatter): string {
  if (live?.leftMs === 0) return `active, remaining TTL unknown (no leader)${formatKeys(live)}`;
  if (live) {
    return `active: ${formatDuration(live.leftMs)} left of ${formatDuration(live.grantedMs)}${formatKeys(live)}`;
  }
  if (end) return formatEnd(end, formatTime);
  if (recordedMs === 0) return 'unknown: no member provided records';
  return `unknown: the members' records cover the last ${formatDuration(recordedMs)}`;
}

/** With `isLocal`, the holder was read from one member's own copy, which may come without the history. */
type ShownHolder = TimedHolder & { readonly isLocal?: boolean };

/** Describes a current or former holder. The rows of its lease follow if they are relevant. */
export function holderRows(
  holder: ShownHolder,
  nowMs: number,
  timeline?: LeaseTimeline,
  leaseRows: readonly Row[] = [],
): Row[] {
  const { key, to } = holder;
  const isPresent = to === undefined;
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

/** Returns the lease's end if that also ended the hold, by deleting its key at the revision `to`. */
function findEndWithLease(to: Holder['to'], timeline: LeaseTimeline | undefined): LeaseEnd | undefined {
  const end = timeline?.end;
  return end?.revision === to ? end : undefined;
}

function missedRenewalRows(key: string, { live, freezes }: LeaseTimeline, nowMs: number): readonly Row[] {
  // Without a leader, the remaining TTL is unknown, and reported as 0.
  if (live === undefined || live.leftMs === 0 || !hasMissedRenewals(key, live.leftMs, live.grantedMs)) return [];
  const isFrozen = freezes.at(-1)?.toAgoMs === 0;
  const handover = describeHandover(isFrozen ? undefined : formatTimestamp(nowMs + live.leftMs, nowMs));
  return [['  warning', `it has missed its renewals, so its process may be dead, paused or cut off; ${handover}`]];
}

/**
 * Whether to show a holder's lease. That is always so for a present holder, and for a hold that ended with its lease.
 *
 * Otherwise a client deleted the key. It may have done so because it could not renew, and then the later expiry of its
 * lease, or an outage, shows why. But trouble that began only after the deletion is unrelated, and would mislead.
 */
function isLeaseRelevant({ to, endedAt, identity = {} }: ShownHolder, nowMs: number, timeline: LeaseTimeline): boolean {
  const { end, outages } = timeline;
  if (to === undefined || findEndWithLease(to, timeline) !== undefined) return true;
  // The library marks its key as `lost` if it gives up. Without that mark, its lease is taken to be unrelated, although
  // the mark may only have failed to be written.
  const isLibraryKey = identity.host !== undefined;
  if (isLibraryKey && identity.lost !== true) return false;
  const deletedAgoMs = nowMs - (endedAt?.atMs ?? nowMs);
  const isNoLaterThanDeletion = (agoMs: number): boolean => agoMs >= deletedAgoMs;
  const hadOutageBegun = outages.some((each) => lengthMs(each) > failoverMs && isNoLaterThanDeletion(each.fromAgoMs));
  // An expiry is related only if the renewals had stopped by the deletion, or at most `failoverMs` after it.
  return hadOutageBegun || (end?.cause === 'expired' && isNoLaterThanDeletion(aliveAgoMs(timeline) + failoverMs));
}

/**
 * The last time at which the lease's client is known to have run: its last renewal or, without a record of that, the
 * earliest time at which that renewal can have been. The timeline's freezes and outages are only those since about that
 * time, so each counts in full.
 */
function aliveAgoMs({ renewal, live, end, freezes, outages }: LeaseTimeline): number {
  if (renewal !== undefined) return renewal.agoMs;
  const grantedMs = (end ?? live)?.grantedMs ?? Number.POSITIVE_INFINITY;
  const suspendedMs = [...freezes, ...outages].reduce((sum, each) => sum + lengthMs(each), 0);
  return (end?.agoMs ?? 0) + survivalMsMax(grantedMs) + suspendedMs;
}

function describeHold(holder: ShownHolder, nowMs: number): string {
  const since = holder.from === 0n && holder.isLocal === true ? '' : ` since ${formatGrant(holder, nowMs)}`;
  return `holds it${since}${holder.lease === 0n ? ', without a lease: it never expires' : ''}`;
}

function describePeriod(holder: ShownHolder, nowMs: number, timeline: LeaseTimeline | undefined): string {
  const { to } = holder;
  const end = findEndWithLease(to, timeline);
  const hasExactTime = end !== undefined && !end.predatesRecords;
  const endedAt = hasExactTime ? { atMs: nowMs - end.agoMs, errorMs: 0 } : holder.endedAt;
  const until = endedAt === undefined ? `revision ${to}` : formatMoment(endedAt, nowMs);
  const verb = mayHaveBeenGone(holder, nowMs, timeline) ? 'was next in line, and could hold it' : 'held it';
  return `${verb} from ${formatGrant(holder, nowMs)} to ${until}`;
}

/**
 * Whether a former holder may have died while it waited. The lock passes to the next key even if its process is dead,
 * so such a process held it without knowing. A later sign of life rules that out: a renewal, a reason that it wrote
 * to its key, or a deletion of its key that was not an `unlock`.
 */
export function mayHaveBeenGone(holder: ShownHolder, nowMs: number, timeline: LeaseTimeline | undefined): boolean {
  const { hasWaited, grantedAt, cause, identity: { lost, maxHoldMs, unlockedBy } = {} } = holder;
  if (!hasWaited || lost === true || maxHoldMs !== undefined) return false;
  if (cause === 'deleted' && unlockedBy === undefined) return false;
  if (timeline === undefined || grantedAt === undefined) return true;
  const lastAliveAtMs = nowMs - aliveAgoMs(timeline);
  return lastAliveAtMs <= grantedAt.atMs;
}

/**
 * Says what ended a hold. A holder that has lost its lock deletes its key just as one that releases it does. It may
 * fail to write the reason to the key first, so a deletion without a reason is never called a release.
 */
function describeEnd({ to, cause, identity = {} }: Holder, timeline: LeaseTimeline | undefined): string {
  const { host, lost, maxHoldMs, unlockedBy } = identity;
  if (maxHoldMs !== undefined) return `when it exceeded its maximum hold time of ${formatDuration(maxHoldMs)}`;
  if (lost === true) return 'but had lost it before: an outage, a partition or a pause kept it from renewing its lease';
  const leaseEnd = findEndWithLease(to, timeline)?.cause;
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

function formatFreeze({ fromAgoMs, toAgoMs }: Interval, formatTime: TimeFormatter): string {
  if (toAgoMs === 0) return `since ${formatTime(fromAgoMs)}: lease expiry is suspended`;
  return `from ${formatTime(fromAgoMs)} to ${formatTime(toAgoMs)}: lease expiry was suspended for ${formatDuration(fromAgoMs - toAgoMs)}`;
}

/** Formats a lease ID as `lease list` does: in 16 characters, of which a minus sign is one. */
function hex16(id: bigint): string {
  return id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0');
}

function formatGrant({ from, grantedAt }: ShownHolder, nowMs: number): string {
  if (from === 0n) return 'before the last compaction';
  return grantedAt === undefined ? `revision ${from}` : formatMoment(grantedAt, nowMs);
}

function formatEnd(end: LeaseEnd, formatTime: TimeFormatter): string {
  const { cause, agoMs, predatesRecords, grantedMs, lateMs, revision } = end;
  const verb = { unknown: 'ended', expired: 'expired', revoked: 'was revoked', emptied: 'ended' }[cause];
  const summary = `(TTL ${formatDuration(grantedMs)}) ${verb}`;
  const when = predatesRecords ? `before ${formatTime(agoMs)}` : `at ${formatTime(agoMs)}`;
  const late = lateMs > 0 ? `, ${formatDuration(lateMs)} after its deadline` : '';
  return `${summary} ${when}${late}${formatKeys(end)}${revision > 0n ? ` (revision ${revision})` : ''}`;
}

function formatKeys({ keyCount, key }: { readonly keyCount: number; readonly key: Uint8Array }): string {
  if (keyCount === 0) return ', without keys';
  const name = key.length === 0 ? '' : `: ${decodeUtf8(key)}${keyCount > 1 ? ', …' : ''}`;
  return `, with ${keyCount} ${keyCount === 1 ? 'key' : 'keys'}${name}`;
}

function formatRenewal({ agoMs, member, address, user }: Renewal, formatTime: TimeFormatter): string {
  const client = address === '' ? '' : `, by ${address}${user === '' ? '' : `, user ${user}`}`;
  return `at ${formatTime(agoMs)} (${formatDuration(agoMs)} ago) through ${member}${client}`;
}
