/** All server flags. They drive `--help` and the parsing of the command line, environment and configuration files. */
import { leaseTtlSecondsMax, requestBytesMax, streamsPerConnectionMax, txnOpsMax } from '../../../base/limits.ts';
import { type MemberFlag, namesAndAliases, used, usedSwitch } from './definition.ts';
import { gateFlags } from './feature-gates.ts';
import { securityFlags } from './security.ts';
import { unsupportedFlags } from './unsupported.ts';

const usedFlags: readonly MemberFlag[] = [
  used('name', 'default', 'Name of this member'),
  used('data-dir', '', 'Data directory (default: <name>.leasehold)'),
  used('cluster-file', '', 'member.json from `leasehold init`; it provides the members, addresses and certificates', {
    isExtension: true,
  }),
  used('config-file', '', "Configuration file in etcd's YAML format; etcd's flags and ETCD_* are then ignored"),
  used('listen-peer-urls', 'http://127.0.0.1:2380', 'URLs to listen on for other members'),
  used('listen-client-urls', 'http://127.0.0.1:2379', 'URLs to listen on for clients'),
  used('listen-client-http-urls', '', 'URLs for JSON, health and metrics; --listen-client-urls then serves only gRPC'),
  used('listen-metrics-urls', '', 'Additional URLs that serve /metrics and the health checks'),
  used('advertise-client-urls', '', 'Client URLs to publish in the member list (default: --listen-client-urls)'),
  used('initial-advertise-peer-urls', '', 'URLs at which other members reach this one (default: --listen-peer-urls)'),
  used('initial-cluster', '', 'First start only. All members, as n1=http://host:2380,n2=… (default: only this member)'),
  used(
    'peer-dial',
    '',
    'Addresses to dial instead of the peer URLs, for tunnels and proxies: n2=http://host:port,n3=…',
    { isExtension: true },
  ),
  used(
    'peer-hints',
    '',
    'Addresses to try before the peer URLs, for members that may have moved: n2=http://host:port,n3=…',
    { isExtension: true },
  ),
  used('initial-cluster-state', 'new', 'With an empty data directory: new creates a cluster, existing joins one'),
  used(
    'initial-cluster-token',
    'etcd-cluster',
    'First start only. Distinguishes clusters that have the same member list',
  ),
  usedSwitch(
    'force-new-cluster',
    false,
    'Start a one-member cluster from this data directory, after a majority is permanently lost',
  ),
  used(
    'recovery-wait',
    '',
    'How long locks and other keys with a lease wait after a recovery, or in a new cluster; 0 for tests. By default the longest TTL of a lock, at least 15s; a new cluster waits unless it can tell that it replaces none',
    { kind: 'duration', isExtension: true },
  ),
  usedSwitch(
    'bump-revision-if-new',
    true,
    'Move small revisions, such as those of a new cluster, up to the clock, so that fencing tokens rise after a loss of data. Turn it off, at every start, only for tests that need revision 1',
    { isExtension: true },
  ),
  used('discovery-endpoints', '', 'First start only. Endpoints of the etcd or leasehold cluster used for discovery'),
  used('discovery-token', '', 'First start only. Cluster identifier in the discovery service'),
  used('discovery-request-timeout', '5s', 'Timeout of requests to the discovery service', { kind: 'duration' }),
  used('discovery-srv', '', 'First start only. Domain whose _etcd-server._tcp SRV records list the members'),
  used('discovery-srv-name', '', 'Query _etcd-server-<name>._tcp for --discovery-srv'),
  used('heartbeat-interval', '100', 'Milliseconds between heartbeats of the leader'),
  used('election-timeout', '1000', 'Milliseconds without a leader before an election'),
  used(
    'quota-backend-bytes',
    String(2 * 1024 * 1024 * 1024),
    'Data size above which puts and grants are rejected (0: the default; negative: no quota)',
  ),
  used('auto-compaction-mode', 'periodic', 'Unit of --auto-compaction-retention: periodic (time) or revision'),
  used(
    'auto-compaction-retention',
    '',
    'History to keep: a duration such as 30m, hours, or revisions (unset: as much as fits; 0: all)',
  ),
  usedSwitch(
    'auto-compaction-when-full',
    true,
    'Compact the oldest history before it fills the quota, the disks or the memory',
    { isExtension: true },
  ),
  used('max-learners', '1', 'Maximum number of learners that wait for `member promote`'),
  usedSwitch(
    'strict-reconfig-check',
    true,
    'Reject the removal of a working member unless enough others have been connected for 5 s',
  ),
  used('max-txn-ops', String(txnOpsMax), 'Maximum number of operations in a transaction'),
  used(
    'max-request-bytes',
    String(requestBytesMax),
    'Maximum request size in bytes; use the same value on all members',
  ),
  used(
    'max-concurrent-streams',
    String(streamsPerConnectionMax),
    'Maximum number of concurrent calls on one connection',
  ),
  used('request-timeout', '', 'Server-side request timeout, such as 7s (default: 5 s plus two election timeouts)', {
    kind: 'duration',
    isExtension: true,
  }),
  used(
    'grpc-keepalive-interval',
    '2h',
    'How long a client may be silent before it must respond to a ping; 0 means forever',
    { kind: 'duration' },
  ),
  used('grpc-keepalive-timeout', '20s', 'How long that response may take before the connection is closed', {
    kind: 'duration',
  }),
  used(
    'grpc-keepalive-min-time',
    '5s',
    'Clients may ping this often. Unlike etcd, a member also serves those that ping more often',
    { kind: 'duration' },
  ),
  used(
    'watch-progress-notify-interval',
    '',
    'Interval of progress notifications to idle watchers that request them (default: 10m)',
    { kind: 'duration', experimental: true },
  ),
  used(
    'scrub-interval',
    '24h',
    'How often all stored data is verified in the background; 0 means only after damage is found',
    { kind: 'duration', isExtension: true },
  ),
  usedSwitch('enable-grpc-gateway', true, 'Serve the JSON API'),
  usedSwitch('enable-console', true, 'Serve the web console at /console; requires --enable-grpc-gateway', {
    isExtension: true,
  }),
  used('host-whitelist', '', 'Comma-separated host names accepted in HTTP requests without TLS; * accepts all'),
  used('cors', '', 'Comma-separated origins whose web pages may send requests; * allows all'),
  usedSwitch(
    'same-origin-only',
    true,
    'Refuse requests of web pages from other origins or unknown host names, unless --cors or --host-whitelist allows them',
    { isExtension: true },
  ),
  used('feature-gates', '', "etcd's feature gates, such as InitialCorruptCheck=true; accepted, but without effect"),
  usedSwitch('insecure-peer-transport', false, 'Suppress the warning about unencrypted peer connections', {
    isExtension: true,
  }),
  used('log-level', 'info', 'Log level: debug, info, warn, error, panic or fatal'),
  usedSwitch('debug', false, 'The same as --log-level=debug'),
  used('log-format', 'json', 'Log format: json or console'),
  used('warning-apply-duration', '', 'Warn when an apply iteration exceeds this duration (default: 100ms)', {
    kind: 'duration',
    experimental: true,
  }),
  used('warning-unary-request-duration', '', 'Warn when a unary request exceeds this duration (default: 300ms)', {
    kind: 'duration',
    experimental: true,
  }),
  used('log-outputs', 'default', 'Comma-separated log destinations: stderr, stdout or file paths'),
];

