/**
 * The checks of `leasectl doctor` that concern the members. Each turns their status, metrics or health reports into a
 * `Finding`, which is one line of the output. A check returns undefined if it lacks the data, and a check for a rare
 * state also if no member is in that state. Performs no I/O.
 */

import { isSupportedPeerRelease, release as ownRelease } from '../../../base/release.ts';
import { suggest } from '../../../base/shell.ts';
import type { Messages } from '../../../client/wire/codec.ts';
import { describeClients, describeProblems, problemRemedies } from '../../diagnosis/health.ts';
import { escapeGo, formatDuration } from '../output/go-format.ts';
import type { ParsedMetrics } from './metrics.ts';

export interface MemberStatus {
  readonly name: string;
  readonly endpoint: string;
  readonly revision: bigint;
  /** The etcd version that the member reports. */
  readonly version: string;
  /** Its leasehold release. etcd reports none. */
  readonly release?: string | undefined;
  readonly isLeader: boolean;
  /** The alarms that the member reports, such as `NOSPACE of n2`. */
  readonly alarms: readonly string[];
  readonly metrics: ParsedMetrics;
  /** The member's clock minus the local clock, if known. */
  readonly clockAheadMs: number | undefined;
}

/** A member whose status could not be read, because it is down, is not ready or refuses the user. */
export interface UnreachableMember {
  readonly name: string;
  /** Set if it has `metrics`. */
  readonly endpoint?: string;
  readonly error: string;
  /** Its metrics, which need no login, if only its status is unavailable. */
  readonly metrics?: ParsedMetrics | undefined;
}

/** The error of a member that has published no client URL. */
export const notStarted = 'it has not started yet';

export type Finding = {
  readonly check: string;
  readonly ok: boolean;
  /** What the check found. This name is also its key in JSON output. */
  readonly says: string;
  /** The remedy, or an empty string if the check passed. */
  readonly fix: string;
};

/** The tolerance is coarse because HTTP dates have a resolution of one second. */
const clockSkewMsMax = 2_000;
/** Half of the default heartbeat interval. Longer delays make heartbeats late. */
const delaySecondsMax = 0.05;
const expiryLagSecondsMax = 1;
const usageMax = 0.8;
const certificateDaysMin = 14;
const secondsPerDay = 86_400;
const guide = 'docs/operate/troubleshooting.md';

/** The flags with which a suggested command reaches the cluster. */
type ConnectionFlags = readonly string[];

/** Returns one finding for each check that the members supplied data for. */
export function diagnose(
  members: readonly MemberStatus[],
  unreachable: readonly UnreachableMember[],
  nowSeconds: number,
  connection: ConnectionFlags = [],
): readonly Finding[] {
  const findings = [
    checkMembers(members, unreachable),
    checkHistory([...members, ...unreachable], connection),
    checkSnapshots(members),
    checkRecovery(members, connection),
    checkCatchUp([...members, ...unreachable]),
    checkDiskDamage(members, connection),
    checkRewrites(members),
    ...(members.length === 0 ? [] : [checkAlarms(members, connection), checkVersions(members)]),
    checkClocks(members),
    ...metricChecks.map((check) => checkMetric(members, check, connection)),
    checkCertificates(members, nowSeconds),
  ];
  return findings.filter((found) => found !== undefined);
}

/** Fails if the endpoints belong to several clusters. Otherwise there is no finding. */
export function clusterFindings(endpointsById: ReadonlyMap<bigint, readonly string[]>): readonly Finding[] {
  if (endpointsById.size < 2) return [];
  const clusters = [...endpointsById].map(([id, endpoints]) => `${id.toString(16)} at ${endpoints.join(', ')}`);
  const fix = 'each grants its own locks: stop the members of all but one, or correct the endpoints';
  return [finding('clusters', false, `the endpoints belong to different clusters: ${clusters.sort().join('; ')}`, fix)];
}

function finding(check: string, ok: boolean, says: string, fix: string): Finding {
  return { check, ok, says, fix: ok ? '' : fix };
}

