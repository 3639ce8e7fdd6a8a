/**
 * Runs a member until `shutDown` has stopped it. Its parts (`member-parts.ts`) start from the inside out, so that
 * clients reach only a member that can serve them:
 * 1. The node takes part in Raft, and the monitors run. A sole voter first checks that its cluster has not grown.
 * 2. The client ports open. Requests are served once the member has caught up with the cluster.
 * 3. The member publishes its name and client URLs in the member list, and does the `RecoveryTasks`.
 * 4. It is *ready*, and tells its supervisor.
 *
 * After a disk failure or a bug, a response could promise what the member has not stored. So the process exits at once,
 * even during a shutdown, and the next start replays the WAL.
 * Invariants: S4 (failed syncs are never acknowledged).
 */

import { setImmediate as nextIteration } from 'node:timers/promises';
import type { Node } from '../core/node/node.ts';
import type { Membership } from '../core/raft/confchange/membership.ts';
import { NO_MEMBER } from '../core/raft/entry.ts';
import { type BootState, latestMembership } from '../storage/boot.ts';
import { sampleIntervalMs } from './api/lock/hold-timer.ts';
import { waitUntilAdded } from './bootstrap/join.ts';
import { markerIntervalMs } from './bootstrap/lock-markers.ts';
import { publishedNames } from './bootstrap/membership.ts';
import { publish } from './bootstrap/publish.ts';
import type { ClusterFileConfig } from './config/cluster-file.ts';
import { announcePeerUrls } from './enrollment/enrolled-member.ts';
import { confirmStillAlone, type SoleVoter } from './enrollment/sole-voter.ts';
import { createAutoCompactor } from './maintenance/auto-compaction.ts';
import { createParts, type MemberDeps, type MemberParts } from './member-parts.ts';
import { HealthLog } from './monitoring/health-log.ts';
import { LeaderLog } from './monitoring/leader-log.ts';
import { createRecoveryLog } from './monitoring/recovery-log.ts';
import type { SpaceMonitor } from './monitoring/space-monitor.ts';
import { type ConfiguredListener, createListeners, openListeners } from './network/client-listeners.ts';
import { createPeerPortHost } from './peer-port-host.ts';
import { exitImmediately } from './process/exit.ts';
import { shutDown } from './shutdown.ts';

const leaderPollMs = 100;
const presencePollMs = 2_000;
const totalsIntervalMs = 5_000;

export interface RunningMemberDeps extends MemberDeps {
  /** Tells the supervisor. Called once: when the member is ready, or earlier if it lacks the space to catch up. */
  readonly ready: (clientUrls: readonly string[], confirmLeadership: () => Promise<boolean>) => void;
}

/** With a cluster file, a member that its peers have replaced or found outdated enrolls again, under a new ID. */
type ServingResult = 'stopped' | 'enrollAgain' | 'failed';

export class RunningMember {
  readonly space: SpaceMonitor;
  readonly #deps: RunningMemberDeps;
  readonly #parts: MemberParts;
  readonly #membershipAtStart: Membership;
  readonly #listeners: ConfiguredListener[] = [];
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #result = Promise.withResolvers<ServingResult>();
  #isStopping = false;
  #hasNotifiedSupervisor = false;
  #clientUrls: readonly string[] = [];

