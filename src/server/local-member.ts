/** Implements `Member`: turns the API services' requests into node input and delivers the results. */

import { randomBytes } from 'node:crypto';
import type { Steps } from '../base/steps.ts';
import { findNextToExpire } from '../core/lessor/primary/next-to-expire.ts';
import type { Problem } from '../core/node/health/health.ts';
import type { LeaseQueryInput } from '../core/node/input.ts';
import type { LeaseHistory } from '../core/node/lease-history.ts';
import type { Node } from '../core/node/node.ts';
import type { WaitLeft } from '../core/node/recovery.ts';
import type {
  BarrierResponse,
  ClientLeaseResponse,
  ProposalResponse,
  UnavailableReason,
} from '../core/node/requests/response.ts';
import type { TeamSize } from '../core/node/space/shares.ts';
import { decodeMembership } from '../core/raft/confchange/membership.ts';
import { type MemberId, NO_MEMBER } from '../core/raft/entry.ts';
import type { WatchHub } from '../core/state/watch/hub.ts';
import type { Command, LeaseId } from '../core/store/commands/command.ts';
import type { Outcome } from '../core/store/commands/outcome.ts';
import type { RaisedAlarm } from '../core/store/records/alarm-record.ts';
import type { Scheduler } from '../platform/scheduler.ts';
import { teamNumberMin } from '../proto/team.ts';
import { FileUses } from './api/auth/file-uses.ts';
import { CatchUp } from './api/catch-up.ts';
import { fetchPeerReport } from './api/cluster/look.ts';
import { type HostClock, hostClock } from './api/host-clock.ts';
import { LeaseCallers } from './api/lease/callers.ts';
import { LostLeases } from './api/lease/lost-leases.ts';
import { HoldTimer } from './api/lock/hold-timer.ts';
import type {
  Member,
  MemberEntry,
  MemberHeader,
  MemberOptions,
  MemberSnapshot,
  MemberState,
  MemberStatus,
  RequestContext,
  StateDigest,
} from './api/member.ts';
import { UnavailableError } from './api/wire/errors.ts';
import { LargeWriteThrottle } from './large-write-throttle.ts';
import type { BackendMaintenance } from './maintenance/backend.ts';
import { TcpAckProbe } from './process/tcp-ack-probe.ts';

export interface LocalMemberOptions extends Omit<MemberOptions, 'newLeaseId' | 'minTtlSeconds' | 'minTtlMs'> {
  readonly clusterId: bigint;
  /** Timeout of a request without a deadline (etcd: 5 s + 2 election timeouts). */
  readonly requestTimeoutMs: number;
  readonly diskDamage?: () => string | undefined;
  readonly maintenance: Pick<BackendMaintenance, 'defragment' | 'snapshot'>;
  /** Fetches a peer's encoded status report. The default resolves with undefined. */
  readonly fetchReport?: Member['fetchReport'];
  /** Returns this member's most recent log messages. The default returns none. */
  readonly recentLines?: Member['recentLines'];
  readonly clock?: HostClock;
  readonly scheduler: Scheduler;
  /** Initial 48-bit counter for generated lease IDs. Random by default. */
  readonly firstLeaseNumber?: bigint;
  /** Called for each proposal that ended without an outcome. */
  onUnavailable(): void;
}

/** The longest wait of a serializable read for this member's disk (docs/internals/follower-commit.md). */
const localBarrierMsMax = 5;

export class LocalMember implements Member {
  readonly options: MemberOptions;
  readonly hub: WatchHub;
  readonly clock: HostClock;
  readonly scheduler: Scheduler;
  readonly fetchReport: Member['fetchReport'];
  readonly recentLines: Member['recentLines'];
  readonly leaseHistory: LeaseHistory;
  readonly leaseCallers = new LeaseCallers();
  readonly fileUses = new FileUses();
  readonly lostLeases: LostLeases;
  readonly catchUp: CatchUp = new CatchUp(this);
  readonly holdTimer: HoldTimer = new HoldTimer(this, async (id) => (await fetchPeerReport(this, id))?.revisionAges);
  isPublished = false;
  isRemoved = false;
  readonly #node: Node;
  readonly #config: LocalMemberOptions;
  readonly #largeWrites: LargeWriteThrottle;
  isStopping = false;
  readonly #suspendListeners: (() => void)[] = [];

