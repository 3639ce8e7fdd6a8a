/** Renders the screen of `leasectl top` as lines of text. Performs no I/O. */
import type { Messages } from '../../client/wire/codec.ts';
import { describeClients, describeProblems } from '../why/health.ts';
import { escapeControls, formatBytes, quoteGo } from './go-format.ts';
import type { Style } from './style.ts';
import { alignColumns } from './table.ts';
import { formatCount } from './text.ts';

/** The result of polling the cluster once, with leasehold's `Look` (member status) and `Soonest` (expiring leases) RPCs. */
export interface ClusterSample {
  readonly atMs: number;
  readonly members: Messages['LookResponse']['members'];
  /** The leases that expire next. Undefined if they could not be listed, which requires a leader. */
  readonly soonest: Messages['SoonestResponse'] | undefined;
}

/** Size of the terminal. */
export interface Size {
  readonly columns: number;
  readonly rows: number;
}

type Member = ClusterSample['members'][number];

const barCells = 10;
const clientsShown = 5;

/** Rates are computed against the `previous` sample. Leases fill the remaining rows. */
export function renderScreen(
  current: ClusterSample,
  previous: ClusterSample | undefined,
  size: Size,
  style: Style,
): readonly string[] {
  const truncate = (line: string): string => [...line].slice(0, size.columns).join('');
  const section = ([titles = '', ...rows]: readonly string[], isBad: readonly boolean[] = []): readonly string[] => [
    '',
    style.name(truncate(titles)),
    ...rows.map((row, i) => (isBad[i] ? style.bad(truncate(row)) : truncate(row))),
  ];
  const members = current.members.map((member) => ({ ...member, name: member.name || member.id.toString(16) }));
  const clients = describeClients(members).slice(0, clientsShown);
  const memberLines = alignColumns(
    [memberTitles, ...members.map((member) => memberCells(member, current, previous))],
    2,
  );
  const clientLines = alignColumns(
    [
      clientTitles,
      ...clients.map(({ client, member, load }) => [escapeControls(client), escapeControls(member), load]),
    ],
    2,
  );
  const upperLines = [
    style.title(truncate(summary(current))),
    ...warnings(members).map((line) => style.bad(truncate(escapeControls(line)))),
    ...section(
      memberLines,
      members.map(({ report }) => !report),
    ),
    ...(clients.length === 0
      ? []
      : section(
          clientLines,
          clients.map(({ isThrottled }) => isThrottled),
        )),
  ];
  const leases = current.soonest?.leases.slice(0, Math.max(1, size.rows - upperLines.length - 3)) ?? [];
  return [...upperLines, ...section(alignColumns([leaseTitles, ...leases.map(leaseCells)], 4))].slice(0, size.rows);
}

function warnings(members: ClusterSample['members']): readonly string[] {
  const errors = members.flatMap(({ name, report }) => report?.errors.map((error) => `${name}: ${error}`) ?? []);
  return [...errors, ...describeProblems(members).map(({ text }) => text)];
}

function summary({ members, soonest }: ClusterSample): string {
  const responding = members.filter(({ report }) => report !== null && report !== undefined);
  const term = responding.reduce(
    (highest, { report }) => (report && report.term > highest ? report.term : highest),
    0n,
  );
  const memberCount = members.length === 1 ? '1 member' : `${members.length} members`;
  const unreachableCount =
    responding.length < members.length ? `, ${members.length - responding.length} unreachable` : '';
  const leases = soonest && `${formatCount(soonest.count)} ${soonest.count === 1n ? 'lease' : 'leases'}`;
  return `${memberCount}${unreachableCount} · term ${term} · ${leases ?? 'leases unavailable'}`;
}

const memberTitles = [
  'MEMBER',
  'ROLE',
  'RELEASE',
  'APPLIED',
  'SIZE',
  'ROUND TRIP',
  'RENEWED/s',
  'EXPIRED/s',
  'EXPIRY LAG',
];

function memberCells(member: Member, current: ClusterSample, previous: ClusterSample | undefined): readonly string[] {
  const { id, name, isLearner, report } = member;
  const label = escapeControls(name);
  if (!report) return [label, 'unreachable'];
  const previousReport = previous?.members.find((each) => each.id === id)?.report;
  const seconds = previous === undefined ? 0 : (current.atMs - previous.atMs) / 1_000;
  // Counters reset when a member restarts.
  const increase = (total: bigint, previousTotal: bigint | undefined): number | undefined =>
    previousTotal === undefined || previousTotal > total || seconds <= 0 ? undefined : Number(total - previousTotal);
  const rate = (count: number | undefined): string =>
    count === undefined ? '-' : formatCount(BigInt(Math.round(count / seconds)));
  const expired = increase(report.expiries, previousReport?.expiries);
  const lagMs = increase(report.expiryLagMs, previousReport?.expiryLagMs);
  return [
    label,
    report.leader === id ? 'leader' : isLearner ? 'learner' : 'follower',
    escapeControls(report.release),
    formatCount(report.appliedIndex),
    formatBytes(report.sizeBytes),
    roundTrip(id, current.members),
    rate(increase(report.renewals, previousReport?.renewals)),
    rate(expired),
    expired === undefined || expired === 0 || lagMs === undefined ? '-' : `${Math.round(lagMs / expired)} ms`,
  ];
}

/** Formats the round-trip time from the leader to the member. */
function roundTrip(id: bigint, members: ClusterSample['members']): string {
  const leader = members.find((each) => each.report?.leader === each.id);
  const found = leader?.report?.roundTrips.find(({ member }) => member === id);
  return found === undefined ? '-' : `${(Number(found.microseconds) / 1_000).toFixed(1)} ms`;
}

const clientTitles = ['HEAVIEST CLIENTS', 'MEMBER', 'LOAD'];
const leaseTitles = ['EXPIRES', '', 'TTL', 'LEASE', 'KEYS'];

function leaseCells({ id, ttlMs, grantedTtlMs, keys, keyCount }: Messages['SoonLease']): readonly string[] {
  const fraction = grantedTtlMs > 0n ? Math.max(0, Math.min(1, Number(ttlMs) / Number(grantedTtlMs))) : 0;
  const full = Math.round(fraction * barCells);
  const more = keyCount > BigInt(keys.length) ? `and ${formatCount(keyCount - BigInt(keys.length))} more` : '';
  return [
    ttlMs > 0n ? `${(Number(ttlMs) / 1_000).toFixed(1)} s` : 'due',
    '█'.repeat(full) + '░'.repeat(barCells - full),
    `${Number(grantedTtlMs) / 1_000} s`,
    BigInt.asUintN(64, id).toString(16),
    [...keys.map((key) => quoteGo(key).slice(1, -1)), more].filter(Boolean).join('  ') || '-',
  ];
}
