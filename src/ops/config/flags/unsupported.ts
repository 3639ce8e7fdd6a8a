/**
 * Flags of etcd 3.4 to 3.7 that leasehold does not use, with the reason for each. Values that match our behavior or etcd's default cause no
 * warning. TLS and authentication flags are in `securityFlags`.
 */
import { type MemberFlag, unused } from './definition.ts';

const off: readonly string[] = ['false'];
const on: readonly string[] = ['true'];

const otherStorageEngine = 'leasehold uses a different storage engine';
const alwaysCompared = 'members always compare their states';
const noProxy = 'there is no proxy';
const noV2 = 'there is no v2 API';

const storageFlags: readonly MemberFlag[] = [
  ...unused('warned', 'the log is truncated by size', 'snapshot-count', { harmless: ['10000', '100000'] }),
  ...unused('warned', 'the log is truncated by size', 'snapshot-catchup-entries', {
    experimental: true,
    harmless: ['5000'],
  }),
  ...unused('warned', 'the log is truncated by size', 'experimental-snapshot-catch-up-entries', { harmless: ['5000'] }),
  ...unused('warned', 'the log is kept under --data-dir', 'wal-dir'),
  ...unused('warned', otherStorageEngine, 'max-snapshots max-wals', { harmless: ['5'] }),
  ...unused('warned', otherStorageEngine, 'backend-batch-interval', { kind: 'duration', harmless: ['0', '0s'] }),
  ...unused('warned', otherStorageEngine, 'backend-batch-limit', { harmless: ['0'] }),
  ...unused('warned', otherStorageEngine, 'backend-bbolt-freelist-type', { experimental: true, harmless: ['map'] }),
  ...unused('warned', otherStorageEngine, 'bootstrap-defrag-threshold-megabytes', {
    experimental: true,
    harmless: ['0'],
  }),
  ...unused('warned', 'memory is not locked', 'memory-mlock', {
    kind: 'switch',
    experimental: true,
    harmless: off,
  }),
  ...unused('warned', 'compaction always runs in small steps', 'compaction-batch-limit', {
    experimental: true,
    harmless: ['0', '1000'],
  }),
  ...unused('warned', 'compaction always runs in small steps', 'compaction-sleep-interval', {
    kind: 'duration',
    experimental: true,
    harmless: ['0', '0s', '10ms'],
  }),
  ...unused('warned', alwaysCompared, 'corrupt-check-time', {
    kind: 'duration',
    experimental: true,
    harmless: ['0', '0s'],
  }),
  ...unused('warned', alwaysCompared, 'compact-hash-check-time', {
    kind: 'duration',
    experimental: true,
    harmless: ['1m'],
  }),
  ...unused('warned', 'data is always synced', 'unsafe-no-fsync', { kind: 'switch', harmless: off }),
];

const clusterFlags: readonly MemberFlag[] = [
  ...unused('silent', 'always enabled', 'pre-vote initial-election-tick-advance', {
    kind: 'switch',
    harmless: on,
  }),
  ...unused('warned', 'leasehold uses fixed timeouts', 'raft-read-timeout raft-write-timeout', {
    kind: 'duration',
    harmless: ['5s'],
  }),
  ...unused('warned', 'to downgrade, see docs/UPGRADING.md', 'downgrade-check-time', {
    kind: 'duration',
    experimental: true,
    harmless: ['5s'],
  }),
  ...unused(
    'rejected',
    'etcd 3.7 has no discovery by URL either; use --discovery-token and --discovery-endpoints, or --initial-cluster',
    'discovery',
  ),
  ...unused('warned', 'leasehold uses fixed timeouts', 'discovery-dial-timeout discovery-keepalive-time', {
    kind: 'duration',
    harmless: ['2s'],
  }),
  ...unused('warned', 'leasehold uses fixed timeouts', 'discovery-keepalive-timeout', {
    kind: 'duration',
    harmless: ['6s'],
  }),
  ...unused('warned', 'it applies only to --discovery', 'discovery-proxy'),
  ...unused('warned', 'it applies only to --discovery', 'discovery-fallback', { harmless: ['exit', 'proxy'] }),
  ...unused('rejected', noProxy, 'proxy', { harmless: ['off'] }),
  ...unused('warned', noProxy, 'proxy-failure-wait', { harmless: ['5000'] }),
  ...unused('warned', noProxy, 'proxy-refresh-interval', { harmless: ['30000'] }),
  ...unused('warned', noProxy, 'proxy-dial-timeout', { harmless: ['1000'] }),
  ...unused('warned', noProxy, 'proxy-write-timeout', { harmless: ['5000'] }),
  ...unused('warned', noProxy, 'proxy-read-timeout', { harmless: ['0'] }),
];

