/**
 * Implements `Member`, the interface through which the API services reach the `Node`. api/member.ts documents each
 * method. There are two kinds:
 *
 * - A request is queued as an input of the node, with a `reply` callback that the node calls in a later turn. This
 *   class turns that callback into a promise, and a missing result into an `UnavailableError`.
 * - A getter reads the node's current state at once. That state may be behind the leader's.
 */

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
import { TcpAcks } from './process/tcp-acks.ts';

export interface LocalMemberOptions extends Omit<MemberOptions, 'newLeaseId' | 'minTtlSeconds' | 'minTtlMs'> {
  readonly clusterId: bigint;
  /** Timeout of a request without a deadline (etcd: 5 s + 2 election timeouts). */
  readonly requestTimeoutMs: number;
  /** Describes damage in the data directory that is not repaired yet. */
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
  // The server sets these three as the member starts and stops.
  isReady = false;
  isRemoved = false;
  isStopping = false;
  readonly #node: Node;
  readonly #config: LocalMemberOptions;
  readonly #largeWrites: LargeWriteThrottle;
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
    const tcpAcks = new TcpAcks();
    const isRemovedUser = (user: string): boolean =>
      user !== '' && this.state.users.enabled && this.state.users.user(user) === undefined;
    this.lostLeases = new LostLeases(
      node.leaseHistory,
      this.leaseCallers,
      this.clock,
      (ports) => tcpAcks.isAcknowledged(ports),
      isRemovedUser,
    );
    const firstNumber = options.firstLeaseNumber ?? BigInt(`0x${randomBytes(6).toString('hex')}`);
    this.options = {
      name: options.name,
      hasClusterFile: options.hasClusterFile,
      withdrawnUsers: options.withdrawnUsers,
      maxTxnOps: options.maxTxnOps,
      maxRequestBytes: options.maxRequestBytes,
      electionTimeoutMs: options.electionTimeoutMs,
      minTtlSeconds: Math.ceil((1.5 * options.electionTimeoutMs) / 1_000),
      minTtlMs: Math.max(100, node.options.tickMs * node.options.ticksPerRaftTick),
      newLeaseId: leaseIdGenerator(node.options.member, firstNumber),
    };
  }

  // ── requests to the node ──

  async propose(command: Command, context: RequestContext): Promise<Outcome> {
    // A large write first waits while the disk is far behind. Any other write is queued synchronously.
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

  /** `waitedMs` is what a large write has already waited. It shortens the caller's timeout, but not the server's. */
  requestTimeoutMs(context: RequestContext, waitedMs = 0): number {
    return Math.min((context.timeoutMs ?? Number.POSITIVE_INFINITY) - waitedMs, this.#config.requestTimeoutMs);
  }

  async barrier(context: RequestContext): Promise<void> {
    const response = await new Promise<BarrierResponse>((reply) => {
      this.#node.enqueue({ type: 'barrier', timeoutMs: this.requestTimeoutMs(context), reply });
    });
    if (response.type !== 'reached') throw new UnavailableError(response.reason);
  }

  /**
   * A client may write through another member, and then make a serializable read here before this member has applied
   * the write. The entry has usually arrived already, so a wait of a few milliseconds lets the read see it.
   */
  localBarrier(): Promise<void> | undefined {
    if (!this.#node.mayApplySoon) return undefined;
    return new Promise((resolve) => {
      // The node checks timeouts only at a heartbeat, and not during a long command. So this wait has its own timer.
      const timer = this.clock.after(localBarrierMsMax, resolve);
      const reply = (): void => {
        timer.cancel();
        resolve();
      };
      this.#node.enqueue({ type: 'localBarrier', timeoutMs: localBarrierMsMax, reply });
    });
  }

  /**
   * Removing a long history can outlast the server's request timeout. So after a timeout this waits again, as long as
   * the sweep has advanced and the caller's deadline has not passed.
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
      const hasAdvanced = this.#node.machine.compaction.position !== positionBefore;
      const waitsAgain = hasAdvanced && this.clock.nowMs() < deadlineMs && response.reason === 'timedOut';
      if (!waitsAgain || context.signal.aborted) throw new UnavailableError(response.reason);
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

  /**
   * With `NO_MEMBER` as the target, any other member may take over. The node only reports that the transfer has begun,
   * so this polls for the new leader.
   */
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

  // ── the applied state ──

  get state(): MemberState {
    return this.#node.machine;
  }

  async whenFullyApplied(): Promise<void> {
    while (!this.#node.machine.isBetweenEntries) await new Promise<void>((resolve) => this.clock.after(1, resolve));
  }

  header(): MemberHeader {
    const { raft, machine } = this.#node;
    return { clusterId: this.#config.clusterId, memberId: raft.id, revision: machine.revision, term: raft.term };
  }

  digest(): StateDigest {
    const { machine } = this.#node;
    return { ...machine.digestAtIndex(), revision: machine.revision };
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

  get recoveryWait(): WaitLeft {
    return this.#node.recovery.waitLeft(this.#node.machine);
  }

  get frozenLeftMs(): number {
    return this.#node.status().frozenLeftMs;
  }

  findNextToExpire(countMax: number): Steps<readonly LeaseId[]> {
    return findNextToExpire(this.#node.machine.lessor, this.#node, countMax);
  }

  get teamSizes(): readonly TeamSize[] {
    return this.#node.space.teamSizes;
  }

  // ── this member's role and health ──

  get leader(): MemberId {
    return this.#node.raft.leader;
  }

  get leadingTerm(): number | undefined {
    const { role, term } = this.#node.raft;
    return role === 'leader' ? term : undefined;
  }

  /**
   * Learners refuse most RPCs. A member that was added as a voter is a learner in Raft too, until it has caught up and
   * the leader promotes it (`autoPromote`). It serves clients meanwhile, so it does not count as a learner here.
   */
  get isLearner(): boolean {
    const { raft, machine } = this.#node;
    const { learners } = raft.configuration;
    if (learners.length === 0 || !learners.includes(raft.id)) return false;
    const membership = raft.status().membership ?? decodeMembership(machine.configuration);
    return membership?.change?.autoPromote.includes(raft.id) !== true;
  }

  get suspendReason(): Member['suspendReason'] {
    return this.#node.corruptionChecker.suspendReason;
  }

  onSuspended(listener: () => void): void {
    this.#suspendListeners.push(listener);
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
   * Lists the alarms in the state, and two kinds that it lacks. A full quota or a shortage of space is reported as an
   * alarm without being stored. A corrupt member has stopped applying entries, including the one that raises its alarm.
   */
  #alarms(): readonly RaisedAlarm[] {
    const { machine, options, space } = this.#node;
    const { alarms } = machine;
    if (space.alarmCause === undefined && this.suspendReason !== 'corrupt') return alarms.list();
    const added = space.alarmMembers.map((member): RaisedAlarm => ({ member, kind: 'noSpace' }));
    if (this.suspendReason === 'corrupt') added.push({ member: options.member, kind: 'corrupt' });
    return [...alarms.list(), ...added.filter(({ member, kind }) => !alarms.hasForMember(member, kind))];
  }

  // ── maintenance of the disk ──

  defragment(context: RequestContext): Promise<void> {
    return this.#config.maintenance.defragment(this.requestTimeoutMs(context));
  }

  async snapshot(context: RequestContext): Promise<MemberSnapshot> {
    // Only a lost or invalid state is refused, and not every suspended member. One whose history has diverged from the
    // cluster's is suspended too, but its state is valid, and the operator must be able to save it.
    if (this.#node.raft.needsSnapshot) throw new UnavailableError(this.suspendReason ?? 'noLeader');
    return this.#config.maintenance.snapshot(this.requestTimeoutMs(context));
  }
}

/**
 * Generates positive int64s, as etcd's idutil does: 15 bits of the member's ID, then a 48-bit counter that begins after
 * `firstNumber`. The ID 0 would mean "no lease", and becomes 1.
 */
function leaseIdGenerator(member: MemberId, firstNumber: bigint): () => LeaseId {
  // A prefix of `teamNumberMin` or more would mark the lease as a team's (src/proto/team.ts).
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
