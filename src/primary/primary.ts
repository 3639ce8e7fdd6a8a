/**
 * The leader's duties towards leases: answer renewals, end unrenewed leases, and record the remaining time of others. Pure, given the
 * lessor time; the node supplies role, term, rounds and applied entries, and proposes the decisions made here. Owns the ack rule, in
 * `#look`: the step that finds all its conditions true sets the deadline. All state here is volatile: demotion discards it.
 * Keeps L1 (with `deadlines.ts`), L2, L3, L11, L13 (decides only while on duty, in its own term), L14 (a waiting question delays no
 * other), L19. Only reads replicated state.
 */
import { assert } from '../base/assert.ts';
import type { Command, LeaseId } from '../state/command.ts';
import type { Index, Term } from '../store/entry.ts';
import { timeToLiveMs } from './deadlines.ts';
import { Revokes } from './decisions.ts';
import type { LeaseTable } from './lease-table.ts';
import { type DutyLimits, dutyLimits } from './limits.ts';
import type { PrimaryOptions } from './options.ts';
import { PendingWrites } from './pending-writes.ts';
import { isCaughtUp, type LeaseQuery, QueryQueue } from './query-queue.ts';
import { type PrimaryCommand, Reign } from './reign.ts';
import type { PrimaryStats } from './stats.ts';
import { type LeaseLeft, type LogEnd, TimeLeft } from './time-left.ts';

/**
 * Reply to a query. For a renewal, `remainingMs` is the granted TTL; otherwise it is negative for a lease that is due but not yet ended.
 */
export type LeaseReply =
  | { readonly type: 'alive'; readonly grantedMs: number; readonly remainingMs: number }
  | { readonly type: 'gone' };

/** A reply and its recipient. */
export interface AddressedReply<Key> {
  readonly key: Key;
  readonly answer: LeaseReply;
}

/** Keys of a lease among which the primary looks for one that no pending entry writes. */
const keysExaminedMax = 8;

/** One per node. `Key` identifies the caller and is opaque here. */
export class Primary<Key> {
  readonly #options: PrimaryOptions;
  readonly #table: LeaseTable;
  readonly #queries = new QueryQueue<Key>();
  readonly #revokes = new Revokes();
  #writes = new PendingWrites();
  readonly timeLeft: TimeLeft;
  #reign: Reign | undefined;
  #applied: Index = 0;
  #nowMs = 0;
  #dueMs = 0;
  /** The reply to the last renewal, shared by renewals of the same TTL. */
  #renewedAnswer: LeaseReply & { readonly type: 'alive' } = { type: 'alive', grantedMs: 0, remainingMs: 0 };
  /** Deadlines of leases that expired since the last `applied`. */
  #lapsedMs: number[] = [];

  constructor(options: PrimaryOptions, table: LeaseTable, nowMs = 0) {
    this.#options = options;
    this.#table = table;
    this.timeLeft = new TimeLeft(table, nowMs);
  }

  /** The term of this member's duty; undefined if it is not promoted. */
  get term(): Term | undefined {
    return this.#reign?.term;
  }

