/** The interface of the services to the node. Owns no rule. */
import { randomBytes } from 'node:crypto';
import type { Steps } from '../base/steps.ts';
import type { BarrierAnswer, ClientLeaseReply, Unavailable } from '../node/answer.ts';
import type { Problem } from '../node/health/health.ts';
import { LeaseQueryBatch } from '../node/lease-query.ts';
import type { Node } from '../node/node.ts';
import type { Notes } from '../node/notes.ts';
import { Unsent } from '../ops/unsent.ts';
import { readingSoonest } from '../primary/soonest.ts';
import { type HostClock, hostClock } from '../services/host-clock.ts';
import { LeaseCallers } from '../services/lease-callers.ts';
import { LostLeases } from '../services/lost-leases.ts';
import type {
  Member,
  MemberEntry,
  MemberHeader,
  MemberOptions,
  MemberSnapshot,
  MemberState,
  MemberStatus,
  Patience,
  StateDigest,
} from '../services/member.ts';
import type { RaisedAlarm } from '../state/alarm-record.ts';
import type { Command, LeaseId } from '../state/command.ts';
import type { Outcome } from '../state/outcome.ts';
import type { MemberId } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import { decodeMembership } from '../store/membership.ts';
import type { Hub } from '../watch/hub.ts';
import { UnavailableError } from '../wire/errors.ts';
import { promised, type Waiter } from '../wire/waiter.ts';
import { AfterTurn } from './after-turn.ts';
import { LargeWrites } from './large-writes.ts';
import { LeaseIds } from './lease-ids.ts';
import type { Upkeep } from './upkeep.ts';

export interface ServedMemberOptions extends Omit<MemberOptions, 'newLeaseId' | 'minTtlSeconds' | 'minTtlMs'> {
  readonly clusterId: bigint;
  /** Timeout of a request without a deadline (etcd: 5 s + 2 election timeouts). */
  readonly requestTimeoutMs: number;
  readonly diskDamage?: () => string | undefined;
  readonly upkeep: Pick<Upkeep, 'defragment' | 'snapshot'>;
  /** Both as in `Member`; by default there is nothing to tell. */
  readonly reportOf?: Member['reportOf'];
  readonly recentLines?: Member['recentLines'];
  /** Defaults to the host's clock. */
  readonly clock?: HostClock;
  /** First number of this start's lease ids, 48 bits; random by default. */
  readonly firstLeaseNumber?: bigint;
  /** Called for each request that ended without an outcome. */
  onUnavailable(): void;
}

export class ServedMember implements Member {
  readonly options: MemberOptions;
  readonly hub: Hub;
  readonly clock: HostClock;
  readonly reportOf: Member['reportOf'];
  readonly recentLines: Member['recentLines'];
  readonly notes: Notes;
  readonly leaseCallers = new LeaseCallers();
  readonly lostLeases: LostLeases;
  readonly startedMs: number;
  isPublished = false;
  isRemoved = false;
  readonly #node: Node;
  readonly #clusterId: bigint;
  readonly #requestTimeoutMs: number;
  readonly #diskDamage: ServedMemberOptions['diskDamage'];
  readonly #upkeep: ServedMemberOptions['upkeep'];
  readonly #largeWrites: LargeWrites;
  readonly #afterTurn = new AfterTurn();
  readonly #onUnavailable: () => void;
  readonly #withheldListeners: (() => void)[] = [];

