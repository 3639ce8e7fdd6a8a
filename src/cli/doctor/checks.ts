/** What is wrong with a cluster, by its members' metrics. Pure: `doctor-command.ts` asks the members. */
import { durationText } from '../go-text.ts';
import type { MetricsText } from './metrics-text.ts';

/** What one member said. */
export interface Examined {
  readonly name: string;
  readonly version: string;
  readonly leads: boolean;
  /** Alarms that it knows of, each with its member: `NOSPACE of n2`. */
  readonly alarms: readonly string[];
  readonly metrics: MetricsText;
  /** Its clock minus ours; undefined if it did not say. */
  readonly clockAheadMs: number | undefined;
}

/** A member that did not answer. */
export interface Silent {
  readonly name: string;
  readonly error: string;
}

export interface Finding {
  readonly check: string;
  readonly ok: boolean;
  readonly says: string;
  /** What to do about it; empty if all is well. */
  readonly fix: string;
}

/** HTTP dates have whole seconds. */
const clockMsMax = 2_000;
/** Half of the time between heartbeats: above it they come late. */
const delaySecondsMax = 0.05;
const fullShare = 0.8;
const daysMin = 14;
const secondsPerDay = 86_400;

/** One finding for each thing that members know of. */
export function findings(
  members: readonly Examined[],
  silent: readonly Silent[],
  nowSeconds: number,
): readonly Finding[] {
  const all = [
    answering(members, silent),
    states(members),
    diskDamage(members),
    alarms(members),
    versions(members),
    clocks(members),
  ];
  for (const { check, fix, measure, unit, max } of measured) {
    const worst = highest(members, measure);
    if (worst === undefined) continue;
    const ok = worst.value <= max;
    all.push({
      check,
      ok,
      says: `${unit(worst.value)}${members.length > 1 ? ` (${worst.name})` : ''}`,
      fix: ok ? '' : fix,
    });
  }
  return [...all, certificates(members, nowSeconds)].filter((found) => found !== undefined);
}

interface Measured {
  readonly check: string;
  readonly measure: (metrics: MetricsText) => number | undefined;
  readonly max: number;
  readonly unit: (value: number) => string;
  readonly fix: string;
}

const time = (seconds: number): string =>
  Number.isFinite(seconds) ? `99 % within ${durationText(Math.ceil(seconds * 1_000))}` : 'over all bounds';
const percent = (share: number): string => `${Math.round(share * 100)} % used`;
const share = (used: string, limit: string) => (metrics: MetricsText) => {
  const [some, whole] = [metrics.value(used), metrics.value(limit)];
  return some === undefined || whole === undefined || !(whole > 0) ? undefined : some / whole;
};

const measured: readonly Measured[] = [
  {
    check: 'disk sync',
    measure: (metrics) => metrics.bound99('etcd_disk_wal_fsync_duration_seconds'),
    max: delaySecondsMax,
    unit: time,
    fix: 'put the data directory on a faster disk, or on one that nothing else writes to',
  },
  {
    check: 'event loop',
    measure: (metrics) => metrics.value('nodejs_eventloop_lag_p99_seconds'),
    max: delaySecondsMax,
    unit: time,
    fix: 'give the member a CPU of its own; look for clients that list or delete very many keys',
  },
  {
    check: 'round trips',
    measure: (metrics) => metrics.bound99('etcd_network_peer_round_trip_time_seconds'),
    max: delaySecondsMax,
    unit: time,
    fix: 'members far apart need a longer --heartbeat-interval, and ten times that as --election-timeout, on all of them',
  },
  {
    check: 'lease expiry',
    measure: (metrics) => metrics.bound99('lease_expiry_lag_seconds'),
    max: 1,
    unit: time,
    fix: 'leases end late: see disk sync, event loop and round trips',
  },
  {
    check: 'open files',
    measure: share('process_open_fds', 'process_max_fds'),
    max: fullShare,
    unit: percent,
    fix: 'raise the limit: LimitNOFILE in the unit, or ulimit -n',
  },
  {
    check: 'heap',
    measure: share('space_heap_used_bytes', 'space_heap_limit_bytes'),
    max: fullShare,
    unit: percent,
    fix: 'have fewer watches and connections, or start members with more: NODE_OPTIONS=--max-old-space-size=MEGABYTES',
  },
  {
    check: 'space',
    measure: share('etcd_mvcc_db_total_size_in_bytes', 'etcd_server_quota_backend_bytes'),
    max: fullShare,
    unit: percent,
    fix: 'compact (leasectl compaction REVISION), delete keys, or raise --quota-backend-bytes on all members',
  },
];

