/**
 * Tracks the commands in flight for each lease. A *decision* is the primary's choice to expire, checkpoint or clear a
 * lease. It is pending from the moment it is made, before it is proposed, until it is applied or dropped, and it
 * concerns one stamp. A lease has at most one (L7), except that a clear or an expire may follow a checkpoint.
 *
 * Invariants: L2 (ended leases stay ended), L7 (failover adds bounded lease time).
 */
import { assert } from '../../../base/assert.ts';
import { Float64Column, Uint8Column } from '../../../base/collections/columns.ts';
import type { Term } from '../../raft/entry.ts';
import type { LeaseId } from '../../store/commands/command.ts';

export type Decision = 'expire' | 'checkpoint' | 'clear';

const NONE = 0;
const CODES = { expire: 1, checkpoint: 2, clear: 4 } as const;
/** Set in addition to the `clear` bit once the clear is committed. */
const COMMITTED = 8;

/** The decisions about each slot, as bits, and the stamp they were made for. */
export class PendingDecisions {
  readonly #codes = new Uint8Column();
  readonly #stamps = new Float64Column();

  has(slot: number): boolean {
    return this.#codes.get(slot) !== NONE;
  }

  /** Whether a clear or an expire may be decided: nothing is pending, or only a checkpoint. */
  mayClearOrExpire(slot: number): boolean {
    return (this.#codes.get(slot) & ~CODES.checkpoint) === NONE;
  }

  /** Returns the latest of the lease's pending decisions. */
  pendingAt(slot: number): Decision | 'committedClear' | 'none' {
    const bits = this.#codes.get(slot);
    if (bits === NONE) return 'none';
    if ((bits & COMMITTED) !== 0) return 'committedClear';
    if ((bits & CODES.clear) !== 0) return 'clear';
    return (bits & CODES.expire) !== 0 ? 'expire' : 'checkpoint';
  }

  add(slot: number, decision: Decision, stamp: number): void {
    assert(
      decision === 'checkpoint' ? !this.has(slot) : this.mayClearOrExpire(slot),
      'L7: decisions about a lease must not overlap',
    );
    this.#codes.set(slot, this.#codes.get(slot) | CODES[decision]);
    this.#stamps.set(slot, stamp);
  }

  /** Marks a clear as committed. Returns false if it concerned another stamp. */
  commitClear(slot: number, stamp: number): boolean {
    if (!this.#isPending(slot, 'clear', stamp)) return false;
    this.#codes.set(slot, this.#codes.get(slot) | COMMITTED);
    return true;
  }

  /** Removes a decision that was applied, dropped or never proposed. Returns false if it concerned another stamp. */
  remove(slot: number, decision: Decision, stamp: number): boolean {
    if (!this.#isPending(slot, decision, stamp)) return false;
    const bits = decision === 'clear' ? CODES.clear | COMMITTED : CODES[decision];
    this.#codes.set(slot, this.#codes.get(slot) & ~bits);
    return true;
  }

  #isPending(slot: number, decision: Decision, stamp: number): boolean {
    return (this.#codes.get(slot) & CODES[decision]) !== 0 && this.#stamps.get(slot) === stamp;
  }

  /** Discards the decisions about a revoked lease. Returns true if its expiry was pending. */
  onRevoked(slot: number): boolean {
    if (!this.has(slot)) return false;
    const wasExpiring = (this.#codes.get(slot) & CODES.expire) !== 0;
    this.#codes.set(slot, NONE);
    return wasExpiring;
  }
}

/**
 * Clients' revokes, proposed by this leader in this term and not yet applied. Kept by id, as the lease itself may not
 * be applied yet. Renewals wait for them, because a follower may already have applied a revoke and reported its success
 * (L2). Expiry ignores them.
 */
export class PendingRevokes {
  /** For each revoke, oldest first: the `ReceivedQuery.arrivalNumber` of the last query before it. */
  readonly #arrivals = new Map<LeaseId, number[]>();
  #term: Term | undefined;

  /**
   * Whether a revoke was proposed before this query arrived. Later revokes are ignored, because a stream of
   * unauthorized ones could otherwise block renewals forever.
   */
  precedes(id: LeaseId, arrival: number): boolean {
    return this.#arrivals.size > 0 && (this.#arrivals.get(id)?.[0] ?? arrival) < arrival;
  }

  /** Adds a proposed revoke, and forgets those of earlier terms. */
  onProposed(id: LeaseId, term: Term, lastArrival: number): void {
    this.beginTerm(term);
    const arrivals = this.#arrivals.get(id);
    if (arrivals === undefined) this.#arrivals.set(id, [lastArrival]);
    else arrivals.push(lastArrival);
  }

  /** Forgets revokes of other terms: they are applied before this term's first entry, or never. */
  beginTerm(term: Term): void {
    if (this.#term === term) return;
    this.#arrivals.clear();
    this.#term = term;
  }

  /** Removes the oldest pending revoke of the lease, now that it has been applied. */
  onApplied(id: LeaseId): void {
    const arrivals = this.#arrivals.get(id);
    arrivals?.shift();
    if (arrivals?.length === 0) this.#arrivals.delete(id);
  }

  clear(): void {
    this.#arrivals.clear();
    this.#term = undefined;
  }
}