export const memberFlags: readonly MemberFlag[] = [...usedFlags, ...gateFlags, ...unsupportedFlags, ...securityFlags];

const byName = new Map(memberFlags.flatMap((flag) => namesAndAliases(flag).map((name) => [name, flag] as const)));

/** Looks up a flag by its name or alias. */
export function findFlag(name: string): MemberFlag | undefined {
  return byName.get(name);
}

/** Includes aliases. */
export const flagNames: readonly string[] = [...byName.keys()];

export function memberHelp(): string {
  const listed = memberFlags.filter(({ support }) => support === 'used');
  const lines = listed.map((flag) => {
    const defaultText = flag.defaultValue === '' ? '' : ` '${flag.defaultValue}'`;
    return `  --${`${flag.name}${defaultText}`.padEnd(52)} ${flag.text}\n`;
  });
  return `leasehold: a member of a lease cluster that speaks etcd v3

Usage:
  leasehold [flags]        Run a member; by default, a one-member cluster on http://127.0.0.1:2379
  leasehold init --peers=a=HOST1,b=HOST2,c=HOST3
                           Create the files of a secure cluster, for --cluster-file; see init --help
  leasehold restore SOURCE [flags]
                           Create a data directory from a leasehold or etcd backup; see restore --help
  leasehold --version

Each flag can also be set as LEASEHOLD_<FLAG> or ETCD_<FLAG>, such as LEASEHOLD_DATA_DIR. A flag overrides LEASEHOLD_*,
which overrides ETCD_*. Other flags of etcd are ignored with a warning, or rejected if ignoring them would be unsafe.
The maximum lease TTL is ${leaseTtlSecondsMax} seconds.

After the first start, the member list comes from the data directory, and the --initial-* flags can be omitted.
A member that has moved announces its new address with --initial-advertise-peer-urls.

Flags and their defaults:
${lines.join('')}`;
}
