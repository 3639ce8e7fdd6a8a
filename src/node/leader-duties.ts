/**
 * The leader's duties in the node: when this member is on duty, which queries it received, and which commands it decides. Promotes only
 * after the first entry of its own term is applied, demotes as soon as role or term changes. `primary/` has the rules of time; no deadline
 * is computed here. Keeps L3, L13.
 */
import { append } from '../base/append.ts';
import { NO_SLOT } from '../base/id-table.ts';
import type { LessorClock } from '../primary/clock.ts';
import { dutyLimits } from '../primary/limits.ts';
import { Primary } from '../primary/primary.ts';
import type { Raft } from '../raft/raft.ts';
import type { Command, LeaseId } from '../state/command.ts';
import { isFrozen } from '../state/freeze.ts';
import type { LeaseEnd } from '../state/lease.ts';
import type { LeaseObserver, Machine } from '../state/machine.ts';
import type { Entry, Index, MemberId, Term } from '../store/entry.ts';
import { FreezeRecords } from './freeze.ts';
import { packLeft, readLeft } from './hand-over.ts';
import { Notes } from './notes.ts';
import type { NodeOptions } from './options.ts';
import type { ForwardQueries, ForwardReplies, HandOver, PeerQuery, PeerReply } from './peer-message.ts';
import type { Ports } from './ports.ts';
import { type QueryKey, ReceivedQuery } from './received-query.ts';
import { Rise } from './rise.ts';
import { SweepProposals } from './sweep-proposals.ts';

type LeaseClock = Omit<LessorClock, 'advance'>;

/** Minimum interval between repeats of all records, however often members return. */
const againEveryMs = 1_000;
/** With more leases a hand-over costs more time than it saves: unrenewed ones then start their TTL again. */
const handedOverLeasesMax = 100_000;

