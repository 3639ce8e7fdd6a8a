/**
 * Queues the primary's *queries*: renewals and time-to-live requests. A query passes through these lists:
 *
 * 1. `#unconfirmed`, until a round has confirmed that this member still leads. The round also gives it a *read index*,
 *    up to which the log may have been committed. A query from a follower may arrive with one, and skips this list.
 * 2. `#queue`, until `takeReady` passes it to `Primary`, which usually responds at once.
 * 3. Otherwise `Primary` puts it back into one of two lists, and a later `takeReady` returns it again:
 *    - `#deferred`, until its read index is applied, for example because the lease is unknown and its grant may be
 *      among those entries. If the entry that it needs is applied sooner, a renewal moves on to `#unblocked`.
 *    - `#blocked`, while a command for its lease is pending. It then moves on to `#unblocked`.
 *
 * A deferred or blocked query does not hold up `#queue`, so other leases are served meanwhile. The confirmed renewals
 * of one lease keep their order, as a keep-alive stream promises: `Primary` puts a renewal behind one of its lease that
 * waits (`hasDeferredRenewal`, `isBlocked`), and `takeReady` returns those that have waited first.
 * Invariants: L14 (a waiting query delays no other lease).
 */

import { assert } from '../../../base/assert.ts';
import { inputsPerTurnMax, waitingRequestsMax } from '../../../base/limits.ts';
import type { Index } from '../../raft/entry.ts';
import type { LeaseId } from '../../store/commands/command.ts';
import type { LeaseTime } from './time.ts';

/** A query that has reached the leader. */
export interface ReceivedQuery<Key> {
  /** Identifies the caller; opaque here. */
  readonly key: Key;
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  /**
   * Identifies the round that will confirm it, which begins after its arrival. Later queries never have a lower one.
   */
  ticket: number;
  /** When it reached the primary. A renewed TTL counts from this time. */
  receiptMs: LeaseTime;
  /** The read index of its round, set by the queue. A query that arrives with one needs no round or ticket. */
  readIndex?: Index | undefined;
  /** Its position in the order of arrival, from 1, which the queue sets. */
  arrival?: number;
  /** Set by the queue once the query has been deferred or blocked. */
  hasWaited?: boolean;
}

/** Whether everything that was committed before the query was sent is applied. */
export function isCaughtUp({ readIndex }: ReceivedQuery<unknown>, applied: Index): boolean {
  return readIndex !== undefined && readIndex <= applied;
}

/**
 * A read index may stay uncommitted while queries keep arriving, so the deferred ones need a limit. This one is more
 * than the clients of three members can have waiting.
 */
const deferredMax = 4 * waitingRequestsMax;

/** The queries of one member while it leads. */
export class QueryQueue<Key> {
  /** The queries that wait for a round, in ticket order. */
  #unconfirmed: ReceivedQuery<Key>[] = [];
  /** The confirmed queries, in order of confirmation. Those before `#start` have been taken. */
  #queue: ReceivedQuery<Key>[] = [];
  #start = 0;
  /**
   * Taken only from the front. Read indexes mostly ascend, but a follower's query can get ahead of one whose round
   * began earlier. That one then waits for the higher index too.
   */
  #deferred: ReceivedQuery<Key>[] = [];
  /** The last renewal of each lease in `#deferred`. The key is the id, because an unknown lease has no slot. */
  readonly #deferredRenewals = new Map<LeaseId, ReceivedQuery<Key>>();
  /** The leases whose deferred renewals were resumed since the last `takeReady`. */
  readonly #resumed = new Set<LeaseId>();
  #arrivals = 0;
  /** Blocked queries in order, by the lease's slot. */
  readonly #blocked = new Map<number, ReceivedQuery<Key>[]>();
  /** Queries whose command or grant is no longer pending, and that must be examined again. */
  #unblocked: ReceivedQuery<Key>[] = [];

  /** The number of queries that wait for a round, for `takeReady` or for their read index. */
  get waiting(): number {
    return this.#unconfirmed.length + this.#queue.length - this.#start + this.#deferred.length;
  }

  /** The number of queries so far, which is the `arrival` of the last. */
  get arrivals(): number {
    return this.#arrivals;
  }

  get blockedLeases(): number {
    return this.#blocked.size;
  }

