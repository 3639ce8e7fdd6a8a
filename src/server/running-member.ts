/**
 * Assembles a member from what startup has loaded, and runs it until `shutDown` has stopped it. The constructor builds
 * the parts from the inside out: the node, the tasks that look after its disk, and the API. `run` then starts them in
 * that order, so that clients reach only a member that can serve them. The member passes these phases:
 *
 *     Phase       Reached when                                                          In
 *     listening   it takes part in Raft, and has opened its client ports                `run`
 *     current     it has caught up with the cluster, and so serves requests             `#publishWhenCurrent`
 *     published   it has written its name and client URLs to the cluster's member list  `#publishWhenCurrent`
 *     ready       it has done the last tasks of a start, and tells its supervisor       `#becomeReady`
 *
 * After a disk failure or a bug, a response could promise what the member has not stored. So the process exits at once,
 * even during a shutdown, and the next start replays the WAL.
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
  /** When the data directory was last written before this start. The node checks the wall clock against it. */
  readonly lastWriteMs: number | undefined;
  /** Tells the supervisor. Called once: when the member is ready, or earlier if it lacks the space to catch up. */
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
  /** Files outside the data directory that tell a later cluster on this machine until when locks may be held. */
  readonly #lockMarkers: LockMarkers;
  /** Remembers the client files that operators have withdrawn, because older data would make them valid again. */
  readonly #withdrawals: Withdrawals;
  readonly #portOptions: ClientPortOptions;
  readonly #listeners: ConfiguredListener[] = [];
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #result = Promise.withResolvers<ServingResult>();
  /** Whether this is the first start of a member without any data. An empty store has revision 1. */
  readonly #wasEmpty: boolean;
  #isStopping = false;
  #hasNotifiedSupervisor = false;
  #clientUrls: readonly string[] = [];

  constructor(deps: RunningMemberDeps, state: BootState) {
    this.#deps = deps;
    const { config, booted, peerPort, log } = deps;
    const slowRequestLog = new SlowRequestLog(config.slowRequestMs, log.child('grpc'));
    const metrics = new Metrics({ processMetrics: true, slowRequestLog });
    this.#wasEmpty = state.machine.revision === 1 && booted.identity.boot === 1;

    // 1. The node, the loop that calls its turns, and the files that follow what it applies.
    this.#lockMarkers = new LockMarkers(config);
    this.#withdrawals = new Withdrawals(config.clusterFile);
    this.#membershipTracker = new MembershipTracker(booted.membership, booted.storage, log);
    const turnMonitor = new TurnMonitor(config, log.child('pace'));
    this.#loop = new TurnLoop(tickOptions(config.heartbeatMs).tickMs, deps.scheduler, this.#fatal, (node, startMs) => {
      turnMonitor.recordTurn(node.raft.role === 'leader', startMs);
    });
    this.#node = this.#createNode(state, metrics);

    // 2. The tasks that look for a shortage of space and for damaged files.
    this.space = new SpaceMonitor({ storage: booted.storage, log: log.child('space'), node: this.#node, config });
    this.#integrity = this.#createIntegrity(metrics);

    // 3. The API, which clients reach once `run` has opened the ports.
    this.#member = this.#createLocalMember(metrics);
    this.#logins = this.#createLogins();
    this.#portOptions = this.#createPortOptions(metrics);

    // 4. What operators see of all this.
    monitorCatchUp(this.#member.catchUp, metrics.registry, log);
    this.#nodeMetrics = new NodeMetrics(metrics.registry, this.#node, this.#member, turnMonitor, this.space);
    this.#addMetricSources(metrics);
    this.#loop.every(lostLeasePollMs, createLostLeaseLog(this.#member, log.child('lease')));

    // 5. The other members come last, because their requests can reach every part.
    peerPort.start(booted, publishedNames(state), this.#peerPortHost(metrics));
  }

  // ── assembly ──

  #createNode({ machine, entries }: BootState, metrics: Metrics): Node {
    const { config, booted, peerPort, log, lastWriteMs, isCopy } = this.#deps;
    const { storage, hardState, base, needsSnapshot, divergence, membership } = booted;
    if (divergence !== undefined) logDivergedHistory(log.child('peer'), { reason: divergence });
    const options = buildNodeOptions(config, booted, metrics, {
      // The markers found at this start show whether an earlier cluster's locks may still be held.
      predecessor: this.#lockMarkers,
      lastWriteMs,
      // A copied directory may lack writes. Once the member is ready, it is up to date again.
      isCopy: () => isCopy && !this.#isReady(),
    });
    const report = createApplyObserver(metrics, this.#membershipTracker, log, () => this.#isReady());
    const observe = (entry: Entry, commands: readonly AppliedCommand[]): void => {
      report(entry, commands);
      this.#lockMarkers.onApplied(commands, this.#node.machine.lessor);
      this.#withdrawals.onApplied(commands);
    };
    const { configuration } = membership;
    const raft = { hardState, base, entries, configuration, applied: machine.appliedIndex, needsSnapshot };
    const ports = createHostPorts({
      self: booted.identity.memberId,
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
    });
    return new Node({ ...options, observe }, { machine, raft, hasDiverged: divergence !== undefined }, ports);
  }

  #createIntegrity(metrics: Metrics): DiskIntegrity {
    const { config, booted, lock, peerPort, log } = this.#deps;
    const integrity = new DiskIntegrity({
      storage: booted.storage,
      diskRepair: booted.repair,
      lock,
      node: this.#node,
      peers: peerPort.peers,
      log: log.child('disk'),
      scrubIntervalMs: config.scrubIntervalMs,
    });
    integrity.registerMetrics(metrics.registry);
    return integrity;
  }

  #createLocalMember(metrics: Metrics): LocalMember {
    const { config, booted, peerPort, log, scheduler, recentLines } = this.#deps;
    // The backend's component name in the log is "image".
    const maintenanceDeps = { ...booted, integrity: this.#integrity, metrics: metrics.disk, log: log.child('image') };
    return new LocalMember(this.#node, {
      name: config.name,
      clusterId: booted.identity.clusterId,
      withdrawnUsers: this.#withdrawals.users,
      maxTxnOps: config.txnOpsMax,
      maxRequestBytes: config.requestBytesMax,
      electionTimeoutMs: config.electionMs,
      requestTimeoutMs: config.requestTimeoutMs,
      scheduler,
      diskDamage: () => this.#integrity.selfRepair.status,
      maintenance: new BackendMaintenance(this.#node, maintenanceDeps),
      onUnavailable: () => this.#nodeMetrics.proposalsFailed++,
      recentLines: () => recentLines.lines,
      fetchReport: (id) => peerPort.peers.fetchStatus(id),
    });
  }

  #createLogins(): Logins {
    const { config, booted, peerPort, credentials } = this.#deps;
    const logins = new Logins(this.#member, {
      ...config,
      tokenKeys: credentials.tokenKeys,
      nowMs: steadyClockMs,
      issuers: { self: booted.identity.memberId, clockOffsetsMs: () => peerPort.peers.clockOffsetsMs() },
    });
    this.#every(logins.syncIntervalMs, () => void logins.syncTokenActivity());
    return logins;
  }

  #createPortOptions(metrics: Metrics): ClientPortOptions {
    const { config, log } = this.#deps;
    return {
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
  }

  #addMetricSources(metrics: Metrics): void {
    const { booted, peerPort, credentials, scheduler } = this.#deps;
    const { peers } = peerPort;
    this.#every(totalsIntervalMs, () => metrics.sampleTotals());
    metrics.access.observeCertificates(() => credentials.expiryTimesMs());
    metrics.peers.observe(booted.identity.memberId, () => peers.counters());
    peers.onRoundTrip = (member, ms) => metrics.peers.roundTrip(member, ms);
    peers.onPeerRemoved = (member) => metrics.peers.forget(member);
    metrics.registry.add(
      new JobMetrics({
        machine: () => this.#node.machine,
        clocksMs: () => this.#member.clocksMs(),
        monotonicMs: () => performance.now(),
        scheduler,
      }),
    );
    metrics.registry.add(new LockMetrics(this.#member));
  }

  /** Returns what the peer port needs to respond to other members, and to act on what they say of this one. */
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
      // The list that was loaded at the start may be newer than the applied one, until the member has caught up.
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
        // A peer knows of a later boot than this data has. Another that does not might still count this member's votes
        // (R13), so all connections close before the shutdown begins.
        void peers.close();
        this.#beginStop({ enrollsAgain: true });
      },
      enqueue: (input) => this.#node.enqueue(input),
      fatal: this.#fatal,
    };
  }

  /**
   * Notes on disk that this member's history has diverged, so that its data is kept after a restart (R17). If that
   * fails, the process keeps running, because an exit would lose the only record of the divergence.
   */
  #recordDivergence(reason: string): void {
    const { config, booted, log } = this.#deps;
    try {
      disownMember(dataPaths(config.dataDir), reason, booted.storage.identity, 'diverged');
    } catch (error) {
      log.error('cannot record that the history has diverged; save the data before you restart this member', { error });
    }
  }

  // ── starting ──

  /** Serves until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<ServingResult> {
    const stop = (): void => this.#beginStop();
    this.#loop.start(this.#node);
    try {
      const { config, peerPort, booted, credentials } = this.#deps;
      // 1. Prepare the listeners and start the monitors, while the node already takes part in Raft. `createListeners`
      // is slow in a new process, and `space.measure` may trigger a full garbage collection. Together they could delay
      // heartbeats, so the node gets a turn between them.
      this.#listeners.push(...createListeners(config, this.#portOptions, credentials.clientAcceptor));
      await nextIteration();
      await this.space.measure();
      this.#campaignIfSingleVoter();
      this.#startMonitors();

      // 2. Keep the client ports closed while this member may have been replaced, or is still being added.
      const { clusterFile } = config;
      if (clusterFile !== undefined) await askIfStillAlone(this.#node, clusterFile, peerPort.peers, signal);
      await waitUntilAdded(booted, this.#node, () => signal.aborted || this.#isStopping);
      if (signal.aborted) stop();
      if (this.#isStopping) return await this.#result.promise;

      // 3. Open the ports. Requests are served once the member has caught up with the cluster.
      this.#member.catchUp.begin();
      // Samples of the revision over time tell for how long a lock has been held.
      void this.#member.holdTimer.sample();
      this.#every(sampleIntervalMs, () => void this.#member.holdTimer.sample());
      this.#clientUrls = await this.#listen();
      // A shutdown closes the listeners. One that was requested while they were being opened begins only now.
      if (signal.aborted) stop();
      else signal.addEventListener('abort', stop);
      this.#startAutoCompaction();

      // 4. Tell the cluster the client URLs, and the supervisor that the member is ready.
      this.#every(leaderPollMs, () => this.#notifySupervisorIfOutOfSpace());
      void this.#publishWhenCurrent();
      return await this.#result.promise;
    } finally {
      signal.removeEventListener('abort', stop);
      for (const timer of this.#timers) clearInterval(timer);
      this.#loop.stop();
      await Promise.all(this.#listeners.map(({ listener }) => listener.close(0)));
      await this.#updateLockMarkers();
    }
  }

  #startMonitors(): void {
    const { log, peerPort } = this.#deps;
    this.#integrity.scrubber.start();
    this.#every(presencePollMs, () => void this.#integrity.checkPresence());
    this.#every(this.space.intervalMs, () => void this.space.measure());
    const { raft } = this.#node;
    const leaderLog = new LeaderLog({ raft, log, membership: this.#membershipTracker, peers: peerPort.peers });
    const healthLog = new HealthLog(log.child('health'), this.#member, (id) =>
      peerPort.peers.counters().some(({ member, incoming }) => member === id && incoming.up),
    );
    this.#loop.every(leaderPollMs, () => {
      this.#nodeMetrics.recordLeader(raft.leader);
      leaderLog.poll();
      healthLog.update(performance.now());
      this.#member.catchUp.update();
    });
  }

  #startAutoCompaction(): void {
    const { config, log } = this.#deps;
    const compactor = createAutoCompactor(config.autoCompaction, this.#member, log.child('compaction'));
    if (compactor !== undefined) this.#every(compactor.intervalMs, () => void compactor.step());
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

  async #publishWhenCurrent(): Promise<void> {
    await this.#member.catchUp.whenCurrent();
    const { log, isCopy } = this.#deps;
    const config = { ...this.#deps.config, advertiseClientUrls: this.#clientUrls };
    const publication = { config, self: this.#node.raft.id, member: this.#member, log, isCopy };
    if (await publish(publication, () => this.#isStopping)) await this.#becomeReady();
  }

  /** Despite its name, `isPublished` is set only when the member is ready. */
  #isReady(): boolean {
    return this.#member.isPublished;
  }

  /** Does the tasks that need a member that is current and can write, and then reports that it is ready. */
  async #becomeReady(): Promise<void> {
    const logRecovery = createRecoveryLog(this.#member, this.#deps.log);
    logRecovery();
    this.#every(markerIntervalMs, logRecovery);
    await this.#withdrawals.deleteAgain(this.#member, this.#deps.log);
    // A new cluster may have replaced another, whose clients still believe in their locks. Any key with a lease may be
    // such a lock, so puts with a lease wait for `leasedKeysMs` at first. A script expects every write to work once the
    // cluster is ready. So the member serves during that wait, but reports readiness after it.
    while (this.#wasEmpty && this.#member.recoveryWait.leasedKeysMs > 0) {
      await sleep(leaderPollMs);
      if (this.#isStopping) return;
    }
    this.#member.isPublished = true;
    this.#every(markerIntervalMs, () => void this.#updateLockMarkers());
    // The directory is up to date now, so the next start must not take it for a copy.
    if (this.#deps.isCopy) void recordLocation(dataPaths(this.#deps.config.dataDir));
    if (this.#deps.booted.foundDamage) void this.#deps.peerPort.peers.reportDiskDamage();
    void this.#logins.syncTokenActivity();
    const { clusterFile } = this.#deps.config;
    if (clusterFile !== undefined) void announcePeerUrls(this.#member, [clusterFile.url], () => this.#isStopping);
    // The same message as in etcd, because scripts wait for it.
    this.#deps.log.info('ready to serve client requests');
    this.#notifySupervisor();
  }

  /**
   * Makes the markers cover this cluster's locks, and those that an earlier cluster may have left. The node waits for
   * the latter (`recoveryWait.locksMs`), but that wait may not have begun before this member is ready. If the markers
   * found at the start were removed by then, another start could grant a lock that is still held.
   */
  #updateLockMarkers(): Promise<void> {
    const foundLeftMs = this.#isReady() ? 0 : this.#lockMarkers.locksLeftMs();
    return this.#lockMarkers.update(this.#node.machine, Math.max(this.#member.recoveryWait.locksMs, foundLeftMs));
  }

  /**
   * A member that is out of space cannot catch up, so it may not be ready for hours. A supervisor would give up waiting
   * and stop it, although it still votes and forwards renewals. So the supervisor is notified at once.
   */
  #notifySupervisorIfOutOfSpace(): void {
    const { catchUp, isCutOff } = this.#member;
    if (catchUp.phase === 'outOfSpace' && this.#node.raft.leader !== NO_MEMBER && !isCutOff) this.#notifySupervisor();
  }

  #notifySupervisor(): void {
    if (this.#hasNotifiedSupervisor) return;
    this.#hasNotifiedSupervisor = true;
    this.#deps.ready(this.#clientUrls, () => this.#confirmLeadership());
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

  /** Runs `task` on its own timer until `run` ends. Frequent tasks use `#loop.every`, which saves a wake-up. */
  #every(periodMs: number, task: () => void): void {
    this.#timers.push(setInterval(task, periodMs));
  }

  // ── stopping ──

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

/** `evidence` is what this machine shows of a lost history, from which the node decides on a recovery. */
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