  constructor(deps: RunningMemberDeps, state: BootState) {
    this.#deps = deps;
    this.#membershipAtStart = latestMembership({ entries: state.entries, membership: deps.booted.membership });
    this.#parts = createParts(deps, state, {
      isReady: () => this.#parts.member.isReady,
      measureSpace: () => void this.space.measure(),
      onProposalFailed: () => this.#parts.nodeMetrics.proposalsFailed++,
      fatal: this.#fatal,
    });
    this.space = this.#parts.space;
    // The other members come last, because their requests can reach every part.
    const host = createPeerPortHost(deps, this.#parts, {
      isStopping: () => this.#isStopping,
      beginStop: (options) => this.#beginStop(options),
      fatal: this.#fatal,
    });
    deps.peerPort.start(deps.booted, publishedNames(state), host);
  }

  /** Serves until `signal` is aborted, or a peer's response stops the member. */
  async run(signal: AbortSignal): Promise<ServingResult> {
    const { loop, node, member, recovery } = this.#parts;
    const stop = (): void => this.#beginStop();
    try {
      await this.#startUp(signal);
      // A shutdown closes the listeners, so one that was requested while they were being opened begins only now.
      if (signal.aborted) stop();
      else signal.addEventListener('abort', stop);
      if (!this.#isStopping) this.#startServingTasks();
      return await this.#result.promise;
    } finally {
      signal.removeEventListener('abort', stop);
      for (const timer of this.#timers) clearInterval(timer);
      loop.stop();
      await Promise.all(this.#listeners.map(({ listener }) => listener.close(0)));
      await recovery.updateMarkers(member, node.machine);
    }
  }

  /** Starts the monitors and opens the client ports. Returns before the latter if the member is to stop. */
  async #startUp(signal: AbortSignal): Promise<void> {
    const { config, booted, credentials, log } = this.#deps;
    const { loop, node, member, recovery, portOptions } = this.#parts;
    const isCancelled = (): boolean => signal.aborted || this.#isStopping;
    // A sole voter leads as soon as its node runs. Leases would then expire while their holders cannot connect.
    if (config.clusterFile !== undefined && isSoleVoter(node)) {
      await this.#confirmStillAlone(config.clusterFile, signal);
      if (isCancelled()) return;
    }
    // The data may hold a lock whose markers are over. A renewal would then leave its holder unknown to a successor,
    // and the node serves renewals before the member is ready. So the markers are kept from the node's start.
    const updateMarkers = (): void => void recovery.updateMarkers(member, node.machine);
    updateMarkers();
    this.#every(markerIntervalMs, updateMarkers);
    loop.start(node);
    // `createListeners` is slow in a new process, and `space.measure` may trigger a full garbage collection. Together
    // they could delay heartbeats, so the node gets a turn between them.
    this.#listeners.push(...createListeners(config, portOptions, credentials.clientAcceptor));
    await nextIteration();
    await this.space.measure();
    campaignIfSoleVoter(node);
    this.#startMonitors();

    // The client ports stay closed while this member is still being added.
    await waitUntilAdded(booted, node, isCancelled);
    if (isCancelled()) return;

    member.catchUp.begin();
    // Samples of the revision over time tell for how long a lock has been held.
    void member.holdTimer.sample();
    this.#every(sampleIntervalMs, () => void member.holdTimer.sample());
    this.#clientUrls = await openListeners(this.#listeners, config, log);
    const { boot, memberId, clusterId } = booted.identity;
    const applied = node.machine.appliedIndex;
    log.info('started', { name: config.name, member: memberId, cluster: clusterId, boot, applied });
  }

  #confirmStillAlone(file: ClusterFileConfig, signal: AbortSignal): Promise<void> {
    const { booted, credentials, peerPort, log } = this.#deps;
    const self: SoleVoter = {
      identity: booted.identity,
      membership: this.#membershipAtStart,
      file,
      listed: () => (credentials.currentFile() ?? file.contents).members,
      peerPort,
      log,
      isStopping: () => this.#isStopping,
    };
    return confirmStillAlone(self, signal);
  }

  #startMonitors(): void {
    const {
      log,
      peerPort: { peers },
    } = this.#deps;
    const {
      node: { raft },
      member,
      loop,
      integrity,
      logins,
      metrics,
      nodeMetrics,
      membershipTracker,
    } = this.#parts;
    integrity.scrubber.start();
    this.#every(presencePollMs, () => void integrity.checkPresence());
    this.#every(this.space.intervalMs, () => void this.space.measure());
    this.#every(logins.syncIntervalMs, () => void logins.syncTokenActivity());
    this.#every(totalsIntervalMs, () => metrics.sampleTotals());
    const leaderLog = new LeaderLog({ raft, log, membership: membershipTracker, peers });
    const healthLog = new HealthLog(log.child('health'), member, (id) =>
      peers.counters().some((peer) => peer.member === id && peer.incoming.up),
    );
    loop.every(leaderPollMs, () => {
      nodeMetrics.recordLeader(raft.leader);
      leaderLog.poll();
      healthLog.update(performance.now());
      member.catchUp.update();
    });
  }

  #startServingTasks(): void {
    const { config, log } = this.#deps;
    const compactor = createAutoCompactor(config.autoCompaction, this.#parts.member, log.child('compaction'));
    if (compactor !== undefined) this.#every(compactor.intervalMs, () => void compactor.step());
    this.#every(leaderPollMs, () => this.#notifySupervisorIfOutOfSpace());
    void this.#becomeReady();
  }

  async #becomeReady(): Promise<void> {
    const { log, isCopy, booted, peerPort } = this.#deps;
    const { node, member, recovery, logins } = this.#parts;
    const isStopping = (): boolean => this.#isStopping;
    await member.catchUp.whenCurrent();
    const config = { ...this.#deps.config, advertiseClientUrls: this.#clientUrls };
    if (!(await publish({ config, self: node.raft.id, member, log, isCopy }, isStopping))) return;

    const logRecovery = createRecoveryLog(member, log);
    logRecovery();
    this.#every(markerIntervalMs, logRecovery);
    if (!(await recovery.recover(member, log, isStopping))) return;

    member.isReady = true;
    if (booted.foundDamage) void peerPort.peers.reportDiskDamage();
    void logins.syncTokenActivity();
    if (config.clusterFile !== undefined) void announcePeerUrls(member, [config.clusterFile.url], isStopping);
    // The same message as in etcd, because scripts wait for it.
    log.info('ready to serve client requests');
    this.#notifySupervisor();
  }

  /**
   * A member that is out of space cannot catch up, so it may not be ready for hours. A supervisor would give up waiting
   * and stop it, although it still votes and forwards renewals. So the supervisor is notified at once.
   */
  #notifySupervisorIfOutOfSpace(): void {
    const { catchUp, isCutOff } = this.#parts.member;
    if (catchUp.phase === 'outOfSpace' && this.#parts.node.raft.leader !== NO_MEMBER && !isCutOff) {
      this.#notifySupervisor();
    }
  }

  #notifySupervisor(): void {
    if (this.#hasNotifiedSupervisor) return;
    this.#hasNotifiedSupervisor = true;
    this.#deps.ready(this.#clientUrls, () => this.#confirmLeadership());
  }

  /** Whether this member leads and serves leases. The barrier shows that a majority still follows it. */
  async #confirmLeadership(): Promise<boolean> {
    if (this.#parts.node.primaryTerm === undefined) return false;
    const timeoutMs = this.#deps.config.electionMs;
    return await this.#parts.member.barrier({ timeoutMs, signal: AbortSignal.timeout(timeoutMs) }).then(
      () => this.#parts.node.primaryTerm !== undefined,
      () => false,
    );
  }

  /** Runs `task` on its own timer until `run` ends. Frequent tasks use `TurnLoop.every`, which saves a wake-up. */
  #every(periodMs: number, task: () => void): void {
    this.#timers.push(setInterval(task, periodMs));
  }

  /** Starts a graceful shutdown. Idempotent. With `enrollsAgain`, the process does not exit after it. */
  #beginStop({ enrollsAgain } = { enrollsAgain: false }): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    const { log, booted, peerPort } = this.#deps;
    const { node, member, loop, integrity, recovery } = this.#parts;
    const parts = { node, member, loop, integrity, lockMarkers: recovery.lockMarkers };
    const listeners = this.#listeners.map(({ listener }) => listener);
    shutDown({ ...parts, listeners, booted, peers: peerPort.peers, log }, enrollsAgain).then(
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

function isSoleVoter({ raft }: Node): boolean {
  return raft.configuration.voters.every((id) => id === raft.id);
}

/** A sole voter elects itself at the first Raft tick, so there is no reason to wait for that tick. */
function campaignIfSoleVoter(node: Node): void {
  if (!isSoleVoter(node)) return;
  for (let ticks = 0; ticks < node.options.ticksPerRaftTick; ticks++) node.enqueue({ type: 'tick' });
}
