/**
 * Wires a loaded member together (node, storage, peers and client listeners), and runs it until `shutDown` has stopped
 * it. A disk failure or a bug exits immediately, even during shutdown; the next start replays the WAL.
 * Invariants: S4 (failed syncs are never acknowledged).
 */

import { randomBytes } from 'node:crypto';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { coldSteps } from '../base/steps.ts';
import { readMembership } from '../core/node/join.ts';
import { Node } from '../core/node/node.ts';
import { type NodeOptions, type RevisionOptions, tickOptions } from '../core/node/options.ts';
import { decodeMembership, membershipVersion } from '../core/raft/confchange/membership.ts';
import { type Entry, NO_MEMBER } from '../core/raft/entry.ts';
import type { AppliedCommand } from '../core/store/commands/outcome.ts';
import type { Scheduler } from '../platform/scheduler.ts';
import type { BootResources, BootState } from '../storage/boot.ts';
import { recordLocation } from '../storage/datadir/location.ts';
import type { DataDirLock } from '../storage/datadir/lock.ts';
import { disownMember } from '../storage/datadir/member.ts';
import { dataPaths } from '../storage/datadir/paths.ts';
import { steadyClockMs } from '../transport/peer/steady-clock.ts';
import { AuditLog } from './api/audit/log.ts';
import { Logins } from './api/auth/logins.ts';
import { encodeLocalReport } from './api/cluster/look.ts';
import type { ClientPortOptions } from './api/gateway/client-port.ts';
import { sampleIntervalMs } from './api/lock/hold-timer.ts';
import { waitUntilAdded } from './bootstrap/join.ts';
import { LockMarkers, markerIntervalMs } from './bootstrap/lock-markers.ts';
import { publishedNames } from './bootstrap/membership.ts';
import { publish } from './bootstrap/publish.ts';
import type { MemberConfig } from './config/config.ts';
import { announcePeerUrls, answerInquiry } from './enrollment/enrolled-member.ts';
import { askIfStillAlone } from './enrollment/sole-voter.ts';
import { Withdrawals } from './enrollment/withdrawals.ts';
import { createHostPorts } from './host-ports.ts';
import { LocalMember } from './local-member.ts';
import type { Logger } from './log/logger.ts';
import type { RecentLines } from './log/recent-lines.ts';
import { SlowRequestLog } from './log/slow-requests.ts';
import { createAutoCompactor } from './maintenance/auto-compaction.ts';
import { BackendMaintenance } from './maintenance/backend.ts';
import { DiskIntegrity } from './maintenance/disk-integrity.ts';
import { MembershipTracker } from './membership-tracker.ts';
import { Metrics } from './metrics/metrics.ts';
import { monitorCatchUp } from './monitoring/catch-up-monitor.ts';
import { logDivergedHistory } from './monitoring/diagnostics.ts';
import { HealthLog } from './monitoring/health-log.ts';
import { JobMetrics } from './monitoring/job-metrics.ts';
import { LeaderLog } from './monitoring/leader-log.ts';
import { LockMetrics } from './monitoring/lock-metrics.ts';
import { createLostLeaseLog } from './monitoring/lost-lease-log.ts';
import { NodeMetrics } from './monitoring/node-metrics.ts';
import { createRecoveryLog } from './monitoring/recovery-log.ts';
import { SpaceMonitor } from './monitoring/space-monitor.ts';
import { TurnMonitor } from './monitoring/turn-monitor.ts';
import { type ConfiguredListener, createListeners, openListeners } from './network/client-listeners.ts';
import type { ServerCredentials } from './network/credentials.ts';
import type { PeerPort, PeerPortHost } from './network/peer-port.ts';
import { exitImmediately } from './process/exit.ts';
import { effectiveQuota } from './process/memory.ts';
import { shutDown } from './shutdown.ts';
import { TurnLoop } from './turn-loop.ts';

const leaderPollMs = 100;
const lostLeasePollMs = 200;
const presencePollMs = 2_000;
const totalsIntervalMs = 5_000;

export interface RunningMemberDeps {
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
  /** When it was last written before this start. */
  readonly lastWriteMs: number | undefined;
  /** Called once, when the member has published its name and client URLs, and serves clients. */
  readonly ready: (clientUrls: readonly string[], confirmLeadership: () => Promise<boolean>) => void;
}

/** With a cluster file, a member that its peers have replaced or found outdated enrolls again, under a new ID. */
type ServingResult = 'stopped' | 'enrollAgain' | 'failed';

