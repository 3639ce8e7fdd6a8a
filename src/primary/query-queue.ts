/**
 * Queues lease queries at the primary. All wait for a quorum round. After it, some are *deferred* until the round's read index is applied,
 * and some are *set aside* while a decision about their lease is pending; `primary.ts` decides which.
 * A waiting query delays no other lease's (L14), and the renewals of one lease keep their order.
 */
import { assert } from '../base/assert.ts';
import { inputsPerTurnMax } from '../base/limits.ts';
import type { LeaseId } from '../state/command.ts';
import type { Index } from '../store/entry.ts';

/** One query to the primary. */
export interface LeaseQuery<Key> {
  /** Identifies the caller; opaque here. */
  readonly key: Key;
  readonly kind: 'keepAlive' | 'timeToLive';
  readonly id: LeaseId;
  /** A quorum round requested after the query arrived. Never lower than that of an earlier query. */
  readonly ticket: number;
  /** Lessor time of the turn that received it. */
  readonly receiptMs: number;
  /** The commit index at the start of its round. The queue sets it when the round is confirmed. */
  readIndex?: Index;
}

/** Whether everything that was committed at the start of the query's round is applied. */
export function isCaughtUp({ readIndex }: LeaseQuery<unknown>, applied: Index): boolean {
  return readIndex !== undefined && readIndex <= applied;
}

/** The queries of one member while it leads. */
export class QueryQueue<Key> {
  /** In arrival order; those before `#start` are answered or set aside. */
  #line: LeaseQuery<Key>[] = [];
  #start = 0;
  /** An answered round covers the queries in `#line` before this index. */
  #covered = 0;
  #deferred: LeaseQuery<Key>[] = [];
  /** The last renewal of each lease in `#deferred`. */
  readonly #deferredRenewals = new Map<LeaseId, LeaseQuery<Key>>();
  #lastTicket = 0;
  /** Queries set aside, in order, by slot of their lease. */
  readonly #aside = new Map<number, LeaseQuery<Key>[]>();
  /** Queries set aside earlier and ready for another look. */
  #released: LeaseQuery<Key>[] = [];

  /** Queries that wait for a round or for applies. */
  get waiting(): number {
    return this.#line.length - this.#start + this.#deferred.length;
  }

  /** The ticket of the newest query. */
  get lastTicket(): number {
    return this.#lastTicket;
  }

  /** Leases with queries set aside. */
  get leasesAside(): number {
    return this.#aside.size;
  }

  ask(query: LeaseQuery<Key>): void {
    assert(this.#lastTicket <= query.ticket, 'rounds are asked for in order of arrival');
    this.#lastTicket = query.ticket;
    this.#line.push(query);
  }

  /** Every ticket up to `upTo` is answered; all entries up to `index` were committed when that round began. */
  roundAnswered(upTo: number, index: Index): void {
    for (; this.#covered < this.#line.length; this.#covered++) {
      const query = this.#line[this.#covered] as LeaseQuery<Key>;
      if (query.ticket > upTo) return;
      query.readIndex = index;
    }
  }

  /** Takes the queries to examine now: the released ones, then a turn's share of the deferred and the newly confirmed ones. */
  takeReady(applied: Index): LeaseQuery<Key>[] {
    const released = this.#released;
    if (released.length === 0 && !this.hasReady(applied)) return [];
    this.#released = [];
    const deferred = this.#takeDeferred(applied);
    const end = Math.min(this.#covered, this.#start + inputsPerTurnMax - deferred.length);
    const ready = released.concat(deferred, this.#line.slice(this.#start, end));
    this.#start = end;
    this.#compact();
    return ready;
  }

  #takeDeferred(applied: Index): LeaseQuery<Key>[] {
    let count = 0;
    for (const query of this.#deferred) {
      if (count === inputsPerTurnMax || !isCaughtUp(query, applied)) break;
      if (this.#deferredRenewals.get(query.id) === query) this.#deferredRenewals.delete(query.id);
      count++;
    }
    return this.#deferred.splice(0, count);
  }

  /** Whether `takeReady` has left some for the next turn. */
  hasReady(applied: Index): boolean {
    const first = this.#deferred[0];
    return this.#start < this.#covered || (first !== undefined && isCaughtUp(first, applied));
  }

  /** Holds a query until its read index is applied. */
  defer(query: LeaseQuery<Key>): void {
    this.#deferred.push(query);
    if (query.kind === 'keepAlive') this.#deferredRenewals.set(query.id, query);
  }

  /** Whether a renewal of the lease is deferred: later ones must queue behind it. */
  hasDeferredRenewal(id: LeaseId): boolean {
    return this.#deferredRenewals.size > 0 && this.#deferredRenewals.has(id);
  }

  /** Whether queries about the lease in this slot are set aside: later ones must queue behind them. */
  isAside(slot: number): boolean {
    return this.#aside.size > 0 && this.#aside.has(slot);
  }

  stepAside(slot: number, query: LeaseQuery<Key>): void {
    const queue = this.#aside.get(slot);
    if (queue === undefined) this.#aside.set(slot, [query]);
    else queue.push(query);
  }

  /** Releases the queries about a slot for another look. */
  release(slot: number): void {
    const queue = this.#aside.get(slot);
    if (queue === undefined) return;
    this.#aside.delete(slot);
    for (const query of queue) this.#released.push(query);
  }

  /** Calls `visit` with every query that waits. */
  forEach(visit: (query: LeaseQuery<Key>) => void): void {
    for (const query of this.#released) visit(query);
    for (const queue of this.#aside.values()) queue.forEach(visit);
    for (const query of this.#deferred) visit(query);
    for (let at = this.#start; at < this.#line.length; at++) visit(this.#line[at] as LeaseQuery<Key>);
  }

  /** Forgets everything. */
  clear(): void {
    this.#line = [];
    this.#start = 0;
    this.#covered = 0;
    this.#deferred = [];
    this.#deferredRenewals.clear();
    this.#aside.clear();
    this.#released = [];
  }

  /** Drops the answered front of the line once it is the larger half. */
  #compact(): void {
    if (this.#start * 2 < this.#line.length) return;
    const gone = this.#start;
    this.#line = this.#line.slice(gone);
    this.#start = 0;
    this.#covered -= gone;
  }
}