  constructor(node: Node, options: ServedMemberOptions) {
    this.#node = node;
    this.#clusterId = options.clusterId;
    this.#requestTimeoutMs = options.requestTimeoutMs;
    this.#diskDamage = options.diskDamage;
    this.#upkeep = options.upkeep;
    this.#onUnavailable = () => options.onUnavailable();
    this.hub = node.hub;
    this.reportOf = options.reportOf ?? (() => Promise.resolve(undefined));
    this.recentLines = options.recentLines ?? (() => []);
    node.agreement.onWithheld = () => {
      for (const listener of this.#withheldListeners) listener();
    };
    this.clock = options.clock ?? hostClock;
    this.startedMs = this.clock.nowMs();
    this.#largeWrites = new LargeWrites(node, this.clock);
    this.notes = node.notes;
    const unsent = new Unsent();
    this.lostLeases = new LostLeases(node.notes, this.leaseCallers, this.clock, (ports) => unsent.arrives(ports));
    const firstNumber = options.firstLeaseNumber ?? BigInt(`0x${randomBytes(6).toString('hex')}`);
    const leaseIds = new LeaseIds(node.options.member, firstNumber);
    this.options = {
      name: options.name,
      maxTxnOps: options.maxTxnOps,
      maxRequestBytes: options.maxRequestBytes,
      electionTimeoutMs: options.electionTimeoutMs,
      minTtlSeconds: Math.ceil((1.5 * options.electionTimeoutMs) / 1_000),
      minTtlMs: Math.max(100, node.options.tickMs * node.options.ticksPerRaftTick),
      newLeaseId: () => leaseIds.next(),
    };
  }

  get isLearner(): boolean {
    const { raft, machine } = this.#node;
    const { learners } = raft.configuration;
    if (learners.length === 0 || !learners.includes(raft.id)) return false;
    const membership = raft.describe().membership ?? decodeMembership(machine.configuration);
    return membership?.change?.rising.includes(raft.id) !== true;
  }

  get leadingTerm(): number | undefined {
    const { role, term } = this.#node.raft;
    return role === 'leader' ? term : undefined;
  }

  get withheld(): Member['withheld'] {
    return this.#node.agreement.withheld;
  }

  get isCutOff(): boolean {
    return this.#node.health.isCutOff;
  }

  problems(): readonly Problem[] {
    return this.#node.health.problems();
  }

  onWithheld(listener: () => void): void {
    this.#withheldListeners.push(listener);
  }

  get state(): MemberState {
    return this.#node.machine;
  }

  async whole(): Promise<void> {
    while (!this.#node.machine.isWhole) await new Promise<void>((resolve) => this.clock.after(1, resolve));
  }

  /** The configuration lists the members; their publications add names and client URLs. */
  members(): readonly MemberEntry[] {
    const { machine } = this.#node;
    const published = new Map(machine.published.list().map((record) => [record.id, record]));
    const membership = decodeMembership(machine.configuration);
    return (membership?.members ?? []).map(({ id, peerUrls }) => ({
      id,
      name: published.get(id)?.name ?? '',
      peerUrls,
      clientUrls: published.get(id)?.clientUrls ?? [],
      isLearner: membership?.configuration.learners.includes(id) ?? false,
    }));
  }

  propose(command: Command, patience: Patience): Promise<Outcome> {
    return promised((waiter) => this.proposeFor(waiter, command, patience));
  }

  proposeFor(waiter: Waiter<Outcome>, command: Command, patience: Patience): void {
    const waiting = this.#largeWrites.wait(command, this.#timeoutMs(patience), patience);
    if (waiting === undefined) this.#propose(waiter, command, patience, 0);
    else
      void waiting.then((waited) => {
        if (typeof waited === 'string') waiter.failed(this.#failure(waited));
        else this.#propose(waiter, command, patience, waited);
      });
  }

  #propose(waiter: Waiter<Outcome>, command: Command, patience: Patience, waitedMs: number): void {
    this.#node.enqueue({
      type: 'propose',
      command,
      caller: patience.caller,
      timeoutMs: this.#timeoutMs(patience, waitedMs),
      reply: (answer) => {
        if (answer.type === 'outcome') this.#afterTurn.tell(waiter, answer.outcome);
        else this.#afterTurn.fail(waiter, this.#failure(answer.why));
      },
    });
  }