interface MetricCheck {
  readonly check: string;
  readonly measure: (metrics: ParsedMetrics) => number | undefined;
  readonly max: number;
  readonly format: (value: number, metrics: ParsedMetrics, max: number) => string;
  readonly fix: string | ((worst: MemberStatus, connection: ConnectionFlags) => string);
}

const formatSeconds = (seconds: number): string => formatDuration(Math.ceil(seconds * 1_000));
const formatP99: MetricCheck['format'] = (seconds, _, max) => {
  if (seconds <= max) return `p99 within ${formatSeconds(seconds)}`;
  const p99 = Number.isFinite(seconds) ? `up to ${formatSeconds(seconds)}` : 'above the largest bucket';
  return `too slow: p99 ${p99}, limit ${formatSeconds(max)}`;
};
const formatPercent = (ratio: number): string => `${Math.round(ratio * 100)} %`;
const formatUsage = (ratio: number): string => `${formatPercent(ratio)} used`;
const measureUsage = (used: string, limit: string) => (metrics: ParsedMetrics) => {
  const [usedValue, limitValue] = [metrics.value(used), metrics.value(limit)];
  return usedValue === undefined || limitValue === undefined || !(limitValue > 0) ? undefined : usedValue / limitValue;
};
const sizeMetric = 'etcd_mvcc_db_total_size_in_bytes';
const quotaUsage = (used: string, metrics: ParsedMetrics): number | undefined =>
  measureUsage(used, 'etcd_server_quota_backend_bytes')(metrics);

const metricChecks: readonly MetricCheck[] = [
  {
    check: 'disk sync',
    measure: (metrics) => metrics.p99('etcd_disk_wal_fsync_duration_seconds'),
    max: delaySecondsMax,
    format: formatP99,
    fix: 'put the data directory on a faster disk, or on one that nothing else writes to',
  },
  {
    check: 'event loop',
    measure: (metrics) => metrics.value('nodejs_eventloop_lag_p99_seconds'),
    max: delaySecondsMax,
    format: formatP99,
    fix: 'give the member a CPU of its own; look for clients that list or delete very many keys',
  },
  {
    check: 'round trips',
    measure: (metrics) => metrics.p99('etcd_network_peer_round_trip_time_seconds'),
    max: delaySecondsMax,
    format: formatP99,
    fix: 'check that the machines have idle CPU time; if they do, and are far apart, give all members a longer --heartbeat-interval, and ten times that as --election-timeout',
  },
  {
    check: 'lease expiry',
    measure: (metrics) => metrics.p99('lease_expiry_lag_seconds'),
    max: expiryLagSecondsMax,
    format: formatP99,
    fix: 'leases expire late: see disk sync, event loop and round trips',
  },
  {
    check: 'open files',
    measure: measureUsage('process_open_fds', 'process_max_fds'),
    max: usageMax,
    format: formatUsage,
    fix: 'raise the limit: LimitNOFILE in the unit, or ulimit -n',
  },
  {
    check: 'heap',
    measure: measureUsage('space_heap_used_bytes', 'space_heap_limit_bytes'),
    max: usageMax,
    format: formatUsage,
    fix: 'reduce watches and connections, or raise the heap limit: NODE_OPTIONS=--max-old-space-size=MEGABYTES',
  },
  {
    check: 'space',
    // This judges the size that stops writes. It omits history that is compacted automatically when the quota is full,
    // so it can be less than the total that is shown. etcd reports only the total.
    measure: (metrics) => quotaUsage('leasehold_quota_used_bytes', metrics) ?? quotaUsage(sizeMetric, metrics),
    max: usageMax,
    format: (ratio, metrics) => {
      const [total = 0, live] = [quotaUsage(sizeMetric, metrics), quotaUsage('leasehold_live_data_bytes', metrics)];
      if (live === undefined) return formatUsage(ratio);
      return `${formatUsage(total)}: ${formatPercent(live)} live data, ${formatPercent(total - live)} history`;
    },
    fix: ({ revision }, connection) =>
      `delete keys, or raise --quota-backend-bytes on all members; if history takes much, discard it with ${suggest('compaction', { name: String(revision), connection })}`,
  },
];

