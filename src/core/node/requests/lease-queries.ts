/**
 * Tracks the renewals and time-to-live queries of this member's clients until the leader responds. A query is *unsent*
 * until `takeUnsent` hands it to the leader, which may be this member. It is then *sent* until it completes or fails.
 *
 * A sent query becomes unsent again if the leader changes, if its receiver does not lead, or if no response arrives.
 * That is safe, because a query changes no replicated state. A renewed TTL then starts when the second copy arrives.
 * Invariants: V3 (every call ends).
 */

import { AscendingMap } from '../../../base/collections/ascending-map.ts';
import { waitingRequestsMax } from '../../../base/limits.ts';
import type { LeaseResponse } from '../../lessor/primary/primary.ts';
import { type ActiveTime, addMs } from '../../lessor/primary/time.ts';
import type { Term } from '../../raft/entry.ts';
import type { LeaseQueryInput } from '../input.ts';
import type { LeaseQuery, PeerResponse } from '../peer-message.ts';
import type { ClientLeaseResponse, RejectReason } from './response.ts';

/** Above this number of pending queries, a late response is more likely due to load than to loss. */
const lightLoadQueriesMax = 256;

/** A query on the member that its client called. */
interface PendingQuery extends LeaseQuery {
  readonly input: LeaseQueryInput;
  /** When the request times out. This is not the lease's deadline. */
  deadlineMs: ActiveTime;
  /** The term of the leader that the query was sent to, or 0 if it is unsent. */
  sentTerm: Term;
  /** When the query was last queued or sent. The waits for a leader and for a response count from this time. */
  sinceMs: ActiveTime;
  /** Set once its client has a response. A query may then still be in `#unsent`, from which it is removed later. */
  isDone: boolean;
}

export class LeaseQueries {
  readonly #electionTimeoutMs: number;
  readonly #pending = new AscendingMap<PendingQuery>();
  #unsent: PendingQuery[] = [];
  /**
   * Queries rejected by a member that is not the leader. They are retried at the next tick or leader change, because
   * immediate retries could loop forever.
   */
  #rejected: PendingQuery[] = [];
  #seq = 0;