  #failure(why: Unavailable): UnavailableError {
    this.#onUnavailable();
    return new UnavailableError(why);
  }

  barrier(patience: Patience): Promise<void> {
    return promised((waiter) => this.barrierFor(waiter, patience));
  }

  barrierFor(waiter: Waiter<void>, patience: Patience): void {
    const reply = (answer: BarrierAnswer): void => {
      if (answer.type === 'reached') this.#afterTurn.tell(waiter, undefined);
      else this.#afterTurn.fail(waiter, new UnavailableError(answer.why));
    };
    this.#node.enqueue({ type: 'barrier', timeoutMs: this.#timeoutMs(patience), reply });
  }

  get frozenLeftMs(): number {
    return this.#node.status().frozenLeftMs;
  }

  /** Waits as long as the caller does while the sweep makes progress. */
  async swept(revision: number, patience: Patience): Promise<void> {
    const endMs = this.clock.nowMs() + (patience.timeoutMs ?? Number.POSITIVE_INFINITY);
    for (;;) {
      const before = this.#node.machine.compaction.position;
      const timeoutMs = Math.min(this.#requestTimeoutMs, endMs - this.clock.nowMs());
      const answer = await new Promise<BarrierAnswer>((reply) => {
        this.#node.enqueue({ type: 'swept', revision, timeoutMs, reply });
      });
      if (answer.type === 'reached') return;
      const stands = this.#node.machine.compaction.position === before || this.clock.nowMs() >= endMs;
      if (answer.why !== 'timedOut' || stands || patience.signal.aborted) throw new UnavailableError(answer.why);
    }
  }

  leaseQueries(patience: Patience): LeaseQueryBatch {
    const leaseQueries = new LeaseQueryBatch(this.#timeoutMs(patience));
    this.#node.enqueue(leaseQueries);
    return leaseQueries;
  }

  timeToLive(id: LeaseId, patience: Patience): Promise<ClientLeaseReply> {
    return promised((waiter) => this.timeToLiveFor(waiter, id, patience));
  }

  timeToLiveFor(waiter: Waiter<ClientLeaseReply>, id: LeaseId, patience: Patience): void {
    const reply = (answer: ClientLeaseReply): void => this.#afterTurn.tell(waiter, answer);
    this.#node.enqueue({ type: 'question', kind: 'timeToLive', id, timeoutMs: this.#timeoutMs(patience), reply });
  }

  readingSoonest(countMax: number): Steps<readonly LeaseId[]> {
    return readingSoonest(this.#node.machine.lessor, this.#node, countMax);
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
      quotaBytes: shownQuota(this.#node.options.quotaBytes),
      alarms: this.#alarms(),
      diskDamage: this.#diskDamage?.(),
    };
  }

  /** A corrupt member cannot apply its own alarm, so it is added here. */
  #alarms(): readonly RaisedAlarm[] {
    const { machine, options } = this.#node;
    const raised = machine.alarms.list();
    const { member } = options;
    if (this.withheld !== 'corrupt' || machine.alarms.hasOf(member, 'corrupt')) return raised;
    return [...raised, { member, kind: 'corrupt' }];
  }

  header(): MemberHeader {
    const { raft, machine } = this.#node;
    return { clusterId: this.#clusterId, memberId: raft.id, revision: machine.revision, term: raft.term };
  }

  digest(): StateDigest {
    const { machine } = this.#node;
    return { ...machine.digestAtIndex(), revision: machine.revision };
  }

  /** Starts a hand-over and waits until `target` leads or the attempt fails. */
  async moveLeader(target: MemberId, patience: Patience): Promise<boolean> {
    const begun = await new Promise<boolean>((reply) => {
      this.#node.enqueue({ type: 'transfer', target, reply });
    });
    if (!begun) return false;
    const { raft } = this.#node;
    const endMs = this.clock.nowMs() + Math.min(this.#timeoutMs(patience), 2 * this.options.electionTimeoutMs);
    while (this.clock.nowMs() < endMs && !patience.signal.aborted) {
      if (raft.leader !== NO_MEMBER && raft.leader !== raft.id) return target === NO_MEMBER || raft.leader === target;
      await new Promise<void>((resolve) => this.clock.after(5, resolve));
    }
    return false;
  }

  defragment(patience: Patience): Promise<void> {
    return this.#upkeep.defragment(this.#timeoutMs(patience));
  }

  async snapshot(patience: Patience): Promise<MemberSnapshot> {
    if (this.withheld !== undefined) throw new UnavailableError(this.withheld);
    return this.#upkeep.snapshot(this.#timeoutMs(patience));
  }

  /** `waitedMs` counts against the caller's deadline only. */
  #timeoutMs(patience: Patience, waitedMs = 0): number {
    return Math.min((patience.timeoutMs ?? Number.POSITIVE_INFINITY) - waitedMs, this.#requestTimeoutMs);
  }
}

/** The quota as etcd shows it: negative for none. */
export function shownQuota(quotaBytes: number): number {
  return Number.isFinite(quotaBytes) ? quotaBytes : -1;
}