function answering(members: readonly Examined[], silent: readonly Silent[]): Finding {
  const leader = members.find(({ leads }) => leads);
  const fixes = silent.length > 0 ? fixOf(silent, leader === undefined) : '';
  const lost = silent.map(({ name, error }) => `${name} does not answer (${error})`);
  const leads = leader === undefined ? 'none of those that answer leads' : `${leader.name} leads`;
  const noLeader = 'a majority must run and reach one another: start members, check ports and --peer-* flags';
  return {
    check: 'members',
    ok: silent.length === 0 && leader !== undefined,
    says: [`${members.length} answer`, leads, ...lost].join('; '),
    fix: fixes === '' && leader === undefined ? noLeader : fixes,
  };
}

/** Whoever does not answer may only want to know who asks. */
function fixOf(silent: readonly Silent[], isLeaderless: boolean): string {
  const says = (text: string): boolean => silent.some(({ error }) => error.includes(text));
  if (says('user name is empty')) return 'say who you are: --user=NAME';
  if (says('authentication failed'))
    return 'root sets a new password; if it is that of root: docs/operate/authentication.md#recovering-a-lost-password';
  const start = 'start what is down, or check that its address is the one that it advertises';
  const runs = 'who says "no leader" runs, but lacks a leader or its state: see its log, and ask the other members';
  const lost = 'if it is lost for good: docs/BACKUPS.md#when-a-majority-is-lost';
  return [...(says('no leader') ? [runs] : []), start, ...(isLeaderless ? [lost] : [])].join('; ');
}

/** A member without its state may know a leader and answer, so no other finding shows it. */
function states(members: readonly Examined[]): Finding | undefined {
  const waiting = members.filter(({ metrics }) => metrics.value('etcd_server_snapshot_apply_in_progress_total') === 1);
  if (waiting.length === 0) return undefined;
  return {
    check: 'state',
    ok: false,
    says: waiting.map(({ name }) => `${name} waits for the state of another member`).join('; '),
    fix: 'the leader sends it by itself; if this lasts, see the logs of both, and check that each reaches the other',
  };
}

function diskDamage(members: readonly Examined[]): Finding | undefined {
  const damaged = members.filter(({ metrics }) => metrics.value('leasehold_disk_damaged') === 1);
  if (damaged.length === 0) return undefined;
  return {
    check: 'disk damage',
    ok: false,
    says: damaged.map(({ name }) => `the data directory of ${name} is damaged`).join('; '),
    fix: 'do not restart it while it repairs itself; if this lasts, save a snapshot and see leasectl endpoint status for the cause',
  };
}

function alarms(members: readonly Examined[]): Finding | undefined {
  if (members.length === 0) return undefined;
  const raised = [...new Set(members.flatMap((member) => member.alarms))];
  const isSpace = raised.some((alarm) => alarm.startsWith('NOSPACE'));
  const page = isSpace ? 'docs/OPERATING.md#space' : 'docs/OPERATING.md#what-it-says-and-what-to-do';
  const fix = `the log of that member says what to do, and ${page}; then leasectl alarm disarm`;
  return {
    check: 'alarms',
    ok: raised.length === 0,
    says: raised.join('; ') || 'none',
    fix: raised.length > 0 ? fix : '',
  };
}

function versions(members: readonly Examined[]): Finding | undefined {
  const all = [...new Set(members.map(({ version }) => version))].sort();
  if (all.length === 0) return undefined;
  const ok = all.length === 1;
  return {
    check: 'versions',
    ok,
    says: all.join(', '),
    fix: ok ? '' : 'finish the upgrade: give all members the same release',
  };
}

function clocks(members: readonly Examined[]): Finding | undefined {
  const ahead = members.flatMap(({ clockAheadMs }) => (clockAheadMs === undefined ? [] : [clockAheadMs]));
  if (ahead.length < 2) return undefined;
  const apartMs = Math.max(...ahead) - Math.min(...ahead);
  const ok = apartMs <= clockMsMax;
  const says = ok ? 'agree' : `${durationText(Math.round(apartMs / 1_000) * 1_000)} apart`;
  return {
    check: 'clocks',
    ok,
    says,
    fix: ok ? '' : 'run chrony or ntpd on every host: certificates and tokens depend on it',
  };
}

function certificates(members: readonly Examined[], nowSeconds: number): Finding | undefined {
  const ends = members.flatMap(({ metrics }) => metrics.least('tls_certificate_end_timestamp_seconds') ?? []);
  if (ends.length === 0) return undefined;
  const days = Math.floor((Math.min(...ends) - nowSeconds) / secondsPerDay);
  const ok = days >= daysMin;
  const says = days < 0 ? 'one has ended' : `the first ends in ${days} days`;
  return { check: 'certificates', ok, says, fix: ok ? '' : 'replace the files: members read them again by themselves' };
}

function highest(
  members: readonly Examined[],
  measure: Measured['measure'],
): { readonly name: string; readonly value: number } | undefined {
  const values = members.flatMap(({ name, metrics }) => {
    const value = measure(metrics);
    return value === undefined || Number.isNaN(value) ? [] : [{ name, value }];
  });
  return values.sort((a, b) => b.value - a.value)[0];
}
