/**
 * Queues the primary's *queries*: renewals and time-to-live requests. A query passes through these lists:
 *
 * 1. `#unconfirmed`, until a round has confirmed that this member still leads. The round also gives it a *read index*,
 *    up to which the log may have been committed. A query from a follower may arrive with one, and skips this list.
 * 2. `#confirmed`, until `takeReady` returns it. It then usually gets its response.
 * 3. Otherwise `RenewalGate` puts it into `#deferred`, to wait for its read index, or into `#blocked`, to wait for a
 *    command that concerns its lease.
 * 4. `#toReexamine`, once such a command is out of the way, until `takeReady` returns it again.
 *
 * A deferred or blocked query does not hold up `#confirmed`, so other leases are served meanwhile. `takeReady` returns
 * those that have waited first, so that the renewals of one lease keep their order, as a keep-alive stream promises.
 * Invariants: L14 (a waiting query delays no other lease).
 */

import { assert } from '../../../base/assert.ts';
import { inputsPerTurnMax } from '../../../base/limits.ts';
import type { Index } from '../../raft/entry.ts';
import type { LeaseId } from '../../store/commands/command.ts';
import { DeferredQueries } from './deferred-queries.ts';
import type { ReceivedQuery } from './received-query.ts';

/** The queries of one member while it leads. */
export class QueryQueue<Key> {
  /** The queries that wait for a round, in ticket order. */
  #unconfirmed: ReceivedQuery<Key>[] = [];
  /** The confirmed queries, in order of confirmation. Those before `#start` have been taken. */
  #confirmed: ReceivedQuery<Key>[] = [];
  #start = 0;
  readonly #deferred = new DeferredQueries<Key>();
  #arrivals = 0;
  /** Blocked queries in order, by the lease's slot. */
  readonly #blocked = new Map<number, ReceivedQuery<Key>[]>();
  #toReexamine: ReceivedQuery<Key>[] = [];

  /** The number of queries that wait for a round, for `takeReady` or for their read index. */
  get waiting(): number {
    return this.#unconfirmed.length + this.#confirmed.length - this.#start + this.#deferred.length;
  }

  /** The number of queries so far, which is the `arrivalNumber` of the last. */
  get arrivals(): number {
    return this.#arrivals;
  }

  get blockedLeases(): number {
    return this.#blocked.size;
  }

  push(query: ReceivedQuery<Key>): void {
    query.arrivalNumber = ++this.#arrivals;
    if (query.readIndex !== undefined) this.#confirmed.push(query);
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
      this.#confirmed.push(query);
      count++;
    }
    this.#unconfirmed = this.#unconfirmed.slice(count);
  }

  /** Takes the queries to examine: all of `#toReexamine`, then a bounded number of deferred and confirmed ones. */
  takeReady(applied: Index): ReceivedQuery<Key>[] {
    this.#deferred.moveResumedTo(this.#toReexamine);
    const reexamined = this.#toReexamine;
    if (reexamined.length === 0 && !this.hasReady(applied)) return [];
    this.#toReexamine = [];
    const deferred = this.#deferred.takeCaughtUp(applied);
    const end = Math.min(this.#confirmed.length, this.#start + inputsPerTurnMax - deferred.length);
    const ready = reexamined.concat(deferred, this.#confirmed.slice(this.#start, end));
    this.#start = end;
    this.#compact();
    return ready;
  }

  /**
   * Whether `takeReady` has left queries because of its limit, so that another turn is needed. `#toReexamine` needs
   * none: each turn calls `takeReady` after it has applied entries, and that takes all of it.
   */
  hasReady(applied: Index): boolean {
    return this.#start < this.#confirmed.length || this.#deferred.hasCaughtUp(applied);
  }

  defer(query: ReceivedQuery<Key>): void {
    query.hasWaitedForEntry = true;
    this.#deferred.add(query);
  }

  /** Passes the lease's deferred renewals to the next `takeReady`, although their read index is not applied. */
  resumeRenewals(id: LeaseId): void {
    this.#deferred.resumeRenewals(id);
  }

  hasDeferredRenewal(id: LeaseId): boolean {
    return this.#deferred.hasRenewal(id);
  }

  /** Whether the lease has blocked queries, behind which later ones must queue. */
  isBlocked(slot: number): boolean {
    return this.#blocked.size > 0 && this.#blocked.has(slot);
  }

  block(slot: number, query: ReceivedQuery<Key>): void {
    query.hasWaitedForEntry = true;
    const queue = this.#blocked.get(slot);
    if (queue === undefined) this.#blocked.set(slot, [query]);
    else queue.push(query);
  }

  /** Passes the lease's blocked queries to the next `takeReady`. */
  unblock(slot: number): void {
    const queue = this.#blocked.get(slot);
    if (queue === undefined) return;
    this.#blocked.delete(slot);
    for (const query of queue) this.#toReexamine.push(query);
  }

  /** Removes and returns every query that waits. */
  takeAll(): ReceivedQuery<Key>[] {
    const all = [
      this.#toReexamine,
      ...this.#blocked.values(),
      this.#deferred.takeAll(),
      this.#confirmed.slice(this.#start),
      this.#unconfirmed,
    ].flat();
    this.#confirmed = [];
    this.#start = 0;
    this.#unconfirmed = [];
    this.#blocked.clear();
    this.#toReexamine = [];
    return all;
  }

  /** Drops the consumed front of `#confirmed` once it is the larger half. */
  #compact(): void {
    if (this.#start * 2 < this.#confirmed.length) return;
    this.#confirmed = this.#confirmed.slice(this.#start);
    this.#start = 0;
  }
}
