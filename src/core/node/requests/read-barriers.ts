/**
 * Tracks the linearizable reads of this member's clients (ReadIndex, Raft thesis §6.4). A barrier is reached when a
 * quorum has confirmed a round of heartbeats that began after the request, *and* this member has applied the round's
 * read index (see `ReadState`).
 * Invariants: R12 (a quorum confirms linearizable reads), K1 (strict serializability).
 */

import { waitingRequestsMax } from '../../../base/limits.ts';
import { type ActiveTime, addMs } from '../../lessor/primary/time.ts';
import type { Index, Term } from '../../raft/entry.ts';
import type { ReadState } from '../../raft/types.ts';
import type { BarrierResponse, RejectReason } from './response.ts';

interface Barrier {
  readonly reply: (response: BarrierResponse) => void;
  deadlineMs: ActiveTime;
  queuedAtMs: ActiveTime;
}
interface TicketedBarriers {
  readonly ticket: number;
  barriers: readonly Barrier[];
}
interface ConfirmedBarriers {
  readonly index: Index;
  readonly term: Term;
  barriers: readonly Barrier[];
}
type FailureCheck = (barrier: Barrier) => 'timedOut' | 'noLeader' | undefined;

export class ReadBarriers {
  readonly #electionTimeoutMs: number;
  /** Barriers without a ticket. */
  #queued: Barrier[] = [];
  /** Barriers with a ticket, ascending. */
  #inFlight: TicketedBarriers[] = [];
  /** Barriers confirmed by a quorum, waiting for `index` to be applied. */
  #confirmed: ConfirmedBarriers[] = [];
  #count = 0;

  constructor(electionTimeoutMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  get count(): number {
    return this.#count;
  }

  submit(timeoutMs: number, reply: (response: BarrierResponse) => void, nowMs: ActiveTime): void {
    if (this.#count >= waitingRequestsMax) {
      reply({ type: 'unavailable', reason: 'overloaded' });
      return;
    }
    this.#count++;
    this.#queued.push({ reply, deadlineMs: addMs(nowMs, timeoutMs), queuedAtMs: nowMs });
  }

  /** Adds a barrier that needs no round. It is not refused at the limit, because it times out at the next heartbeat. */
  waitForIndex(
    index: Index,
    term: Term,
    { timeoutMs, reply }: { readonly timeoutMs: number; readonly reply: () => void },
    nowMs: ActiveTime,
  ): void {
    this.#count++;
    this.#confirmed.push({
      index,
      term,
      barriers: [{ reply, deadlineMs: addMs(nowMs, timeoutMs), queuedAtMs: nowMs }],
    });
  }

  get needsTicket(): boolean {
    return this.#queued.length > 0;
  }

  assignTicket(ticket: number): void {
    this.#inFlight.push({ ticket, barriers: this.#queued });
    this.#queued = [];
  }

  confirmRound({ upTo, index, term }: ReadState): void {
    let count = 0;
    while (count < this.#inFlight.length && (this.#inFlight[count] as TicketedBarriers).ticket <= upTo) count++;
    for (const group of this.#inFlight.splice(0, count)) {
      this.#confirmed.push({ index, term, barriers: group.barriers });
    }
  }

  /** Requeues the unconfirmed barriers, whose tickets a leader change has invalidated. */
  onRoundsLost(nowMs: ActiveTime): void {
    const lost = this.#inFlight.flatMap((group) => group.barriers);
    for (const barrier of lost) barrier.queuedAtMs = nowMs;
    this.#queued = [...lost, ...this.#queued];
    this.#inFlight = [];
  }

  /** An entry of a later term follows everything committed before it, even if the log ends before a read index. */
  appliedTo(index: Index, term: Term): void {
    if (this.#confirmed.length === 0) return;
    const isReached = (group: ConfirmedBarriers): boolean => group.index <= index || group.term < term;
    const reached = this.#confirmed.filter(isReached);
    if (reached.length === 0) return;
    this.#confirmed = this.#confirmed.filter((group) => !isReached(group));
    for (const group of reached) for (const barrier of group.barriers) this.#complete(barrier, { type: 'reached' });
  }

  extendDeadlines(ms: number): void {
    for (const barrier of this.#all()) {
      barrier.deadlineMs = addMs(barrier.deadlineMs, ms);
      barrier.queuedAtMs = addMs(barrier.queuedAtMs, ms);
    }
  }

  expire(nowMs: ActiveTime, hasLeader: boolean): void {
    const timeout: FailureCheck = ({ deadlineMs }) => (nowMs < deadlineMs ? undefined : 'timedOut');
    this.#queued = this.#failSome(this.#queued, (barrier) =>
      !hasLeader && nowMs - barrier.queuedAtMs >= this.#electionTimeoutMs ? 'noLeader' : timeout(barrier),
    );
    this.#failTicketed(timeout);
  }

  /** Call while cut off. Fails barriers after an election timeout, so that clients try another member. */
  failWhileCutOff(nowMs: ActiveTime): void {
    this.#failTicketed(({ queuedAtMs }) => (nowMs - queuedAtMs < this.#electionTimeoutMs ? undefined : 'noLeader'));
  }

  failAll(reason: RejectReason): void {
    for (const barrier of this.#all()) this.#complete(barrier, { type: 'unavailable', reason });
    this.#queued = [];
    this.#inFlight = [];
    this.#confirmed = [];
  }

  #failTicketed(check: FailureCheck): void {
    for (const group of [...this.#inFlight, ...this.#confirmed]) group.barriers = this.#failSome(group.barriers, check);
    this.#inFlight = this.#inFlight.filter(({ barriers }) => barriers.length > 0);
    this.#confirmed = this.#confirmed.filter(({ barriers }) => barriers.length > 0);
  }

  /** Fails the barriers for which `check` returns a reason, and returns the others. */
  #failSome(barriers: readonly Barrier[], check: FailureCheck): Barrier[] {
    const remaining: Barrier[] = [];
    for (const barrier of barriers) {
      const reason = check(barrier);
      if (reason === undefined) remaining.push(barrier);
      else this.#complete(barrier, { type: 'unavailable', reason });
    }
    return remaining;
  }

  #all(): readonly Barrier[] {
    return [...this.#confirmed, ...this.#inFlight].flatMap((group) => group.barriers).concat(this.#queued);
  }

  #complete(barrier: Barrier, response: BarrierResponse): void {
    this.#count--;
    barrier.reply(response);
  }
}