export class LeaderDuties {
  readonly primary: Primary<QueryKey>;
  readonly #raft: Raft;
  readonly #member: MemberId;
  readonly #tickMs: number;
  readonly #machine: Machine;
  readonly #sweepProposals: SweepProposals;
  readonly #rise: Rise;
  readonly #freezeRecords: FreezeRecords;
  /** Queries to us as leader without a round: received before promotion, or since the last turn. */
  #inbox: ReceivedQuery[] = [];
  readonly #clock: LeaseClock;
  readonly #notes: Notes;
  /** Last log index when we handed over to a successor: no renewal is answered until a later entry is committed. */
  #toldAt: Index | undefined;
  /** Value of `raft.returned` at the last repeat of records for returned followers, and the earliest time of the next repeat. */
  #returned = 0;
  #againMs = 0;
  /** The newest stamp before the entry that is being applied: a txn may bring the id of an older lease, which it does not make (L4). */
  #stampBefore = 0;
  /** An entry applied since the last `decide` allows further decisions. */
  #mayDecide = false;
  #slicesLeft = false;
  readonly observer: LeaseObserver = {
    granted: (slot) => this.primary.granted(slot, this.#clock.leaseMs),
    ended: (slot, end) => this.#ended(slot, end),
    checkpointed: (slot) => this.primary.checkpointed(slot, this.#clock.leaseMs),
    cleared: (slot) => this.primary.cleared(slot),
  };
  /** Used off duty: notes only ends, and the time of records. */
  readonly #noter: LeaseObserver = { ...this.observer, granted: ignore, cleared: ignore };

  constructor(
    options: NodeOptions,
    raft: Raft,
    machine: Machine,
    electionTimeoutMs: number,
    clock: LeaseClock,
    notes = new Notes(),
  ) {
    this.#clock = clock;
    this.#notes = notes;
    notes.stateBegan(raft.lastIndex);
    this.#member = options.member;
    this.#tickMs = options.tickMs;
    this.#raft = raft;
    this.#machine = machine;
    this.#sweepProposals = new SweepProposals(machine);
    this.#rise = new Rise(options, machine);
    this.#freezeRecords = new FreezeRecords(machine, clock);
    const { observeLag, observeMargin } = options;
    this.primary = new Primary<QueryKey>(
      {
        graceMs: electionTimeoutMs / 2,
        ...(observeLag === undefined ? {} : { observeLag }),
        ...(observeMargin === undefined ? {} : { observeMargin }),
      },
      machine.lessor,
      clock.leaseMs,
    );
  }

  /** The observer of an entry's effects on leases. */
  get applyObserver(): LeaseObserver {
    return this.primary.term === undefined ? this.#noter : this.observer;
  }

  /** The term this member leads, or undefined. */
  get leading(): Term | undefined {
    return this.#raft.role === 'leader' ? this.#raft.term : undefined;
  }

  /**
   * Whether our applied state is the newest that any member can know: on duty, with every committed entry applied. Only then may a raised
   * alarm refuse a command before it is proposed; elsewhere it may have been disarmed since.
   */
  get isCurrent(): boolean {
    const onDuty = this.primary.term !== undefined && this.primary.term === this.leading;
    return onDuty && this.#machine.appliedIndex === this.#raft.commit;
  }

  /** Work is left over from this turn: the next one should follow at once. */
  get pressed(): boolean {
    return this.#slicesLeft || this.primary.pressed || (this.primary.hasAnswers && !this.#isPaused());
  }

  #isPaused(): boolean {
    return this.#toldAt !== undefined && this.#raft.commit <= this.#toldAt;
  }

  /** Ends a turn: the next one comes with the tick, or earlier if a lease or a sweep falls due. */
  sleep(ports: Pick<Ports, 'wakeIn'>): void {
    const { dueMs: nowMs } = this.#clock;
    const dueMs = this.#isFrozen() ? undefined : this.primary.nextDueMs(nowMs + this.#tickMs);
    if (dueMs !== undefined) ports.wakeIn(Math.max(0, dueMs - nowMs));
    const sweepMs = this.#sweepProposals.dueInMs(this.#clock.nowMs);
    if (sweepMs !== undefined) ports.wakeIn(sweepMs);
  }

  /** Call whenever time or role may have changed, before any use of the primary. Returns queries to answer "unavailable". */
  follow(): readonly QueryKey[] {
    this.#notes.look(this.#raft.leader, this.#clock);
    if (this.primary.term === undefined || this.primary.term === this.leading) {
      return this.leading === undefined ? this.#inbox.splice(0).map((asked) => asked.key) : [];
    }
    const waiting = this.primary.demote().map((asked) => asked.key);
    this.#slicesLeft = false;
    this.#toldAt = undefined;
    if (this.leading !== undefined) return waiting;
    return [...waiting, ...this.#inbox.splice(0).map((asked) => asked.key)];
  }

  /** An entry was applied after one of `termBefore`. The first one of the term we lead puts us on duty (L3). */
  entryApplied(entry: Entry, termBefore: Term): void {
    this.#stampBefore = this.#machine.lessor.stampsGiven;
    if (this.leading === undefined || entry.term !== this.leading || this.primary.term === this.leading) return;
    const { leaseMs, dueMs } = this.#clock;
    this.primary.promote(entry.term, { index: entry.index - 1, term: termBefore }, leaseMs, dueMs);
    this.#slicesLeft = true;
    // Followers may have returned before we led.
    this.#returned = -1;
    this.#againMs = dueMs;
  }

  /** Before `to` is told to lead, sends it the remaining time of every lease, once for each last log index. */
  handOver(to: MemberId, ports: Pick<Ports, 'peers'>): void {
    const { term, lastIndex: index } = this.#raft;
    const entryTerm = this.#raft.termAt(index);
    // After a hand-over that was given up in this turn, no entry would follow that lets us answer renewals again.
    if (this.primary.term !== term || this.#raft.transferTarget !== to) return;
    const { lessor } = this.#machine;
    if (lessor.count > handedOverLeasesMax) return;
    if (this.#slicesLeft || this.#toldAt === index || entryTerm === undefined) return;
    this.#toldAt = index;
    for (const leases of packLeft(lessor, this.primary.handOver(this.#clock.leaseMs)))
      ports.peers.send(to, { type: 'handOver', from: this.#member, to, term, index, entryTerm, leases });
  }

  /** Stores the remaining times from a leader that hands over, in case we are the next one. They may arrive after we are elected. */
  hear({ index, entryTerm, leases }: HandOver): void {
    if (this.primary.term !== undefined) return;
    const { lessor } = this.#machine;
    this.primary.timeLeft.told({ index, term: entryTerm }, readLeft(lessor, leases), this.#clock.leaseMs);
  }

  /** Sets the deadlines of the next slice of leases, if any is left. */
  promoteSlice(): void {
    if (this.#slicesLeft) this.#slicesLeft = !this.primary.promotionSlice(this.#clock.leaseMs);
  }

  /** Receives a query for the primary, from our own clients or a follower's. */
  ask(member: MemberId, boot: number, question: PeerQuery): void {
    append(this.#inbox, new ReceivedQuery(member, boot, question, this.#clock.leaseMs));
  }

  /** Receives a follower's batch; one for another term than we lead is answered `unavailable`. */
  take(message: ForwardQueries): ForwardReplies | undefined {
    if (this.leading === message.term) {
      for (const question of message.questions) this.ask(message.from, message.boot, question);
      return undefined;
    }
    const answers = message.questions.map(({ seq }): PeerReply => ({ seq, type: 'unavailable' }));
    return {
      type: 'forwardReplies',
      from: this.#member,
      to: message.from,
      term: message.term,
      boot: message.boot,
      answers,
    };
  }

  /** A turn should follow at once, for decisions or a round. */
  get wantsTurn(): boolean {
    return this.#mayDecide || this.wantsTicket;
  }

  /** On duty with queries that no round covers yet: a ticket is needed. */
  get wantsTicket(): boolean {
    return this.#inbox.length > 0 && this.primary.term !== undefined && this.primary.term === this.leading;
  }

  ticket(ticket: number): void {
    for (const asked of this.#inbox) {
      asked.ticket = ticket;
      this.primary.ask(asked);
    }
    this.#inbox = [];
  }

  #isFrozen(): boolean {
    return isFrozen(this.#machine.numbers);
  }

  /** The leader's decisions; each counts as in flight from here on. While a CORRUPT alarm is raised, or a freeze is on, nothing expires. */
  decide(peers: Ports['peers']): Command[] {
    const { term } = this.primary;
    this.#mayDecide = false;
    if (term === undefined || term !== this.leading) return [];
    const mayExpire = !this.#machine.alarms.has('corrupt') && !this.#isFrozen();
    const limits = mayExpire ? dutyLimits : { ...dutyLimits, expireCommandsInFlightMax: 0 };
    const { dueMs, nowMs } = this.#clock;
    if (this.#raft.returned !== this.#returned && dueMs >= this.#againMs) {
      this.primary.recordAgain(dueMs);
      this.#returned = this.#raft.returned;
      this.#againMs = dueMs + againEveryMs;
    }
    const first =
      this.#freezeRecords.decide() ?? this.#rise.decide(peers, nowMs) ?? this.#sweepProposals.decide(term, nowMs);
    const decided = this.primary.decide(dueMs, limits);
    return first === undefined ? decided : [first, ...decided];
  }

  /** A decided command could not be proposed. */
  undecided(command: Command): void {
    if (command.type === 'sweep') this.#sweepProposals.undecided();
    else if (command.type !== 'raise' && command.type !== 'frozen') this.primary.undecided(command);
  }

  /** A command was added to the last entry of our log. */
  proposed(command: Command): void {
    this.primary.proposed(command, this.#raft.lastIndex, this.leading);
  }

  /** A command was applied, with or without effect. `late`: with effect, in an entry that took several turns. */
  commandApplied(command: Command, late = false): void {
    // Its client hears of a lease only now, and has the whole TTL from here on.
    for (const id of late ? grantedBy(command) : []) {
      const slot = this.#machine.lessor.slotOf(id);
      if (slot !== NO_SLOT && this.#machine.lessor.stampAt(slot) > this.#stampBefore) this.applyObserver.granted(slot);
    }
    if (command.type === 'sweep') this.#sweepProposals.applied(command);
    if (this.primary.term === undefined) return;
    if (command.type === 'revoke') this.primary.revokeSettled(command.id);
    else if (command.type === 'expire' || command.type === 'checkpoint' || command.type === 'clear') {
      this.primary.settled(command);
      this.#mayDecide = true;
    } else if (command.type === 'compact' || command.type === 'sweep') this.#mayDecide = true;
  }

  #ended(slot: number, end: LeaseEnd): void {
    const { lessor, appliedIndex } = this.#machine;
    const deadlineMs = end.cause === 'expired' ? this.primary.deadlineMsOf(slot) : 0;
    const lateMs = deadlineMs > 0 ? Math.max(1, this.#clock.leaseMs - deadlineMs) : 0;
    this.#notes.ended(lessor.idAt(slot), lessor.grantedMsAt(slot), end, appliedIndex + 1, lateMs);
    this.primary.ended(slot);
  }

  applied(index: Index): void {
    if (this.primary.term !== undefined) this.primary.applied(index, this.#clock.leaseMs);
  }

  /** All replies possible now, in order. */
  takeAnswers(): ReturnType<Primary<QueryKey>['takeAnswers']> {
    if (this.primary.term === undefined || this.primary.term !== this.leading) return [];
    if (this.#isPaused()) return [];
    this.primary.committed(this.#raft.commit);
    return this.primary.takeAnswers(this.#clock.leaseMs);
  }
}

/** The leases that a command may have made. */
function grantedBy(command: Command): readonly LeaseId[] {
  if (command.type === 'grant') return [command.id];
  return command.type === 'txn' ? (command.leases ?? []).map(({ id }) => id) : [];
}

function ignore(): void {}
