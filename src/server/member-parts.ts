/**
 * Builds the parts of a member from what startup has loaded, from the inside out: the node, the tasks that look after
 * its disk, and the API. Nothing runs until `RunningMember` starts it.
 */
import { randomBytes } from 'node:crypto';
import { coldSteps } from '../base/steps.ts';
import { Node } from '../core/node/node.ts';
import { type NodeOptions, tickOptions } from '../core/node/options.ts';
import type { Entry } from '../core/raft/entry.ts';
import type { AppliedCommand } from '../core/store/commands/outcome.ts';
import type { Scheduler } from '../platform/scheduler.ts';
import type { BootResources, BootState } from '../storage/boot.ts';
import type { DataDirLock } from '../storage/datadir/lock.ts';
import { disownMember } from '../storage/datadir/member.ts';
import { dataPaths } from '../storage/datadir/paths.ts';
import { steadyClockMs } from '../transport/peer/steady-clock.ts';
import { AuditLog } from './api/audit/log.ts';
import { Logins } from './api/auth/logins.ts';
import type { ClientPortOptions } from './api/gateway/client-port.ts';
import type { MemberConfig } from './config/config.ts';
import { createHostPorts } from './host-ports.ts';
import { LocalMember } from './local-member.ts';
import type { Logger } from './log/logger.ts';
import type { RecentLines } from './log/recent-lines.ts';
import { SlowRequestLog } from './log/slow-requests.ts';
import { BackendMaintenance } from './maintenance/backend.ts';
import { DiskIntegrity } from './maintenance/disk-integrity.ts';
import { MembershipTracker } from './membership-tracker.ts';
import { Metrics } from './metrics/metrics.ts';
import { createApplyObserver } from './monitoring/apply-observer.ts';
import { monitorCatchUp } from './monitoring/catch-up-monitor.ts';
import { logDivergedHistory } from './monitoring/diagnostics.ts';
import { JobMetrics } from './monitoring/job-metrics.ts';
import { LockMetrics } from './monitoring/lock-metrics.ts';
import { createLostLeaseLog } from './monitoring/lost-lease-log.ts';
import { NodeMetrics } from './monitoring/node-metrics.ts';
import { SpaceMonitor } from './monitoring/space-monitor.ts';
import { TurnMonitor } from './monitoring/turn-monitor.ts';
import type { ServerCredentials } from './network/credentials.ts';
import type { PeerPort } from './network/peer-port.ts';
import { effectiveQuota } from './process/memory.ts';
import { RecoveryTasks } from './recovery-tasks.ts';
import { TurnLoop } from './turn-loop.ts';

const lostLeasePollMs = 200;

export interface MemberDeps {
  readonly config: MemberConfig;
  /** What startup has opened and loaded from the data directory, except for the state and the log entries. */
  readonly booted: BootResources;
  readonly lock: DataDirLock;
  readonly peerPort: PeerPort;
  readonly credentials: ServerCredentials;
  readonly log: Logger;
  readonly scheduler: Scheduler;
  readonly recentLines: RecentLines;
  /** Whether the data directory has been copied since it last served. */
  readonly isCopy: boolean;
  /** When the data directory was last written before this start. The node checks the wall clock against it. */
  readonly lastWriteMs: number | undefined;
}

interface NodeParts {
  readonly metrics: Metrics;
  readonly recovery: RecoveryTasks;
  readonly membershipTracker: MembershipTracker;
  readonly loop: TurnLoop;
  readonly node: Node;
}

export interface MemberParts extends NodeParts {
  readonly space: SpaceMonitor;
  readonly integrity: DiskIntegrity;
  readonly member: LocalMember;
  readonly logins: Logins;
  readonly portOptions: ClientPortOptions;
  readonly nodeMetrics: NodeMetrics;
}

/** How the parts reach the running member. None is called before `createParts` has returned. */
export interface PartCallbacks {
  isReady(): boolean;
  measureSpace(): void;
  onProposalFailed(): void;
  fatal(error: unknown): void;
}