const clientFlags: readonly MemberFlag[] = [
  ...unused('warned', 'leasehold uses fixed timeouts', 'grpc-keepalive-min-time', {
    kind: 'duration',
    harmless: ['5s'],
  }),
  ...unused('warned', 'leasehold uses fixed timeouts', 'grpc-keepalive-interval', {
    kind: 'duration',
    harmless: ['2h', '2h0m0s'],
  }),
  ...unused('warned', 'leasehold uses fixed timeouts', 'grpc-keepalive-timeout', {
    kind: 'duration',
    harmless: ['20s'],
  }),
  ...unused('silent', 'always enabled', 'socket-reuse-address', { kind: 'switch', harmless: ['true', 'false'] }),
  ...unused('warned', 'processes cannot share a port', 'socket-reuse-port', { kind: 'switch', harmless: off }),
  ...unused('warned', noV2, 'enable-v2', { kind: 'switch', harmless: off }),
  ...unused('warned', noV2, 'experimental-enable-v2v3'),
  ...unused('warned', noV2, 'v2-deprecation', { harmless: ['not-yet', 'write-only'] }),
];

const observabilityFlags: readonly MemberFlag[] = [
  ...unused('warned', 'use --log-outputs', 'log-output', { harmless: ['default', 'stderr'] }),
  ...unused('warned', 'a downgrade needs no preparation', 'next-cluster-version-compatible', {
    kind: 'switch',
    harmless: off,
  }),
  ...unused('warned', 'use logrotate with copytruncate', 'enable-log-rotation', {
    kind: 'switch',
    harmless: off,
  }),
  ...unused('warned', 'use logrotate with copytruncate', 'log-rotation-config-json', {
    harmless: ['{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'],
  }),
  ...unused('warned', 'use --log-format', 'logger', { harmless: ['zap', 'capnslog'] }),
  ...unused('warned', 'use --log-level', 'log-package-levels'),
  ...unused('warned', 'there is one set of metrics', 'metrics', { harmless: ['basic'] }),
  ...unused('warned', 'Node has its own profiler (node --cpu-prof)', 'enable-pprof', { kind: 'switch', harmless: off }),
  ...unused('warned', 'there is no tracing', 'enable-distributed-tracing', {
    kind: 'switch',
    experimental: true,
    harmless: off,
  }),
  ...unused('warned', 'there is no tracing', 'distributed-tracing-address', {
    experimental: true,
    harmless: ['localhost:4317'],
  }),
  ...unused('warned', 'there is no tracing', 'distributed-tracing-service-name', {
    experimental: true,
    harmless: ['etcd'],
  }),
  ...unused('warned', 'there is no tracing', 'distributed-tracing-instance-id', { experimental: true }),
  ...unused('warned', 'there is no tracing', 'distributed-tracing-sampling-rate', {
    experimental: true,
    harmless: ['0'],
  }),
];

const obsoleteFlags: readonly MemberFlag[] = unused(
  'warned',
  'etcd ignores it too',
  [
    'cluster-active-size cluster-remove-delay cluster-sync-interval config force max-result-buffer max-retry-attempts',
    'peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv',
  ].join(' '),
  { kind: 'obsolete' },
);

export const unsupportedFlags: readonly MemberFlag[] = [
  ...storageFlags,
  ...clusterFlags,
  ...clientFlags,
  ...observabilityFlags,
  ...obsoleteFlags,
];
