/** Formats lease timelines and lock holders as the rows that `leasectl why` prints. */

import { formatIdentity } from '../../client/listing/identity.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { isRevokedByHolder, type TimeFormatter } from './conclusion.ts';
import type { Holder } from './holders.ts';
import type { Interval, LeaderChange, LeaseEnd, LeaseTimeline, Renewal } from './timeline.ts';

/** A label and its text. Both may contain users' text, which whoever shows them must escape. */
export type Row = readonly [string, string];

const dayMs = 24 * 60 * 60 * 1_000;

/** Formats a local time of day, with the date if it is at least 12 hours ago. */
export function formatTimestamp(atMs: number, nowMs: number): string {
  const pad = (number: number): string => String(number).padStart(2, '0');
  const at = new Date(atMs);
  const time = [at.getHours(), at.getMinutes(), at.getSeconds()].map(pad).join(':');
  const day = `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())}`;
  return nowMs - atMs < dayMs / 2 ? time : `${day} ${time}`;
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
  const { live, end, renewal, leaderChanges, freezes, missing } = timeline;
  const rows: Row[] = [[`lease ${hex16(id)}`, formatState(timeline, formatTime)]];
  if (renewal !== undefined) {
    rows.push([renewal.isGrant ? '  granted' : '  last renewed', formatRenewal(renewal, formatTime)]);
  } else if (live !== undefined) {
    rows.push(['  last renewed', 'not through any responding member']);
  }
  const formatChange = ({ leader, agoMs }: LeaderChange): string =>
    `${formatTime(agoMs)} ${leader === undefined ? 'no leader' : `${leader} elected`}`;
  if (leaderChanges.length > 1) rows.push(['  meanwhile', leaderChanges.slice(1).map(formatChange).join(', ')]);
  for (const freeze of freezes) rows.push(['  frozen', formatFreeze(freeze, formatTime)]);
  for (const { name, reason } of missing) rows.push([`  ${name}`, reason]);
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

/** Describes a current or former holder. The rows of its lease follow if they are relevant. */
export function holderRows(holder: Holder, timeline: LeaseTimeline | undefined, leaseRows: readonly Row[] = []): Row[] {
  const rows = [...holdPeriodRows(holder, timeline, leaseRows), ['  token', String(holder.token)] as const];
  const identity = formatIdentity(holder.identity ?? {});
  return identity === '' ? rows : [...rows, ['  holder', identity]];
}

/** Says from when to when the key held the lock, and what ended that. */
function holdPeriodRows(
  { key, lease, from, to, cause, identity }: Holder,
  timeline: LeaseTimeline | undefined,
  leaseRows: readonly Row[],
): Row[] {
  const indented = leaseRows.map(([label, text], at): Row => [at === 0 ? `  ${label}` : label, text]);
  if (to === undefined) {
    const noLeaseNote = lease === 0n ? ', without a lease: it never expires' : '';
    return [[key, `holds it since ${formatRevision(from)}${noLeaseNote}`], ...indented];
  }
  const held = `held it from ${formatRevision(from)} to revision ${to}`;
  if (identity?.unlockedBy !== undefined) return [[key, `${held}, when ${identity.unlockedBy} unlocked it`]];
  if (identity?.maxHoldMs !== undefined) {
    return [[key, `${held}, when it exceeded its maximum hold time of ${formatDuration(identity.maxHoldMs)}`]];
  }
  if (identity?.lost === true) {
    return [
      [key, `${held}, but had lost it before: an outage, a partition or a pause kept it from renewing its lease`],
    ];
  }
  if (timeline?.end?.revision === to) {
    return [
      [key, `${held}, when its lease ended${isRevokedByHolder(timeline) ? ': the holder released it' : ''}`],
      ...indented,
    ];
  }
  if (cause === 'expired' || cause === 'revoked') {
    const verb = cause === 'expired' ? 'expired' : 'was revoked';
    return [[key, `${held}, when its lease ${verb}; the members have restarted since and have no details`]];
  }
  // An election's leader, or a client of etcd, deletes its key without recording that it was lost.
  if (timeline?.end?.cause === 'expired') {
    return [[key, `${held}, when a client deleted or replaced it; its lease expired later`], ...indented];
  }
  const isKnown = cause !== undefined || lease === 0n || timeline?.live !== undefined;
  if (!isKnown) return [[key, `${held}, when it was deleted for an unknown reason`]];
  const isRelease = identity?.lost === false && cause !== 'replaced';
  return [
    [
      key,
      `${held}, when ${isRelease ? 'it was released, or deleted by another client' : 'a client deleted or replaced it'}`,
    ],
  ];
}

function formatFreeze({ fromAgoMs, toAgoMs }: Interval, formatTime: TimeFormatter): string {
  if (toAgoMs === 0) return `since ${formatTime(fromAgoMs)}: lease expiry is suspended`;
  return `from ${formatTime(fromAgoMs)} to ${formatTime(toAgoMs)}: lease expiry was suspended for ${formatDuration(fromAgoMs - toAgoMs)}`;
}

/** Formats a lease ID as `lease list` does. */
function hex16(id: bigint): string {
  return id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0');
}

function formatRevision(revision: bigint): string {
  return revision === 0n ? 'before the last compaction' : `revision ${revision}`;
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
