/**
 * Tracks the linearizable reads of this member's clients (ReadIndex, Raft thesis §6.4). Such a read must see every
 * write that was acknowledged before it began, so it first waits at a *barrier*, in three stages:
 *
 * 1. Queued. The node asks Raft for one round of heartbeats for all queued barriers, and gets a ticket for it.
 * 2. In flight, until a quorum has confirmed the leader in that round. The round yields a *read index*, up to which the
 *    log may have been committed by then.
 * 3. Confirmed, until this member has applied the read index. The barrier is then reached.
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

  /**
   * Adds a barrier that only waits for `index` to be applied, without a round. Its timeout is a few milliseconds, so it
   * ends by the next Raft tick, and the limit on waiting requests need not apply. `reply` is called on a timeout too,
   * and the read then simply proceeds.
   */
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

  /** Gives the read index to the barriers with tickets up to `upTo`. */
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

  /**
   * Completes the barriers whose read index is applied. A read index can be above the commit index
   * (`follower-commit.ts`), so a new leader's log can end before it, and might not reach it for long. But an entry of a
   * later term follows all that was committed before, so it suffices too.
   */
  appliedTo(index: Index, term: Term): void {
    if (this.#confirmed.length === 0) return;
    const isReached = (group: ConfirmedBarriers): boolean => group.index <= index || group.term < term;
    const reached = this.#confirmed.filter(isReached);
    if (reached.length === 0) return;
    this.#confirmed = this.#confirmed.filter((group) => !isReached(group));
    for (const group of reached) for (const barrier of group.barriers) this.#complete(barrier, { type: 'reached' });
  }

  /** Extends the timeouts by the time for which a long command has blocked all reads. */
  extendDeadlines(ms: number): void {
    for (const barrier of this.#all()) {
      barrier.deadlineMs = addMs(barrier.deadlineMs, ms);
      barrier.queuedAtMs = addMs(barrier.queuedAtMs, ms);
    }
  }

  /** Fails the barriers that have timed out, or have waited for a leader for an election timeout. */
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