  /**
   * Begins the duty. Call it in the step that applies the first entry of the own term (not at the election), with the current time; then
   * call `promotionSlice` each turn until it returns true. `before`: the entry before that one. `dueMs`: as for `decide`.
   */
  promote(term: Term, before: LogEnd, nowMs: number, dueMs = nowMs): void {
    assert(this.#reign === undefined, 'L3: promoted twice without a demotion');
    this.timeLeft.led(before);
    this.#reign = new Reign(term, this.#table, this.timeLeft, this.#options.graceMs, nowMs, dueMs);
    this.#revokes.begin(term);
    this.#nowMs = nowMs;
  }

  /** Sets the deadlines of the next slice of leases. Returns true once all have one; only then may leases expire. */
  promotionSlice(nowMs: number): boolean {
    return this.#onDuty().slice(nowMs);
  }

  /**
   * Leadership is lost, before or after promotion: discards deadlines, decisions and questions. Returns the callers to answer
   * "unavailable". Safe to call at any time.
   */
  demote(): { readonly key: Key }[] {
    const askers: { readonly key: Key }[] = [];
    this.#queries.forEach(({ key }) => void askers.push({ key }));
    this.#queries.clear();
    this.#revokes.clear();
    this.#writes = new PendingWrites();
    this.#lapsedMs = [];
    this.#reign = undefined;
    return askers;
  }

  // ── applied changes (lease observer) ─────────────────────────────────────────────────────────────────────────────────

  /** A lease was granted in this slot. */
  granted(slot: number, nowMs: number): void {
    this.#reign?.renew(slot, nowMs);
  }

  /** The lease in this slot ended; the slot may be reused. */
  ended(slot: number): void {
    if (this.#reign === undefined) return;
    const deadlineMs = this.#reign.ended(slot);
    if (deadlineMs !== undefined) this.#lapsedMs.push(deadlineMs);
    this.#queries.release(slot);
  }

  /** When the lease ends; 0 if this member does not know. */
  deadlineMsOf(slot: number): number {
    return this.#reign?.expiry.deadlineMsOf(slot) ?? 0;
  }

  /** The lease's remaining time was recorded. Call it on every member, on duty or not. */
  checkpointed(slot: number, nowMs: number): void {
    this.timeLeft.noted(slot, nowMs);
    const remainingMs = this.#table.remainingMsAt(slot);
    assert(remainingMs > 0 && remainingMs <= this.#table.grantedMsAt(slot), 'L6: 0 < remaining <= granted');
  }

  /** The recorded time was removed. The deadline stays: a clear renews nothing. */
  cleared(slot: number): void {
    assert(this.#table.remainingMsAt(slot) === 0, 'L6: a cleared lease has nothing recorded');
  }

  /**
   * An `expire`, `checkpoint` or `clear` was applied, with or without effect; call it after the observer. Ignores commands of other terms.
   */
  settled(command: PrimaryCommand): void {
    const reign = this.#reign;
    if (reign === undefined || command.term !== reign.term) return;
    reign.settled(command, this.#free);
  }

  /** This leader appended a command in the entry at `index`, perhaps before its promotion. */
  proposed(command: Command, index: Index, term: Term | undefined): void {
    if (command.type === 'revoke') this.revokeProposed(command.id, term);
    else if (command.type === 'clear') this.#reign?.clears.proposed(command, index);
    else this.#writes.proposed(command, index);
  }

  /** All entries up to `index` are committed. */
  committed(index: Index): void {
    this.#reign?.clears.committed(index, this.#free);
  }

  /** This leader proposed a client's revoke in `term`. Before promotion, call it with the term. */
  revokeProposed(id: LeaseId, term: Term | undefined = this.term): void {
    if (term !== undefined) this.#revokes.proposed(id, term, this.#queries.lastTicket);
  }

  /** A client's revoke was applied, while on duty. */
  revokeSettled(id: LeaseId): void {
    if (this.#reign === undefined) return;
    this.#revokes.settled(id);
    const slot = this.#table.slotOf(id);
    if (slot >= 0) this.#queries.release(slot);
  }

  /** The end of a turn's applies: the table reflects everything up to `index`, and perhaps part of the next entry. */
  applied(index: Index, nowMs: number): void {
    this.#applied = index;
    this.#writes.applied(index);
    this.#nowMs = nowMs;
    for (const deadlineMs of this.#lapsedMs) this.#options.observeLag?.(Math.max(0, nowMs - deadlineMs));
    if (this.#lapsedMs.length > 0) this.#lapsedMs = [];
  }

  /**
   * The remaining time of every lease, for the next leader. After sending it, a member answers no renewal until it commits a further entry.
   */
  handOver(nowMs: number): Iterable<LeaseLeft> {
    return this.#reign?.left(nowMs) ?? [];
  }

  /** A member came back without notes on recorded times: records them again. */
  recordAgain(dueMs: number): void {
    this.#reign?.checkpoints.again(dueMs);
  }

  // ── questions ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Queues a question. A renewal raises the deadline at once, so that the lease does not expire while it waits. */
  ask(question: LeaseQuery<Key>): void {
    this.#queries.ask(question);
    const reign = this.#reign;
    if (reign === undefined || question.kind !== 'keepAlive') return;
    const slot = this.#table.slotOf(question.id);
    if (slot < 0) return;
    const deadlineMs = reign.expiry.deadlineMsOf(slot);
    if (Number.isFinite(deadlineMs)) {
      const leftMs = Math.max(0, timeToLiveMs(deadlineMs, question.receiptMs));
      this.#options.observeMargin?.(leftMs, this.#table.grantedMsAt(slot));
    }
    reign.putOff(slot, question.receiptMs);
  }

  /** A quorum answered, in this term, the rounds of all tickets up to `upTo`; `index` was committed at their start. */
  roundAnswered(upTo: number, index: Index): void {
    this.#queries.roundAnswered(upTo, index);
  }

  /** Everything that may be answered in this step, in order. The node has checked role and term in the same step (condition 4). */
  takeAnswers(nowMs: number): AddressedReply<Key>[] {
    const reign = this.#reign;
    if (reign === undefined) return [];
    const answers: AddressedReply<Key>[] = [];
    for (const question of this.#queries.takeReady(this.#applied)) {
      const answer = this.#look(reign, question, nowMs);
      if (answer !== undefined) answers.push({ key: question.key, answer });
    }
    return answers;
  }

  /**
   * The rule for responses (docs/internals/lease-protocol.md). For every query that arrives here, a quorum has confirmed a round begun
   * after its arrival, and the first entry of this term is applied. Undefined if the query must wait; it then starts here again.
   */
  #look(reign: Reign, question: LeaseQuery<Key>, nowMs: number): LeaseReply | undefined {
    const { id, kind, receiptMs } = question;
    const slot = this.#table.slotOf(id);
    if (!isCaughtUp(question, this.#applied) && this.#needsReadIndex(question, slot)) {
      this.#queries.defer(question);
      return undefined;
    }
    if (slot < 0) return gone;
    reign.reach(slot, nowMs);
    const grantedMs = this.#table.grantedMsAt(slot);
    if (kind === 'timeToLive' && !this.#queries.isAside(slot)) {
      return { type: 'alive', grantedMs, remainingMs: timeToLiveMs(reign.expiry.deadlineMsOf(slot), nowMs) };
    }
    if (this.#queries.isAside(slot) || !this.#mayRenew(reign, slot, question)) {
      this.#queries.stepAside(slot, question);
      return undefined;
    }
    reign.renew(slot, receiptMs);
    if (this.#renewedAnswer.grantedMs !== grantedMs)
      this.#renewedAnswer = { type: 'alive', grantedMs, remainingMs: grantedMs };
    return this.#renewedAnswer;
  }

  /** Whether the response may depend on unapplied entries other than those that `#mayRenew` waits for. */
  #needsReadIndex({ kind, id }: LeaseQuery<Key>, slot: number): boolean {
    if (kind === 'timeToLive' || slot < 0 || this.#queries.hasDeferredRenewal(id)) return true;
    if (!this.#table.endsWithKeysAt(slot)) return false;
    return this.#table.newestKeysOf(id, keysExaminedMax).every(({ key }) => this.#writes.mayWrite(key));
  }

  /** No pending command ends or shortens the lease, and no checkpoint is in force. Requests a clear if that would help. */
  #mayRenew(reign: Reign, slot: number, { id, ticket }: LeaseQuery<Key>): boolean {
    if (this.#revokes.precedes(id, ticket)) return false;
    if (reign.decisions.hasCommittedClear(slot)) return true;
    if (!reign.decisions.mayClear(slot)) return false;
    if (!reign.decisions.has(slot) && this.#table.remainingMsAt(slot) === 0) return true;
    reign.clears.want(slot);
    return false;
  }

  /** `takeAnswers` has left some for the next turn. */
  get hasAnswers(): boolean {
    return this.#queries.hasReady(this.#applied);
  }

  /** Work is left over from this turn: the next one should follow at once. */
  get pressed(): boolean {
    return this.#reign?.pressed ?? false;
  }

  /**
   * Time of the next deadline, at most `untilMs`; undefined if a short search finds none. A timer for it saves a single lease the wait for
   * a tick; without one, the lease only ends later.
   */
  nextDueMs(untilMs: number): number | undefined {
    return this.#reign?.expiry.nextDueMs(untilMs);
  }

  // ── decisions ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Decides the commands to propose now, in this order: clears, checkpoints, expires. Their leases count as decided from this moment.
   * Return commands that could not be proposed, and only those, with `undecided`. `dueMs`: deadlines up to it have come; at most now.
   */
  decide(dueMs: number, limits: DutyLimits = dutyLimits): PrimaryCommand[] {
    this.#dueMs = dueMs;
    return this.#onDuty().decide(dueMs, limits, this.#isAside);
  }

  /** Like `decide`, but only clears, for which renewals wait. May be called while an entry is applied in part. */
  decideClears(): PrimaryCommand[] {
    const reign = this.#reign;
    return reign?.clears.decide(reign.term, dutyLimits, this.#isAside) ?? [];
  }

  /** A command of the last `decide` was not proposed: frees its leases for a later decision. */
  undecided(command: Command): void {
    assert(isPrimaryCommand(command), 'L13: not a decision of the primary');
    this.#onDuty().undecided(command, this.#dueMs, this.#free);
  }

  /** For metrics and status. */
  stats(): PrimaryStats {
    const reign = this.#reign;
    return {
      backlog: reign?.expiry.backlog ?? 0,
      expiresInFlight: reign?.expiry.commandsInFlight ?? 0,
      clearsInFlight: reign?.clears.commandsInFlight ?? 0,
      revokesInFlight: this.#revokes.count,
      oldestOverdueMs: reign?.expiry.oldestOverdueMs(Math.max(this.#nowMs, this.#dueMs)) ?? 0,
      checkpointBacklog: reign?.checkpoints.backlog ?? 0,
      questionsWaiting: this.#queries.waiting,
      leasesAside: this.#queries.leasesAside,
      promoting: reign?.promoting ?? false,
    };
  }

  readonly #isAside = (slot: number): boolean => this.#queries.isAside(slot);

  /** A decision about the lease in this slot no longer blocks its queries: they are examined again. */
  readonly #free = (slot: number): void => this.#queries.release(slot);

  #onDuty(): Reign {
    assert(this.#reign !== undefined, 'L3: only a promoted leader decides');
    return this.#reign;
  }
}

const gone: LeaseReply = { type: 'gone' };

function isPrimaryCommand(command: Command): command is PrimaryCommand {
  return command.type === 'expire' || command.type === 'checkpoint' || command.type === 'clear';
}