function checkMembers(members: readonly MemberStatus[], unreachable: readonly UnreachableMember[]): Finding {
  const leader = members.find(({ isLeader }) => isLeader);
  const failures = unreachable.map(describeFailure);
  // A member that refuses the user is running, and may be the leader.
  const refusal = unreachable.map(remedyForRefusal).find((remedy) => remedy !== undefined);
  if (refusal !== undefined) {
    return finding('members', false, ['could not be checked', ...failures].join('; '), refusal);
  }
  const leaderText = leader === undefined ? 'no leader among them' : `${leader.name} is the leader`;
  const noLeader = 'a majority must run and reach one another: start members, check ports and --peer-* flags';
  const says = [`${members.length} responding`, leaderText, ...failures].join('; ');
  if (unreachable.length > 0) return finding('members', false, says, suggestRemedy(unreachable, leader === undefined));
  return finding('members', leader !== undefined, says, noLeader);
}

function describeFailure(member: UnreachableMember): string {
  if (isCatchingUp(member)) return `${member.name} accepts no login until it has caught up`;
  // The client that reports this was given only this member.
  const error = member.error.replace('no member could be reached in time', 'timed out');
  return `${member.name} ${remedyForRefusal(member) === undefined ? 'is not responding' : 'refuses access'} (${error})`;
}

/** Returns undefined unless the member has rejected the user's credentials. */
function remedyForRefusal({ error }: UnreachableMember): string | undefined {
  if (/user name is empty|permission denied|invalid auth token/.test(error)) {
    return "authenticate with --user=NAME, or with an existing user's cluster file or certificate";
  }
  return error.includes('authentication failed')
    ? 'root can reset the password; for a lost root password, see docs/operate/authentication.md#recovering-a-lost-password'
    : undefined;
}

function suggestRemedy(unreachable: readonly UnreachableMember[], isLeaderless: boolean): string {
  const hasError = (text: string): boolean => unreachable.some(({ error }) => error.includes(text));
  if (unreachable.every(isCatchingUp)) return 'wait; to examine the other members, list one of them in --endpoints';
  // A member publishes its client URLs through the log, which needs a majority. If no absent member has done so, the
  // cluster has probably never formed.
  if (isLeaderless && unreachable.every(({ error }) => error === notStarted)) {
    return 'start the other members; if they run, this one has never reached them: see its log, and pass each of them alone in --endpoints';
  }
  const start = 'start the members that are down, or check their advertised addresses';
  const noLeader =
    'a member that reports "no leader" is running, but needs a leader or a snapshot: check its log and its peers';
  const lostQuorum = 'if a majority is permanently lost, see docs/BACKUPS.md#when-a-majority-is-lost';
  return [...(hasError('no leader') ? [noLeader] : []), start, ...(isLeaderless ? [lostQuorum] : [])].join('; ');
}

function hasDiverged({ metrics }: MemberStatus | UnreachableMember): boolean {
  return metrics?.value('leasehold_history_diverged') === 1;
}

function suggestSnapshot({ name, endpoint }: MemberStatus | UnreachableMember, connection: ConnectionFlags): string {
  const others = connection.filter((flag) => !/^--(endpoints|discovery-srv)=/.test(flag));
  return suggest('snapshot save', { name: `${name}.db`, connection: [...others, `--endpoints=${endpoint}`] });
}

function checkHistory(
  members: readonly (MemberStatus | UnreachableMember)[],
  connection: ConnectionFlags,
): Finding | undefined {
  const diverged = members.filter(hasDiverged);
  if (diverged.length === 0) return undefined;
  return {
    check: 'history',
    ok: false,
    says: diverged
      .map(({ name }) => `the history of ${name} has diverged: it has writes that the leader lacks`)
      .join('; '),
    fix: `save its data (${diverged.map((member) => suggestSnapshot(member, connection)).join(' and ')}, or stop it and copy its directory), then replace the member: ${guide}#diverged-history`,
  };
}