export class RunningMember {
  readonly space: SpaceMonitor;
  readonly #deps: RunningMemberDeps;
  readonly #loop: TurnLoop;
  readonly #node: Node;
  readonly #nodeMetrics: NodeMetrics;
  readonly #member: LocalMember;
  readonly #membershipTracker: MembershipTracker;
  readonly #integrity: DiskIntegrity;
  readonly #logins: Logins;
  readonly #lockMarkers: LockMarkers;
  readonly #withdrawals: Withdrawals;
  readonly #portOptions: ClientPortOptions;
  readonly #listeners: ConfiguredListener[] = [];
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #result = Promise.withResolvers<ServingResult>();
  /** Whether this is the first start of a member without any data. */
  readonly #wasEmpty: boolean;
  #isStopping = false;
  #hasReportedStart = false;
  #clientUrls: readonly string[] = [];

  constructor(deps: RunningMemberDeps, { machine, entries }: BootState) {
    this.#deps = deps;
    const { config, booted, peerPort, log } = deps;
    const { clusterId, memberId } = booted.identity;
    const slowRequestLog = new SlowRequestLog(config.slowRequestMs, log.child('grpc'));
    const metrics = new Metrics({ processMetrics: true, slowRequestLog });
    this.#wasEmpty = machine.revision === 1 && booted.identity.boot === 1;
    this.#lockMarkers = new LockMarkers(config);
    this.#withdrawals = new Withdrawals(config.clusterFile);
    const options = buildNodeOptions(config, booted, metrics, {
      predecessor: this.#lockMarkers,
      lastWriteMs: deps.lastWriteMs,
      isCopy: () => deps.isCopy && !this.#member.isPublished,
    });
    const turnMonitor = new TurnMonitor(config, log.child('pace'));
    this.#loop = new TurnLoop(options.tickMs, deps.scheduler, this.#fatal, (node, startMs) => {
      turnMonitor.recordTurn(node.raft.role === 'leader', startMs);
    });
    const { storage, hardState, base, needsSnapshot, divergence } = booted;
    if (divergence !== undefined) logDivergedHistory(log.child('peer'), { reason: divergence });
    const { configuration } = booted.membership;
    this.#membershipTracker = new MembershipTracker(booted.membership, storage, log);
    const observe = createApplyObserver(metrics, this.#membershipTracker, log, () => this.#member.isPublished);
    this.#node = new Node(
      {
        ...options,
        observe: (entry, commands) => {
          observe(entry, commands);
          this.#lockMarkers.onApplied(commands, this.#node.machine.lessor);
          this.#withdrawals.onApplied(commands);
        },
      },
      {
        machine,
        raft: { hardState, base, entries, configuration, applied: machine.appliedIndex, needsSnapshot },
        hasDiverged: divergence !== undefined,
      },
      createHostPorts({
        self: memberId,
        storage,
        peers: peerPort.peers,
        metrics,
        log: log.child('peer'),
        enqueue: (input) => this.#node.enqueue(input),
        recordDivergence: (reason) => this.#recordDivergence(reason),
        fatal: this.#fatal,
        repair: booted.repair,
        loop: this.#loop,
        measureSpace: () => void this.space.measure(),
      }),
    );
    this.space = new SpaceMonitor({ storage, log: log.child('space'), node: this.#node, config });
    this.#integrity = new DiskIntegrity({
      storage,
      diskRepair: booted.repair,
      lock: deps.lock,
      node: this.#node,
      peers: peerPort.peers,
      log: log.child('disk'),
      scrubIntervalMs: config.scrubIntervalMs,
    });
    this.#integrity.registerMetrics(metrics.registry);
    this.#every(totalsIntervalMs, () => metrics.sampleTotals());
    metrics.access.observeCertificates(() => deps.credentials.expiryTimesMs());
    metrics.peers.observe(memberId, () => peerPort.peers.counters());
    peerPort.peers.onRoundTrip = (member, ms) => metrics.peers.roundTrip(member, ms);
    peerPort.peers.onPeerRemoved = (member) => metrics.peers.forget(member);
    // The backend's component name in the log is "image".
    const maintenanceDeps = { ...booted, integrity: this.#integrity, metrics: metrics.disk, log: log.child('image') };
    this.#member = new LocalMember(this.#node, {
      name: config.name,
      clusterId,
      withdrawnUsers: this.#withdrawals.users,
      maxTxnOps: config.txnOpsMax,
      maxRequestBytes: config.requestBytesMax,
      electionTimeoutMs: config.electionMs,
      requestTimeoutMs: config.requestTimeoutMs,
      scheduler: deps.scheduler,
      diskDamage: () => this.#integrity.selfRepair.status,
      maintenance: new BackendMaintenance(this.#node, maintenanceDeps),
      onUnavailable: () => this.#nodeMetrics.proposalsFailed++,
      recentLines: () => deps.recentLines.lines,
      fetchReport: (id) => peerPort.peers.fetchStatus(id),
    });
    monitorCatchUp(this.#member.catchUp, metrics.registry, log);
    this.#nodeMetrics = new NodeMetrics(metrics.registry, this.#node, this.#member, turnMonitor, this.space);
    metrics.registry.add(
      new JobMetrics({
        machine: () => this.#node.machine,
        clocksMs: () => this.#member.clocksMs(),
        monotonicMs: () => performance.now(),
        scheduler: deps.scheduler,
      }),
    );
    metrics.registry.add(new LockMetrics(this.#member));
    this.#loop.every(lostLeasePollMs, createLostLeaseLog(this.#member, log.child('lease')));
    this.#logins = new Logins(this.#member, {
      ...config,
      tokenKeys: deps.credentials.tokenKeys,
      nowMs: steadyClockMs,
      issuers: { self: memberId, clockOffsetsMs: () => peerPort.peers.clockOffsetsMs() },
    });
    this.#every(this.#logins.syncIntervalMs, () => void this.#logins.syncTokenActivity());
    this.#portOptions = {
      member: this.#member,
      metrics,
      log: log.child('client'),
      audit: new AuditLog(log.child('audit'), steadyClockMs),
      onBug: this.#fatal,
      streamsPerConnection: config.streamsMax,
      keepalive: config.grpcKeepalive,
      progressIntervalMs: config.watchProgressMs,
      logins: this.#logins,
    };
    peerPort.start(booted, publishedNames({ machine }), this.#peerPortHost(metrics));
  }

  #peerPortHost(metrics: Metrics): PeerPortHost {
    const { config, booted, log, peerPort, credentials } = this.#deps;
    const { peers } = peerPort;
    const enrolled = {
      node: this.#node,
      member: this.#member,
      listedUrl: (name: string) => credentials.currentFile()?.members.find((each) => each.name === name)?.peerUrl,
      isConnected: peers.isConnected.bind(peers),
      ask: peers.inquire.bind(peers),
    };
    return {
      membersForJoiner: () => new Promise((resolve) => readMembership(this.#node, config.electionMs, resolve)),
      membershipVersion: () =>
        Math.max(
          membershipVersion(decodeMembership(this.#node.machine.configuration)),
          membershipVersion(booted.membership),
        ),
      formerClusters: () => decodeMembership(this.#node.machine.configuration)?.change?.formerClusters ?? [],
      report: () =>
        encodeLocalReport(this.#member, metrics, this.#logins.tokenActivity(), this.#integrity.statusErrors),
      answerInquiry: (inquiry) => answerInquiry(enrolled, inquiry),
      hasDiverged: () => this.#node.raft.isHalted,
      onSnapshotData: () => this.#member.catchUp.onSnapshotData(),
      onRemoved: (reason) => {
        if (!this.#isStopping) {
          log.warn(`this member was removed from its cluster; its data remains in ${config.dataDir}`, { reason });
        }
        this.#member.isRemoved = true;
        this.#beginStop({ enrollsAgain: config.clusterFile !== undefined });
      },
      onOutdated: () => {
        // A peer that has not seen the later start might still count this member's votes (R13).
        void peers.close();
        this.#beginStop({ enrollsAgain: true });
      },
      enqueue: (input) => this.#node.enqueue(input),
      fatal: this.#fatal,
    };
  }

  /** Whether this member leads and serves leases. The barrier shows that a majority still follows it. */
  async #confirmLeadership(): Promise<boolean> {
    if (this.#node.primaryTerm === undefined) return false;
    const timeoutMs = this.#deps.config.electionMs;
    return await this.#member.barrier({ timeoutMs, signal: AbortSignal.timeout(timeoutMs) }).then(
      () => this.#node.primaryTerm !== undefined,
      () => false,
    );
  }

  /** A failure does not end the process, because the next one would not know that it must keep its data. */
  #recordDivergence(reason: string): void {
    const { config, booted, log } = this.#deps;
    try {
      disownMember(dataPaths(config.dataDir), reason, booted.storage.identity, 'diverged');
    } catch (error) {
      log.error('cannot record that the history has diverged; save the data before you restart this member', { error });
    }
  }

  /** Serves until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<ServingResult> {
    const stop = (): void => this.#beginStop();
    this.#loop.start(this.#node);
    try {
      const { config, log, peerPort, booted, credentials } = this.#deps;
      // The node is already running, so yield to it between these slow steps. Their code is not optimized yet, and
      // `space.measure` may trigger a full garbage collection.
      this.#listeners.push(...createListeners(config, this.#portOptions, credentials.clientAcceptor));
      await nextIteration();
      await this.space.measure();
      this.#campaignIfSingleVoter();
      this.#integrity.scrubber.start();
      this.#every(presencePollMs, () => void this.#integrity.checkPresence());
      this.#every(this.space.intervalMs, () => void this.space.measure());
      const { raft } = this.#node;
      const leaderLog = new LeaderLog({ raft, log, membership: this.#membershipTracker, peers: peerPort.peers });
      const healthLog = new HealthLog(log.child('health'), this.#member, (id) =>
        peerPort.peers.counters().some(({ member, incoming }) => member === id && incoming.up),
      );
      const { catchUp } = this.#member;
      this.#loop.every(leaderPollMs, () => {
        this.#nodeMetrics.recordLeader(raft.leader);
        leaderLog.poll();
        healthLog.update(performance.now());
        catchUp.update();
      });
      const isStopping = (): boolean => signal.aborted || this.#isStopping;
      const { clusterFile } = config;
      if (clusterFile !== undefined) await askIfStillAlone(this.#node, clusterFile, peerPort.peers, signal);
      await waitUntilAdded(booted, this.#node, isStopping);
      if (signal.aborted) stop();
      if (this.#isStopping) return await this.#result.promise;
      catchUp.begin();
      void this.#member.holdTimer.sample();
      this.#every(sampleIntervalMs, () => void this.#member.holdTimer.sample());
      const clientUrls = await this.#listen();
      this.#clientUrls = clientUrls;
      if (signal.aborted) stop();
      else signal.addEventListener('abort', stop);
      const compactor = createAutoCompactor(config.autoCompaction, this.#member, log.child('compaction'));
      if (compactor !== undefined) this.#every(compactor.intervalMs, () => void compactor.step());
      const advertisedConfig = { ...config, advertiseClientUrls: clientUrls };
      const publication = {
        config: advertisedConfig,
        self: raft.id,
        member: this.#member,
        log,
        isCopy: this.#deps.isCopy,
      };
      this.#every(leaderPollMs, () => this.#reportStartedIfShort());
      void catchUp
        .whenCurrent()
        .then(() => publish(publication, () => this.#isStopping))
        .then((isPublished) => (isPublished ? this.#onPublished() : undefined));
      return await this.#result.promise;
    } finally {
      signal.removeEventListener('abort', stop);
      for (const timer of this.#timers) clearInterval(timer);
      this.#loop.stop();
      await Promise.all(this.#listeners.map(({ listener }) => listener.close(0)));
      await this.#updateLockMarkers();
    }
  }

  /** A single voter elects itself at the first Raft tick, so there is no reason to wait for that tick. */
  #campaignIfSingleVoter(): void {
    const { raft, options } = this.#node;
    if (raft.configuration.voters.some((id) => id !== raft.id)) return;
    for (let ticks = 0; ticks < options.ticksPerRaftTick; ticks++) this.#node.enqueue({ type: 'tick' });
  }

  /** Returns the client URLs to advertise. */
  async #listen(): Promise<readonly string[]> {
    const { config, log, booted } = this.#deps;
    const clientUrls = await openListeners(this.#listeners, config, log);
    const { boot, memberId, clusterId } = booted.identity;
    const { appliedIndex: applied } = this.#node.machine;
    log.info('started', { name: config.name, member: memberId, cluster: clusterId, boot, applied });
    return clientUrls;
  }

  async #onPublished(): Promise<void> {
    const logRecovery = createRecoveryLog(this.#member, this.#deps.log);
    logRecovery();
    this.#every(markerIntervalMs, logRecovery);
    await this.#withdrawals.deleteAgain(this.#member, this.#deps.log);
    // A script starts a new cluster, waits until it is ready, and then expects every kind of write to work. So during
    // the first seconds, in which all keys with a lease wait, it serves without reporting that it is ready.
    while (this.#wasEmpty && this.#member.recoveryWait.leasedKeysMs > 0) {
      await sleep(leaderPollMs);
      if (this.#isStopping) return;
    }
    this.#member.isPublished = true;
    this.#every(markerIntervalMs, () => void this.#updateLockMarkers());
    if (this.#deps.isCopy) void recordLocation(dataPaths(this.#deps.config.dataDir));
    if (this.#deps.booted.foundDamage) void this.#deps.peerPort.peers.reportDiskDamage();
    void this.#logins.syncTokenActivity();
    const { clusterFile } = this.#deps.config;
    if (clusterFile !== undefined) void announcePeerUrls(this.#member, [clusterFile.url], () => this.#isStopping);
    // The same message as in etcd, because scripts wait for it.
    this.#deps.log.info('ready to serve client requests');
    this.#reportStarted();
  }

  #updateLockMarkers(): Promise<void> {
    const foundMs = this.#member.isPublished ? 0 : this.#lockMarkers.locksLeftMs();
    return this.#lockMarkers.update(this.#node.machine, Math.max(this.#member.recoveryWait.locksMs, foundMs));
  }

  /** A shortage can last for any time, and a supervisor that gave up waiting would stop a working voter. */
  #reportStartedIfShort(): void {
    const { catchUp, isCutOff } = this.#member;
    if (catchUp.phase === 'outOfSpace' && this.#node.raft.leader !== NO_MEMBER && !isCutOff) this.#reportStarted();
  }

  #reportStarted(): void {
    if (this.#hasReportedStart) return;
    this.#hasReportedStart = true;
    this.#deps.ready(this.#clientUrls, () => this.#confirmLeadership());
  }

  #every(periodMs: number, task: () => void): void {
    this.#timers.push(setInterval(task, periodMs));
  }

  /** Starts a graceful shutdown. Idempotent. With `enrollsAgain`, the process does not exit after it. */
  #beginStop({ enrollsAgain } = { enrollsAgain: false }): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    const { log, booted, peerPort } = this.#deps;
    const parts = { node: this.#node, member: this.#member, loop: this.#loop, integrity: this.#integrity };
    const listeners = this.#listeners.map(({ listener }) => listener);
    shutDown(
      { ...parts, listeners, booted, peers: peerPort.peers, lockMarkers: this.#lockMarkers, log },
      enrollsAgain,
    ).then(
      () => this.#result.resolve(enrollsAgain ? 'enrollAgain' : 'stopped'),
      (error: unknown) => {
        log.error('stopping failed', { error });
        this.#result.resolve('failed');
      },
    );
  }

  /** Exits immediately, even during shutdown, so that nothing more is acknowledged (S4). */
  readonly #fatal = (thrown: unknown): void => {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    this.#deps.log.fatal('exiting after a fatal error', { error, stack: error.stack });
    exitImmediately(1, this.#deps.log, `leasehold: ${error.message}`);
  };
}

function buildNodeOptions(
  config: MemberConfig,
  { identity }: BootResources,
  metrics: Metrics,
  evidence: Pick<RevisionOptions, 'predecessor' | 'lastWriteMs' | 'isCopy'>,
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
      ...evidence,
    },
    seed: randomBytes(8).readBigUInt64LE(),
    quotaBytes: effectiveQuota(config.quotaBytes),
    limitsHistory: config.limitsHistory,
    coldSteps,
    observeLag: (lagMs) => metrics.leaseExpired(lagMs),
    observeMargin: (remainingMs, grantedMs) => metrics.keepAliveMargin(remainingMs, grantedMs),
  };
}

/** Reports applied entries to the metrics, the membership tracker and, unless they may be old, the log. */
function createApplyObserver(
  metrics: Metrics,
  membershipTracker: Pick<MembershipTracker, 'applied'>,
  log: Logger,
  isCurrent: () => boolean,
): (entry: Entry, commands: readonly AppliedCommand[]) => void {
  return (entry, commands) => {
    if (entry.kind === 'configuration') membershipTracker.applied(entry.payload);
    for (const { command, outcome } of commands) {
      if (!outcome.ok) continue;
      metrics.etcd.applied(command.type, outcome.result);
      if (command.type === 'checkpoint') metrics.leasesCheckpointed(command.leases.length);
      if (command.type !== 'freeze' && command.type !== 'frozen') continue;
      const hadEffect = outcome.result.type === 'done' && outcome.result.touched > 0;
      if (hadEffect && isCurrent()) logFreeze(command, log);
    }
  };
}

/**
 * A `freeze` command starts or lifts a freeze, and a `frozen` command records its remaining time. `forMs` is the
 * requested duration, `by` the requester, and `why` the stated reason.
 */
function logFreeze(command: AppliedCommand['command'], log: Logger): void {
  if (command.type === 'frozen' && command.leftMs === 0) log.info('lease expiry resumed: the freeze timed out');
  if (command.type !== 'freeze') return;
  const { forMs, by, why } = command;
  if (forMs === 0) log.info('lease expiry resumed: the freeze was lifted', { by });
  else log.warn('lease expiry is suspended: the leases are frozen', { seconds: forMs / 1_000, by, why });
}