  constructor(electionTimeoutMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  get count(): number {
    return this.#pending.size;
  }

  get unsentCount(): number {
    return this.#unsent.length;
  }

  submit(input: LeaseQueryInput, nowMs: ActiveTime): void {
    const { kind, id, timeoutMs } = input;
    if (this.#pending.size >= waitingRequestsMax) {
      input.reply({ type: 'unavailable', reason: 'overloaded' });
      return;
    }
    const deadlineMs = addMs(nowMs, timeoutMs);
    const query = { seq: ++this.#seq, kind, id, input, deadlineMs, sentTerm: 0, sinceMs: nowMs, isDone: false };
    this.#pending.add(query.seq, query);
    this.#unsent.push(query);
  }

  /** Returns all unsent queries in arrival order, and marks them as sent to the leader of `term`. */
  takeUnsent(term: Term, nowMs: ActiveTime): readonly LeaseQuery[] {
    const unsent = this.#unsent;
    this.#unsent = [];
    let anyDone = false;
    for (const query of unsent) {
      query.sentTerm = term;
      query.sinceMs = nowMs;
      anyDone ||= query.isDone;
    }
    return anyDone ? unsent.filter((query) => !query.isDone) : unsent;
  }

  /** Handles a leader's response. Ignores late and duplicate ones. */
  onResponse(response: PeerResponse, nowMs: ActiveTime): void {
    const { seq, type } = response;
    if (type === 'unavailable') this.retryLater(seq, nowMs);
    else if (type === 'gone') this.resolve(seq, { type });
    else this.resolve(seq, { type, grantedMs: response.grantedMs, remainingMs: response.remainingMs });
  }

  /** Completes a query with the leader's response. */
  resolve(seq: number, response: LeaseResponse): void {
    const query = this.#pending.get(seq);
    if (query !== undefined) this.#complete(query, response);
  }

  /** Schedules a retry of a query whose receiver was not the leader. */
  retryLater(seq: number, nowMs: ActiveTime): void {
    const query = this.#pending.get(seq);
    if (query === undefined || query.sentTerm === 0) return;
    query.sentTerm = 0;
    query.sinceMs = nowMs;
    this.#rejected.push(query);
  }

  /** Requeues the queries that were not sent in `leaderTerm`, which is undefined if no leader is known. */
  onLeaderChanged(leaderTerm: Term | undefined, nowMs: ActiveTime): void {
    this.#unsent = this.#unsent.concat(this.#rejected.splice(0));
    for (const query of this.#pending.values()) {
      if (query.sentTerm !== 0 && query.sentTerm !== leaderTerm) this.#requeue(query, nowMs);
    }
    this.#unsent.sort((a, b) => a.seq - b.seq);
  }

  /**
   * Fails the requests that have timed out, and retries the rejected ones. Queries to a remote leader can be lost, so
   * those without a response are resent after a quarter of an election timeout, or a whole one under load.
   */
  expire(nowMs: ActiveTime, hasLeader: boolean, isLeaderRemote: boolean): void {
    const resendMs = this.#pending.size <= lightLoadQueriesMax ? this.#electionTimeoutMs / 4 : this.#electionTimeoutMs;
    let unchanged = true;
    for (const query of this.#pending.values()) {
      const waitedMs = nowMs - query.sinceMs;
      const isUnsent = query.sentTerm === 0;
      if (isUnsent && !hasLeader && waitedMs >= this.#electionTimeoutMs) this.#fail(query, 'noLeader');
      else if (nowMs >= query.deadlineMs) this.#fail(query, 'timedOut');
      else if (isLeaderRemote && !isUnsent && waitedMs >= resendMs) this.#requeue(query, nowMs);
      else continue;
      unchanged = false;
    }
    // Avoid the sort in the common case, because 100,000 queries may be waiting.
    if (unchanged && this.#rejected.length === 0) return;
    this.#unsent = this.#unsent.concat(this.#rejected.splice(0));
    this.#unsent = this.#unsent.filter((query) => !query.isDone);
    this.#unsent.sort((a, b) => a.seq - b.seq);
  }

  /**
   * This member has been cut off from the cluster for `cutOffMs`. So a query fails after a tenth of an election
   * timeout, and its client tries another member (V13). As in etcd, renewals fail with "no leader" only after three
   * election timeouts, because that error ends the sessions of Go clients that require a leader.
   */
  failWhileCutOff(cutOffMs: number, nowMs: ActiveTime): void {
    const reason = cutOffMs < 3 * this.#electionTimeoutMs ? 'timedOut' : 'noLeader';
    for (const query of this.#pending.values()) {
      if (nowMs - query.sinceMs >= this.#electionTimeoutMs / 10) {
        this.#fail(query, query.kind === 'keepAlive' ? reason : 'noLeader');
      }
    }
    this.#unsent = this.#unsent.filter((query) => !query.isDone);
  }

  /** Extends the timeouts by the time for which a long command has blocked requests. Resending is not postponed. */
  extendDeadlines(ms: number): void {
    for (const query of this.#pending.values()) query.deadlineMs = addMs(query.deadlineMs, ms);
  }

  failAll(reason: RejectReason): void {
    for (const query of this.#pending.values()) this.#fail(query, reason);
    this.#unsent = [];
    this.#rejected = [];
  }

  #requeue(query: PendingQuery, nowMs: ActiveTime): void {
    query.sentTerm = 0;
    query.sinceMs = nowMs;
    this.#unsent.push(query);
  }

  #fail(query: PendingQuery, reason: RejectReason | 'timedOut'): void {
    this.#complete(query, { type: 'unavailable', reason });
  }

  #complete(query: PendingQuery, response: ClientLeaseResponse): void {
    query.isDone = true;
    this.#pending.delete(query.seq);
    query.input.reply(response);
  }
}