  constructor(node: Node, options: LocalMemberOptions) {
    this.#node = node;
    this.#config = options;
    this.hub = node.watchHub;
    this.fetchReport = options.fetchReport ?? (() => Promise.resolve(undefined));
    this.recentLines = options.recentLines ?? (() => []);
    node.corruptionChecker.onSuspended = () => {
      for (const listener of this.#suspendListeners) listener();
    };
    this.clock = options.clock ?? hostClock;
    this.scheduler = options.scheduler;
    this.#largeWrites = new LargeWriteThrottle(node, this.clock);
    this.leaseHistory = node.leaseHistory;
    const ackProbe = new TcpAckProbe();
    this.lostLeases = new LostLeases(
      node.leaseHistory,
      this.leaseCallers,
      this.clock,
      (ports) => ackProbe.isAcknowledged(ports),
      (user) => user !== '' && this.state.users.enabled && this.state.users.user(user) === undefined,
    );
    const firstNumber = options.firstLeaseNumber ?? BigInt(`0x${randomBytes(6).toString('hex')}`);
    this.options = {
      name: options.name,
      withdrawnUsers: options.withdrawnUsers,
      maxTxnOps: options.maxTxnOps,
      maxRequestBytes: options.maxRequestBytes,
      electionTimeoutMs: options.electionTimeoutMs,
      minTtlSeconds: Math.ceil((1.5 * options.electionTimeoutMs) / 1_000),
      minTtlMs: Math.max(100, node.options.tickMs * node.options.ticksPerRaftTick),
      newLeaseId: leaseIdGenerator(node.options.member, firstNumber),
    };
  }

  /** A new member that is waiting for its automatic promotion is not reported as a learner. */
  get isLearner(): boolean {
    const { raft, machine } = this.#node;
    const { learners } = raft.configuration;
    if (learners.length === 0 || !learners.includes(raft.id)) return false;
    const membership = raft.status().membership ?? decodeMembership(machine.configuration);
    return membership?.change?.autoPromote.includes(raft.id) !== true;
  }

  get leader(): MemberId {
    return this.#node.raft.leader;
  }

  get leadingTerm(): number | undefined {
    const { role, term } = this.#node.raft;
    return role === 'leader' ? term : undefined;
  }

  get suspendReason(): Member['suspendReason'] {
    return this.#node.corruptionChecker.suspendReason;
  }

  get isCutOff(): boolean {
    return this.#node.health.isCutOff;
  }

  get lacksSpace(): boolean {
    return this.#node.space.redirectsClients;
  }

  problems(): readonly Problem[] {
    return this.#node.health.problems();
  }

  clocksMs(): readonly number[] {
    return [...this.#node.health.clocksMs().values()];
  }

  onSuspended(listener: () => void): void {
    this.#suspendListeners.push(listener);
  }

  get state(): MemberState {
    return this.#node.machine;
  }

  async whenFullyApplied(): Promise<void> {
    while (!this.#node.machine.isBetweenEntries) await new Promise<void>((resolve) => this.clock.after(1, resolve));
  }

  /** The Raft configuration lists the members; their `publish` commands add names and client URLs. */
  members(): readonly MemberEntry[] {
    const { machine } = this.#node;
    const published = new Map(machine.memberAttributes.list().map((record) => [record.id, record]));
    const membership = decodeMembership(machine.configuration);
    return (membership?.members ?? []).map(({ id, peerUrls }) => ({
      id,
      name: published.get(id)?.name ?? '',
      peerUrls,
      clientUrls: published.get(id)?.clientUrls ?? [],
      isLearner: membership?.configuration.learners.includes(id) ?? false,
    }));
  }

  async propose(command: Command, context: RequestContext): Promise<Outcome> {
    const waiting = this.#largeWrites.wait(command, this.requestTimeoutMs(context), context);
    const waitedMs = waiting === undefined ? 0 : await waiting;
    if (waitedMs === 'timedOut') throw this.#recordFailedProposal(waitedMs);
    const timeoutMs = this.requestTimeoutMs(context, waitedMs);
    const response = await new Promise<ProposalResponse>((reply) => {
      this.#node.enqueue({ type: 'propose', command, caller: context.caller, timeoutMs, reply });
    });
    if (response.type !== 'outcome') throw this.#recordFailedProposal(response.reason);
    return response.outcome;
  }

  #recordFailedProposal(reason: UnavailableReason): UnavailableError {
    this.#config.onUnavailable();
    return new UnavailableError(reason);
  }

  async barrier(context: RequestContext): Promise<void> {
    const response = await new Promise<BarrierResponse>((reply) => {
      this.#node.enqueue({ type: 'barrier', timeoutMs: this.requestTimeoutMs(context), reply });
    });
    if (response.type !== 'reached') throw new UnavailableError(response.reason);
  }

  localBarrier(): Promise<void> | undefined {
    if (!this.#node.mayApplySoon) return undefined;
    return new Promise((resolve) => {
      // The node checks timeouts only at a heartbeat, and not during a long command.
      const timer = this.clock.after(localBarrierMsMax, resolve);
      const reply = (): void => {
        timer.cancel();
        resolve();
      };
      this.#node.enqueue({ type: 'localBarrier', timeoutMs: localBarrierMsMax, reply });
    });
  }

  get recoveryWait(): WaitLeft {
    return this.#node.recovery.waitLeft(this.#node.machine);
  }

  get frozenLeftMs(): number {
    return this.#node.status().frozenLeftMs;
  }

  /**
   * Waits until the versions compacted at `revision` are swept. This may outlast the server's request timeout, up to
   * the caller's deadline, as long as the removal makes progress.
   */
  async waitForSweep(revision: number, context: RequestContext): Promise<void> {
    const deadlineMs = this.clock.nowMs() + (context.timeoutMs ?? Number.POSITIVE_INFINITY);
    for (;;) {
      const positionBefore = this.#node.machine.compaction.position;
      const timeoutMs = Math.min(this.#config.requestTimeoutMs, deadlineMs - this.clock.nowMs());
      const response = await new Promise<BarrierResponse>((reply) => {
        this.#node.enqueue({ type: 'awaitCompaction', revision, timeoutMs, reply });
      });
      if (response.type === 'reached') return;
      const shouldGiveUp =
        this.#node.machine.compaction.position === positionBefore || this.clock.nowMs() >= deadlineMs;
      if (response.reason !== 'timedOut' || shouldGiveUp || context.signal.aborted) {
        throw new UnavailableError(response.reason);
      }
    }
  }

  renew(renewal: LeaseQueryInput): void {
    this.#node.enqueue(renewal);
  }

  timeToLive(id: LeaseId, context: RequestContext): Promise<ClientLeaseResponse> {
    return new Promise((reply) => {
      this.#node.enqueue({
        type: 'leaseQuery',
        kind: 'timeToLive',
        id,
        timeoutMs: this.requestTimeoutMs(context),
        reply,
      });
    });
  }

  findNextToExpire(countMax: number): Steps<readonly LeaseId[]> {
    return findNextToExpire(this.#node.machine.lessor, this.#node, countMax);
  }

  get teamSizes(): readonly TeamSize[] {
    return this.#node.space.teamSizes;
  }

  status(): MemberStatus {
    const { raft, machine } = this.#node;
    return {
      leader: raft.leader,
      isLeader: raft.role === 'leader',
      isLearner: this.isLearner,
      term: raft.term,
      commitIndex: raft.commit,
      appliedIndex: machine.appliedIndex,
      sizeBytes: machine.sizeBytes,
      liveBytes: machine.liveBytes,
      quotaBytes: reportedQuota(this.#node.options.quotaBytes),
      alarms: this.#alarms(),
      diskDamage: this.#config.diskDamage?.(),
      hasDiverged: raft.isHalted,
    };
  }

  /**
   * Adds the alarms that are not in the state. A corrupt member has stopped applying entries, including the one that
   * raises its own.
   */
  #alarms(): readonly RaisedAlarm[] {
    const { machine, options, space } = this.#node;
    const { alarms } = machine;
    if (space.alarmCause === undefined && this.suspendReason !== 'corrupt') return alarms.list();
    const added = space.alarmMembers.map((member): RaisedAlarm => ({ member, kind: 'noSpace' }));
    if (this.suspendReason === 'corrupt') added.push({ member: options.member, kind: 'corrupt' });
    return [...alarms.list(), ...added.filter(({ member, kind }) => !alarms.hasForMember(member, kind))];
  }

  header(): MemberHeader {
    const { raft, machine } = this.#node;
    return { clusterId: this.#config.clusterId, memberId: raft.id, revision: machine.revision, term: raft.term };
  }

  digest(): StateDigest {
    const { machine } = this.#node;
    return { ...machine.digestAtIndex(), revision: machine.revision };
  }

  /** Resolves when `target` leads or the transfer fails. With `NO_MEMBER`, any other member may lead. */
  async moveLeader(target: MemberId, context: RequestContext): Promise<boolean> {
    const hasStarted = await new Promise<boolean>((reply) => {
      this.#node.enqueue({ type: 'transfer', target, reply });
    });
    if (!hasStarted) return false;
    const { raft } = this.#node;
    const deadlineMs =
      this.clock.nowMs() + Math.min(this.requestTimeoutMs(context), 2 * this.options.electionTimeoutMs);
    while (this.clock.nowMs() < deadlineMs && !context.signal.aborted) {
      if (raft.leader !== NO_MEMBER && raft.leader !== raft.id) return target === NO_MEMBER || raft.leader === target;
      await new Promise<void>((resolve) => this.clock.after(5, resolve));
    }
    return false;
  }

  defragment(context: RequestContext): Promise<void> {
    return this.#config.maintenance.defragment(this.requestTimeoutMs(context));
  }

  async snapshot(context: RequestContext): Promise<MemberSnapshot> {
    // A member whose history has diverged is suspended too, but its state is valid and must be saved.
    if (this.#node.raft.needsSnapshot) throw new UnavailableError(this.suspendReason ?? 'noLeader');
    return this.#config.maintenance.snapshot(this.requestTimeoutMs(context));
  }

  /** `waitedMs` in `LargeWriteThrottle` counts against the caller's deadline but not the server's timeout. */
  requestTimeoutMs(context: RequestContext, waitedMs = 0): number {
    return Math.min((context.timeoutMs ?? Number.POSITIVE_INFINITY) - waitedMs, this.#config.requestTimeoutMs);
  }
}

/**
 * Generates positive int64s, as etcd's idutil does: 15 bits of the member's ID, then a 48-bit counter that begins after
 * `firstNumber`.
 */
function leaseIdGenerator(member: MemberId, firstNumber: bigint): () => LeaseId {
  // The higher prefixes belong to teams.
  const prefix = ((member & 0x7fffn) % BigInt(teamNumberMin)) << 48n;
  let counter = firstNumber;
  return () => {
    counter = (counter + 1n) & 0xffff_ffff_ffffn;
    return prefix | counter || 1n;
  };
}

/** The quota as etcd shows it: negative for none. */
export function reportedQuota(quotaBytes: number): number {
  return Number.isFinite(quotaBytes) ? quotaBytes : -1;
}
