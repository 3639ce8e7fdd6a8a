/** Renders the screen of `leasectl top` as lines of text. Performs no I/O. */
import type { Messages } from '../../../client/wire/codec.ts';
import { type DescribedClient, describeClients, describeProblems } from '../../diagnosis/health.ts';
import { escapeGo, formatBytes } from './go-format.ts';
import type { ScreenSize, Style } from './style.ts';
import { alignColumns } from './table.ts';
import { formatCount, formatKeyList, formatRemaining } from './text.ts';

/** One poll of the cluster, with leasehold's `Look` (member status) and `Soonest` (expiring leases) RPCs. */
export interface ClusterSample {
  readonly atMs: number;
  readonly members: Messages['LookResponse']['members'];
  /** The leases that expire next. Undefined if they could not be listed, which requires a leader. */
  readonly soonest: Messages['SoonestResponse'] | undefined;
}

type Member = ClusterSample['members'][number];
type Row = { readonly cells: readonly string[]; readonly isBad?: boolean };

/** Width of the bar that shows the remaining fraction of a lease's TTL. */
const barCells = 10;
const clientsShown = 5;

/** Rates are computed against the `previous` sample. Leases fill the remaining rows. */
export function renderScreen(
  current: ClusterSample,
  previous: ClusterSample | undefined,
  size: ScreenSize,
  style: Style,
): readonly string[] {
  const truncate = (line: string): string => [...line].slice(0, size.columns).join('');
  const section = (titles: readonly string[], rows: readonly Row[], leftAligned = 2): readonly string[] => {
    const aligned = alignColumns([titles, ...rows.map(({ cells }) => cells)], { leftAligned });
    const [header = '', ...lines] = aligned.map(truncate);
    return ['', style.name(header), ...lines.map((line, i) => (rows[i]?.isBad ? style.bad(line) : line))];
  };
  const members = current.members.map((member) => ({ ...member, name: member.name || member.id.toString(16) }));
  const memberRows = members.map((member) => ({
    cells: memberCells(member, current, previous),
    isBad: !member.report,
  }));
  const clientRows = describeClients(members).slice(0, clientsShown).map(clientRow);
  const upperLines = [
    style.title(truncate(summary(current))),
    ...warnings(members).map((line) => style.bad(truncate(escapeGo(line)))),
    ...section(memberTitles, memberRows),
    ...(clientRows.length === 0 ? [] : section(clientTitles, clientRows)),
  ];
  // Reserve rows for the blank line and the titles above the leases, and keep the last row empty.
  const leases = current.soonest?.leases.slice(0, Math.max(1, size.rows - upperLines.length - 3)) ?? [];
  return [...upperLines, ...section(leaseTitles, leases.map(leaseRow), leaseTitles.length)].slice(0, size.rows);
}

function warnings(members: ClusterSample['members']): readonly string[] {
  const errors = members.flatMap(({ name, report }) => report?.errors.map((error) => `${name}: ${error}`) ?? []);
  return [...errors, ...describeProblems(members).map(({ text }) => text)];
}

function summary({ members, soonest }: ClusterSample): string {
  const reports = members.flatMap(({ report }) => report ?? []);
  const term = Math.max(0, ...reports.map((report) => Number(report.term)));
  const membersText = members.length === 1 ? '1 member' : `${members.length} members`;
  const unreachableText = reports.length < members.length ? `, ${members.length - reports.length} unreachable` : '';
  const leases = soonest && `${formatCount(soonest.count)} ${soonest.count === 1n ? 'lease' : 'leases'}`;
  return `${membersText}${unreachableText} · term ${term} · ${leases ?? 'leases unavailable'}`;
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
  const label = escapeGo(name);
  if (!report) return [label, 'unreachable'];
  const previousReport = previous?.members.find((each) => each.id === id)?.report;
  const seconds = previous === undefined ? 0 : (current.atMs - previous.atMs) / 1_000;
  // Counters reset when a member restarts.
  const increase = (total: bigint, previousTotal: bigint | undefined): number | undefined =>
    previousTotal === undefined || previousTotal > total || seconds <= 0 ? undefined : Number(total - previousTotal);
  const rate = (count: number | undefined): string =>
    count === undefined ? '-' : formatCount(Math.round(count / seconds));
  const expired = increase(report.expiries, previousReport?.expiries);
  const lagMs = increase(report.expiryLagMs, previousReport?.expiryLagMs);
  return [
    label,
    report.leader === id ? 'leader' : isLearner ? 'learner' : 'follower',
    escapeGo(report.release),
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

function clientRow({ client, member, load, isThrottled }: DescribedClient): Row {
  return { cells: [escapeGo(client), escapeGo(member), load], isBad: isThrottled };
}

function leaseRow({ id, ttlMs, grantedTtlMs, keys, keyCount }: Messages['SoonLease']): Row {
  const fraction = grantedTtlMs > 0n ? Math.max(0, Math.min(1, Number(ttlMs) / Number(grantedTtlMs))) : 0;
  const full = Math.round(fraction * barCells);
  const cells = [
    formatRemaining(Number(ttlMs)),
    '█'.repeat(full) + '░'.repeat(barCells - full),
    `${Number(grantedTtlMs) / 1_000} s`,
    BigInt.asUintN(64, id).toString(16),
    formatKeyList(keys, Number(keyCount)) || '-',
  ];
  return { cells };
}