  push(query: ReceivedQuery<Key>): void {
    query.arrival = ++this.#arrivals;
    if (query.readIndex !== undefined) this.#queue.push(query);
    else {
      assert((this.#unconfirmed.at(-1)?.ticket ?? 0) <= query.ticket, 'tickets must be in order of arrival');
      this.#unconfirmed.push(query);
    }
  }

  /** Sets the read index of the queries with tickets up to `upTo`. */
  confirmRound(upTo: number, index: Index): void {
    let count = 0;
    for (const query of this.#unconfirmed) {
      if (query.ticket > upTo) break;
      query.readIndex = index;
      this.#queue.push(query);
      count++;
    }
    this.#unconfirmed = this.#unconfirmed.slice(count);
  }

  /** Takes the queries to examine: all unblocked ones, then a bounded number of deferred and newly confirmed ones. */
  takeReady(applied: Index): ReceivedQuery<Key>[] {
    if (this.#resumed.size > 0) this.#moveResumed();
    const unblocked = this.#unblocked;
    if (unblocked.length === 0 && !this.hasReady(applied)) return [];
    this.#unblocked = [];
    const deferred = this.#takeDeferred(applied);
    const end = Math.min(this.#queue.length, this.#start + inputsPerTurnMax - deferred.length);
    const ready = unblocked.concat(deferred, this.#queue.slice(this.#start, end));
    this.#start = end;
    this.#compact();
    return ready;
  }

  /** Moves the deferred renewals of the leases in `#resumed` to `#unblocked`. */
  #moveResumed(): void {
    for (const query of this.#deferred.splice(0)) {
      const isResumed = query.kind === 'keepAlive' && this.#resumed.has(query.id);
      (isResumed ? this.#unblocked : this.#deferred).push(query);
    }
    for (const id of this.#resumed) this.#deferredRenewals.delete(id);
    this.#resumed.clear();
  }

  #takeDeferred(applied: Index): ReceivedQuery<Key>[] {
    let count = 0;
    for (const query of this.#deferred) {
      if (count === inputsPerTurnMax || !isCaughtUp(query, applied)) break;
      if (this.#deferredRenewals.get(query.id) === query) this.#deferredRenewals.delete(query.id);
      count++;
    }
    return this.#deferred.splice(0, count);
  }

  /**
   * Whether `takeReady` has left queries because of its limit, so that another turn is needed. `#unblocked` and
   * `#resumed` need none: each turn calls `takeReady` after it has applied entries, and that takes all of them.
   */
  hasReady(applied: Index): boolean {
    const first = this.#deferred[0];
    return this.#start < this.#queue.length || (first !== undefined && isCaughtUp(first, applied));
  }

  /**
   * Holds a query until its read index is applied. Beyond the limit it is dropped, and its member resends it or lets it
   * time out (V6).
   */
  defer(query: ReceivedQuery<Key>): void {
    if (this.#deferred.length >= deferredMax) return;
    query.hasWaited = true;
    this.#deferred.push(query);
    if (query.kind === 'keepAlive') this.#deferredRenewals.set(query.id, query);
  }

  /**
   * Resumes a lease's deferred renewals, because the grant or the write for which they waited is applied. A long
   * command may lie between that and their read index, and must not delay them (L19). This is safe because `Primary`
   * examines them again like any renewal, and holds them if an unapplied entry may end the lease.
   */
  resumeRenewals(id: LeaseId): void {
    if (this.hasDeferredRenewal(id)) this.#resumed.add(id);
  }

  /** Whether a renewal of the lease is deferred: later ones must queue behind it. */
  hasDeferredRenewal(id: LeaseId): boolean {
    return this.#deferredRenewals.size > 0 && this.#deferredRenewals.has(id);
  }

  /** Whether the lease has blocked queries, behind which later ones must queue. */
  isBlocked(slot: number): boolean {
    return this.#blocked.size > 0 && this.#blocked.has(slot);
  }

  block(slot: number, query: ReceivedQuery<Key>): void {
    query.hasWaited = true;
    const queue = this.#blocked.get(slot);
    if (queue === undefined) this.#blocked.set(slot, [query]);
    else queue.push(query);
  }

  /** Passes the lease's blocked queries to the next `takeReady`. */
  unblock(slot: number): void {
    const queue = this.#blocked.get(slot);
    if (queue === undefined) return;
    this.#blocked.delete(slot);
    for (const query of queue) this.#unblocked.push(query);
  }

  /** Removes and returns every query that waits. */
  takeAll(): ReceivedQuery<Key>[] {
    const all = [
      this.#unblocked,
      ...this.#blocked.values(),
      this.#deferred,
      this.#queue.slice(this.#start),
      this.#unconfirmed,
    ].flat();
    this.#queue = [];
    this.#start = 0;
    this.#unconfirmed = [];
    this.#deferred = [];
    this.#deferredRenewals.clear();
    this.#resumed.clear();
    this.#blocked.clear();
    this.#unblocked = [];
    return all;
  }

  /** Drops the consumed front of the queue once it is the larger half. */
  #compact(): void {
    if (this.#start * 2 < this.#queue.length) return;
    this.#queue = this.#queue.slice(this.#start);
    this.#start = 0;
  }
}