/** No closure here may refer to `state`, which must be freed when a snapshot replaces it. */
export function createParts(deps: MemberDeps, state: BootState, callbacks: PartCallbacks): MemberParts {
  const { config, booted, log, scheduler, isCopy, lastWriteMs } = deps;
  const slowRequestLog = new SlowRequestLog(config.slowRequestMs, log.child('grpc'));
  const metrics = new Metrics({ processMetrics: true, slowRequestLog });

  // 1. The node, the loop that calls its turns, and what follows the entries that it applies.
  // An empty store has revision 1, and only a cluster's first member list has no `change`.
  const isFounding =
    state.machine.revision === 1 && booted.identity.boot === 1 && booted.membership.change === undefined;
  const recovery = new RecoveryTasks(config, { isFounding, isCopy, lastWriteMs });
  const membershipTracker = new MembershipTracker(booted.membership, booted.storage, log);
  const turnMonitor = new TurnMonitor(config, log.child('pace'));
  const loop = new TurnLoop(tickOptions(config.heartbeatMs).tickMs, scheduler, callbacks.fatal, ({ raft }, startMs) => {
    turnMonitor.recordTurn(raft.role === 'leader', startMs);
  });
  const node = createNode(deps, state, { metrics, recovery, membershipTracker, loop }, callbacks);
  const nodeParts = { metrics, recovery, membershipTracker, loop, node };

  // 2. The tasks that look for a shortage of space and for damaged files.
  const space = new SpaceMonitor({ storage: booted.storage, log: log.child('space'), node, config });
  const integrity = createIntegrity(deps, nodeParts);

  // 3. The API.
  const member = createLocalMember(deps, nodeParts, integrity, callbacks);
  const logins = createLogins(deps, member);
  const portOptions: ClientPortOptions = {
    member,
    metrics,
    log: log.child('client'),
    audit: new AuditLog(log.child('audit'), steadyClockMs),
    onBug: callbacks.fatal,
    streamsPerConnection: config.streamsMax,
    keepalive: config.grpcKeepalive,
    progressIntervalMs: config.watchProgressMs,
    logins,
  };

  // 4. What operators see of all this.
  monitorCatchUp(member.catchUp, metrics.registry, log);
  const nodeMetrics = new NodeMetrics(metrics.registry, node, member, turnMonitor, space);
  addMetricSources(deps, nodeParts, member);
  loop.every(lostLeasePollMs, createLostLeaseLog(member, log.child('lease')));
  return { ...nodeParts, space, integrity, member, logins, portOptions, nodeMetrics };
}

function createNode(
  deps: MemberDeps,
  { machine, entries }: BootState,
  parts: Omit<NodeParts, 'node'>,
  callbacks: PartCallbacks,
): Node {
  const { config, booted, peerPort, log } = deps;
  const { metrics, recovery, membershipTracker, loop } = parts;
  const { storage, hardState, base, needsSnapshot, divergence, membership } = booted;
  if (divergence !== undefined) logDivergedHistory(log.child('peer'), { reason: divergence });
  const options = buildNodeOptions(config, booted, metrics, recovery);
  const report = createApplyObserver(metrics, membershipTracker, log, callbacks.isReady);
  const observe = (entry: Entry, commands: readonly AppliedCommand[]): void => {
    report(entry, commands);
    recovery.onApplied(commands, node.machine.lessor);
  };
  const { configuration } = membership;
  const raft = { hardState, base, entries, configuration, applied: machine.appliedIndex, needsSnapshot };
  const ports = createHostPorts({
    self: booted.identity.memberId,
    storage,
    peers: peerPort.peers,
    metrics,
    log: log.child('peer'),
    enqueue: (input) => node.enqueue(input),
    recordDivergence: (reason) => recordDivergence(deps, reason),
    fatal: callbacks.fatal,
    repair: booted.repair,
    loop,
    measureSpace: callbacks.measureSpace,
  });
  const node: Node = new Node({ ...options, observe }, { machine, raft, hasDiverged: divergence !== undefined }, ports);
  return node;
}