/** A member that waits for a snapshot may respond and know the leader, so no other check detects it. */
function checkSnapshots(members: readonly MemberStatus[]): Finding | undefined {
  const waiting = members.filter(({ metrics }) => metrics.value('etcd_server_snapshot_apply_in_progress_total') === 1);
  if (waiting.length === 0) return undefined;
  return {
    check: 'state',
    ok: false,
    says: waiting.map(({ name }) => `${name} is waiting for a snapshot`).join('; '),
    fix: 'the leader sends it automatically; if this persists, see the logs of both, and check that each reaches the other',
  };
}

function checkRecovery(members: readonly MemberStatus[], connection: ConnectionFlags): Finding | undefined {
  const seconds = Math.max(0, ...members.map(({ metrics }) => metrics.value('leasehold_recovery_wait_seconds') ?? 0));
  if (seconds === 0) return undefined;
  return {
    check: 'recovery',
    ok: false,
    says: `locks wait for another ${Math.ceil(seconds)} s, because holders from an earlier cluster may still rely on theirs`,
    fix: `wait, or, if no such holder is running: ${suggest('recovery end', { connection })}`,
  };
}

function isCatchingUp({ metrics }: MemberStatus | UnreachableMember): boolean {
  return metrics?.value('leasehold_catching_up') === 1;
}

function checkCatchUp(members: readonly (MemberStatus | UnreachableMember)[]): Finding | undefined {
  const behind = members.filter(isCatchingUp);
  if (behind.length === 0) return undefined;
  return {
    check: 'catching up',
    ok: false,
    says: behind.map(({ name }) => `${name} is catching up and sends its clients to other members`).join('; '),
    fix: 'wait, and stop no other member meanwhile; if this persists, see docs/operate/availability.md#catching-up',
  };
}

function checkDiskDamage(members: readonly MemberStatus[], connection: ConnectionFlags): Finding | undefined {
  const damaged = members.filter(({ metrics }) => metrics.value('leasehold_disk_damaged') === 1);
  const [first] = damaged;
  if (first === undefined) return undefined;
  return {
    check: 'disk damage',
    ok: false,
    says: damaged.map(({ name }) => `the data directory of ${name} is damaged`).join('; '),
    fix: `do not restart it while it repairs itself; if this lasts, run ${suggestSnapshot(first, connection)}, and see ${suggest('endpoint status --cluster', { connection })} for the cause`,
  };
}

function checkRewrites(members: readonly MemberStatus[]): Finding | undefined {
  const pending = members.filter(({ metrics }) => metrics.value('leasehold_disk_rewrite_pending') === 1);
  if (pending.length === 0) return undefined;
  const says = pending.map(({ name }) => `the WAL of ${name} keeps growing after a full disk`).join('; ');
  return finding('full disk', false, says, 'free the amount that its log names, or free some space and restart it');
}

function checkAlarms(members: readonly MemberStatus[], connection: ConnectionFlags): Finding {
  // The alarms of a diverged member are not those of the cluster, and cannot be disarmed.
  const raised = [...new Set(members.flatMap((member) => (hasDiverged(member) ? [] : member.alarms)))];
  const isOutOfSpace = raised.some((alarm) => alarm.startsWith('NOSPACE'));
  const page = isOutOfSpace ? 'docs/OPERATING.md#space' : guide;
  const fix = `see that member's log and ${page}; if the alarm outlasts its cause, run ${suggest('alarm disarm', { connection })}`;
  return finding('alarms', raised.length === 0, raised.join('; ') || 'none', fix);
}

/**
 * Fails if the etcd versions differ. Leasehold releases may differ, as during a rolling upgrade, unless one refuses
 * another as too old. This tool knows only which peers its own release refuses, so it checks only that release.
 */
