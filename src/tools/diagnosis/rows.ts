/**
 * Formats times, and a lease's timeline as the rows that `leasectl why` prints. A label that begins with spaces belongs
 * to the row above it.
 */

import { decodeUtf8 } from '../../client/listing/text.ts';
import { findLongest, type Interval, isBefore, isOngoing, lengthMs } from './ages.ts';
import { describeMissing, formatInterval, type TimeFormatter } from './conclusion.ts';
import type { Moment } from './hold-times.ts';
import type { LeaderChange } from './incidents.ts';
import { failoverMs, type LeaseEnd, type LeaseTimeline, type Renewal } from './timeline.ts';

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
    const isInOutage = outages.some(
      ({ fromAgoMs, toAgoMs }) => isBefore(fromAgoMs, renewal.agoMs) && isBefore(renewal.agoMs, toAgoMs),
    );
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
  if (live) {
    if (live.leftMs === undefined) return `active, remaining TTL unknown (no leader)${formatKeys(live)}`;
    return `active: ${formatDuration(live.leftMs)} left of ${formatDuration(live.grantedMs)}${formatKeys(live)}`;
  }
  if (end) return formatEnd(end, formatTime);
  if (recordedMs === undefined) return 'unknown: no member provided records';
  return `unknown: the members' records cover the last ${formatDuration(recordedMs)}`;
}

function formatFreeze(freeze: Interval, formatTime: TimeFormatter): string {
  if (isOngoing(freeze)) return `since ${formatTime(freeze.fromAgoMs)}: lease expiry is suspended`;
  return `${formatInterval(freeze, formatTime)}: lease expiry was suspended for ${formatDuration(lengthMs(freeze))}`;
}

/** Formats a lease ID as `lease list` does: in 16 characters, of which a minus sign is one. */
function hex16(id: bigint): string {
  return id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0');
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