function buildNodeOptions(
  config: MemberConfig,
  { identity }: BootResources,
  metrics: Metrics,
  recovery: RecoveryTasks,
): NodeOptions {
  return {
    member: identity.memberId,
    boot: identity.boot,
    ...tickOptions(config.heartbeatMs),
    electionTicks: Math.round(config.electionMs / config.heartbeatMs),
    learnersMax: config.learnersMax,
    hasClusterFile: config.clusterFile !== undefined,
    wallMs: Date.now,
    revisions: {
      startsAtClock: config.bumpRevisionIfNew,
      recoveryWaitMs: config.recoveryWaitMs,
      ...recovery.evidence(),
    },
    seed: randomBytes(8).readBigUInt64LE(),
    quotaBytes: effectiveQuota(config.quotaBytes),
    limitsHistory: config.limitsHistory,
    coldSteps,
    observeLag: (lagMs) => metrics.leaseExpired(lagMs),
    observeMargin: (remainingMs, grantedMs) => metrics.keepAliveMargin(remainingMs, grantedMs),
  };
}

/**
 * Notes on disk that this member's history has diverged, so that its data is kept after a restart (R17). If that
 * fails, the process keeps running, because an exit would lose the only record of the divergence.
 */
function recordDivergence({ config, booted, log }: MemberDeps, reason: string): void {
  try {
    disownMember(dataPaths(config.dataDir), reason, booted.storage.identity, 'diverged');
  } catch (error) {
    log.error('cannot record that the history has diverged; save the data before you restart this member', { error });
  }
}

function createIntegrity(deps: MemberDeps, { node, metrics }: NodeParts): DiskIntegrity {
  const { config, booted, lock, peerPort, log } = deps;
  const integrity = new DiskIntegrity({
    storage: booted.storage,
    diskRepair: booted.repair,
    lock,
    node,
    peers: peerPort.peers,
    log: log.child('disk'),
    scrubIntervalMs: config.scrubIntervalMs,
  });
  integrity.registerMetrics(metrics.registry);
  return integrity;
}

function createLocalMember(
  deps: MemberDeps,
  { node, metrics, recovery }: NodeParts,
  integrity: DiskIntegrity,
  callbacks: PartCallbacks,
): LocalMember {
  const { config, booted, peerPort, log, scheduler, recentLines } = deps;
  // The backend's component name in the log is "image".
  const maintenanceDeps = { ...booted, integrity, metrics: metrics.disk, log: log.child('image') };
  return new LocalMember(node, {
    name: config.name,
    clusterId: booted.identity.clusterId,
    hasClusterFile: config.clusterFile !== undefined,
    withdrawnUsers: recovery.withdrawals.users,
    maxTxnOps: config.txnOpsMax,
    maxRequestBytes: config.requestBytesMax,
    electionTimeoutMs: config.electionMs,
    requestTimeoutMs: config.requestTimeoutMs,
    scheduler,
    diskDamage: () => integrity.selfRepair.status,
    maintenance: new BackendMaintenance(node, maintenanceDeps),
    onUnavailable: callbacks.onProposalFailed,
    recentLines: () => recentLines.lines,
    fetchReport: (id) => peerPort.peers.fetchStatus(id),
  });
}

function createLogins(deps: MemberDeps, member: LocalMember): Logins {
  const { config, booted, peerPort, credentials } = deps;
  return new Logins(member, {
    ...config,
    tokenKeys: credentials.tokenKeys,
    nowMs: steadyClockMs,
    issuers: { self: booted.identity.memberId, clockOffsetsMs: () => peerPort.peers.clockOffsetsMs() },
  });
}

function addMetricSources(deps: MemberDeps, { node, metrics }: NodeParts, member: LocalMember): void {
  const { booted, peerPort, credentials, scheduler } = deps;
  const { peers } = peerPort;
  metrics.access.observeCertificates(() => credentials.expiryTimesMs());
  metrics.peers.observe(booted.identity.memberId, () => peers.counters());
  peers.onRoundTrip = (id, ms) => metrics.peers.roundTrip(id, ms);
  peers.onPeerRemoved = (id) => metrics.peers.forget(id);
  metrics.registry.add(
    new JobMetrics({
      machine: () => node.machine,
      clocksMs: () => member.clocksMs(),
      monotonicMs: () => performance.now(),
      scheduler,
    }),
  );
  metrics.registry.add(new LockMetrics(member));
}
