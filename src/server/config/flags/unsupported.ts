/**
 * Flags of etcd 3.4 to 3.7 that leasehold does not use, with the reason for each. Values that match our behavior or
 * etcd's default cause no warning. TLS and authentication flags are in `securityFlags`.
 */
import { ignored, type MemberFlag, rejected } from './definition.ts';

/** A switch that causes no warning while it is off. */
const offSwitch = { kind: 'switch', harmless: ['false'] } as const;

const truncatedBySize = 'the log is truncated by size';
const smallSteps = 'compaction always runs in small steps';
const fixedTimeouts = 'leasehold uses fixed timeouts';
const noTracing = 'there is no tracing';
const otherStorageEngine = 'leasehold uses a different storage engine';
const alwaysCompared = 'members always compare their states';
const noProxy = 'there is no proxy';
const noV2 = 'there is no v2 API';

export const unsupportedFlags: readonly MemberFlag[] = [
  // Storage
  ...ignored(truncatedBySize, 'snapshot-count', { harmless: ['10000', '100000'] }),
  ...ignored(truncatedBySize, 'snapshot-catchup-entries', { experimental: true, harmless: ['5000'] }),
  ...ignored(truncatedBySize, 'experimental-snapshot-catch-up-entries', { harmless: ['5000'] }),
  ...ignored('the log is kept under --data-dir', 'wal-dir'),
  ...ignored(otherStorageEngine, 'max-snapshots max-wals', { harmless: ['5'] }),
  ...ignored(otherStorageEngine, 'backend-batch-interval', { kind: 'duration', harmless: ['0', '0s'] }),
  ...ignored(otherStorageEngine, 'backend-batch-limit', { harmless: ['0'] }),
  ...ignored(otherStorageEngine, 'backend-bbolt-freelist-type', { experimental: true, harmless: ['map'] }),
  ...ignored(otherStorageEngine, 'bootstrap-defrag-threshold-megabytes', { experimental: true, harmless: ['0'] }),
  ...ignored('memory is not locked', 'memory-mlock', { ...offSwitch, experimental: true }),
  ...ignored(smallSteps, 'compaction-batch-limit', { experimental: true, harmless: ['0', '1000'] }),
  ...ignored(smallSteps, 'compaction-sleep-interval', {
    kind: 'duration',
    experimental: true,
    harmless: ['0', '0s', '10ms'],
  }),
  ...ignored(alwaysCompared, 'corrupt-check-time', { kind: 'duration', experimental: true, harmless: ['0', '0s'] }),
  ...ignored(alwaysCompared, 'compact-hash-check-time', { kind: 'duration', experimental: true, harmless: ['1m'] }),
  ...ignored('data is always synced', 'unsafe-no-fsync', offSwitch),

  // Cluster
  ...ignored('always enabled', 'pre-vote initial-election-tick-advance', { kind: 'switch', harmless: ['true'] }),
  ...ignored(fixedTimeouts, 'raft-read-timeout raft-write-timeout', { kind: 'duration', harmless: ['5s'] }),
  ...ignored('to downgrade, see docs/UPGRADING.md', 'downgrade-check-time', {
    kind: 'duration',
    experimental: true,
    harmless: ['5s'],
  }),
  ...rejected(
    'etcd 3.7 has no discovery by URL either; use --discovery-token and --discovery-endpoints, or --initial-cluster',
    'discovery',
  ),
  ...ignored(fixedTimeouts, 'discovery-dial-timeout discovery-keepalive-time', { kind: 'duration', harmless: ['2s'] }),
  ...ignored(fixedTimeouts, 'discovery-keepalive-timeout', { kind: 'duration', harmless: ['6s'] }),
  ...ignored('it applies only to --discovery', 'discovery-proxy'),
  ...ignored('it applies only to --discovery', 'discovery-fallback', { harmless: ['exit', 'proxy'] }),
  ...rejected(noProxy, 'proxy', { harmless: ['off'] }),
  ...ignored(noProxy, 'proxy-failure-wait', { harmless: ['5000'] }),
  ...ignored(noProxy, 'proxy-refresh-interval', { harmless: ['30000'] }),
  ...ignored(noProxy, 'proxy-dial-timeout', { harmless: ['1000'] }),
  ...ignored(noProxy, 'proxy-write-timeout', { harmless: ['5000'] }),
  ...ignored(noProxy, 'proxy-read-timeout', { harmless: ['0'] }),

  // Client ports
  ...ignored('always enabled', 'socket-reuse-address', { kind: 'switch', harmless: ['true', 'false'] }),
  ...ignored('processes cannot share a port', 'socket-reuse-port', offSwitch),
  ...ignored(noV2, 'enable-v2', offSwitch),
  ...ignored(noV2, 'experimental-enable-v2v3'),
  ...ignored(noV2, 'v2-deprecation', { harmless: ['not-yet', 'write-only'] }),

  // Logging, metrics and tracing
  ...ignored('use --log-outputs', 'log-output', { harmless: ['default', 'stderr'] }),
  ...ignored('a downgrade needs no preparation', 'next-cluster-version-compatible', offSwitch),
  ...ignored('use logrotate with copytruncate', 'enable-log-rotation', offSwitch),
  ...ignored('use logrotate with copytruncate', 'log-rotation-config-json', {
    harmless: ['{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'],
  }),
  ...ignored('use --log-format', 'logger', { harmless: ['zap', 'capnslog'] }),
  ...ignored('use --log-level', 'log-package-levels'),
  ...ignored('there is one set of metrics', 'metrics', { harmless: ['basic'] }),
  ...ignored('Node has its own profiler (node --cpu-prof)', 'enable-pprof', offSwitch),
  ...ignored(noTracing, 'enable-distributed-tracing', { ...offSwitch, experimental: true }),
  ...ignored(noTracing, 'distributed-tracing-address', { experimental: true, harmless: ['localhost:4317'] }),
  ...ignored(noTracing, 'distributed-tracing-service-name', { experimental: true, harmless: ['etcd'] }),
  ...ignored(noTracing, 'distributed-tracing-instance-id', { experimental: true }),
  ...ignored(noTracing, 'distributed-tracing-sampling-rate', { experimental: true, harmless: ['0'] }),

  ...ignored(
    'etcd ignores it too',
    [
      'cluster-active-size cluster-remove-delay cluster-sync-interval config force max-result-buffer max-retry-attempts',
      'peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv',
    ].join(' '),
    { kind: 'obsolete' },
  ),
];