function checkVersions(members: readonly MemberStatus[]): Finding {
  const versions = [...new Set(members.map(({ version }) => version))].sort();
  const releases = [...new Set(members.map(({ release }) => release))].sort();
  const tooOld = releases.filter((each) => each && !isSupportedPeerRelease(each));
  if (releases.includes(ownRelease) && tooOld.length > 0) {
    const says = `members of ${ownRelease} refuse those of ${tooOld.join(' and ')}`;
    return finding('versions', false, says, 'see docs/UPGRADING.md#from-an-older-release');
  }
  const ok = versions.length === 1;
  // The leasehold releases say more than the etcd version, but a member of etcd has none.
  const isAllLeasehold = releases.every(Boolean);
  const says = (ok && isAllLeasehold ? releases : versions).join(', ');
  return finding('versions', ok, says, 'finish the upgrade: give all members the same release');
}

function checkClocks(members: readonly MemberStatus[]): Finding | undefined {
  const offsetsMs = members.flatMap(({ clockAheadMs }) => (clockAheadMs === undefined ? [] : [clockAheadMs]));
  if (offsetsMs.length < 2) return undefined;
  const skewMs = Math.max(...offsetsMs) - Math.min(...offsetsMs);
  const ok = skewMs <= clockSkewMsMax;
  const says = ok ? 'agree' : `${formatDuration(Math.round(skewMs / 1_000) * 1_000)} apart`;
  return finding('clocks', ok, says, 'run chrony or ntpd on every host: certificates and tokens depend on it');
}

function checkCertificates(members: readonly MemberStatus[], nowSeconds: number): Finding | undefined {
  const expiries = members.flatMap(({ metrics }) => metrics.min('tls_certificate_end_timestamp_seconds') ?? []);
  if (expiries.length === 0) return undefined;
  const days = Math.floor((Math.min(...expiries) - nowSeconds) / secondsPerDay);
  const ok = days >= certificateDaysMin;
  const says = days < 0 ? 'one has expired' : `the first expires in ${days} days`;
  return finding('certificates', ok, says, 'replace the files: members reload them automatically');
}

/** Compares the highest value among the members with `max`. */
function checkMetric(
  members: readonly MemberStatus[],
  { check, measure, max, format, fix }: MetricCheck,
  connection: ConnectionFlags,
): Finding | undefined {
  const values = members.flatMap((member) => {
    const value = measure(member.metrics);
    return value === undefined || Number.isNaN(value) ? [] : [{ ...member, value }];
  });
  const [worst] = values.sort((a, b) => b.value - a.value);
  if (worst === undefined) return undefined;
  const says = `${format(worst.value, worst.metrics, max)}${members.length > 1 ? ` (${worst.name})` : ''}`;
  return finding(check, worst.value <= max, says, typeof fix === 'string' ? fix : fix(worst, connection));
}

/** A member with its health report, from the `Look` RPC, which only leasehold provides. */
type Member = Pick<Messages['MemberLook'], 'id' | 'name' | 'report'>;

const clientsShown = 3;

/**
 * Reports only topics with problems. etcd sends no health data, so the absence of problems does not
 * prove health.
 */
export function healthFindings(members: readonly Member[]): readonly Finding[] {
  // The peers of a member that is down cannot reach it either, but the remedy is that of the check `members`.
  const isDown = (member: bigint): boolean => members.some(({ id, report }) => id === member && !report);
  const problems = describeProblems(members).filter(({ topic, member }) => topic !== 'peer links' || !isDown(member));
  const found = Object.entries(problemRemedies).flatMap(([check, fix]) => {
    const texts = problems.filter(({ topic }) => topic === check).map(({ text }) => text);
    return texts.length === 0 ? [] : [{ check, ok: false, says: escapeGo(texts.join('; ')), fix }];
  });
  return [...found, ...clientFindings(members)];
}

function clientFindings(members: readonly Member[]): readonly Finding[] {
  const all = describeClients(members);
  if (all.length === 0) return [];
  const throttled = all.filter(({ isThrottled }) => isThrottled);
  const ok = throttled.length === 0;
  const texts = (ok ? all : throttled)
    .slice(0, clientsShown)
    .map(({ client, member, load }) => `${client} at ${member} (${load})`);
  const fix = `reduce that client's concurrency, or look for leaked watchers and streams: ${guide}#overload`;
  return [finding('clients', ok, escapeGo(`${ok ? 'heaviest' : 'throttled'}: ${texts.join('; ')}`), fix)];
}
