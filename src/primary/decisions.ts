/**
 * Tracks the leases about which this leader has decided something that is not yet applied: condition 3 of the ack rule (lease-protocol.md).
 * A decision counts from the moment it is made, before it is proposed, and for the life (stamp) it was made for. Each lease has at most
 * one, so never two checkpoints pending (L7) and never an expire beside a clear.
 */
import { assert } from '../base/assert.ts';
import { Float64Column, Uint8Column } from '../base/columns.ts';
import type { LeaseId } from '../state/command.ts';
import type { Term } from '../store/entry.ts';

/** The possible decisions about a lease. */
export type Decision = 'expire' | 'checkpoint' | 'clear';

const NONE = 0;
const CODES = { expire: 1, checkpoint: 2, clear: 3 } as const;

/** The decision about each slot, and the stamp it was made for. */
export class Decisions {
  readonly #codes = new Uint8Column();
  readonly #stamps = new Float64Column();

  /** Whether a decision about the lease in this slot is pending. */
  has(slot: number): boolean {
    return this.#codes.get(slot) !== NONE;
  }

  /** Notes a decision about a lease that has none. */
  make(slot: number, decision: Decision, stamp: number): void {
    assert(!this.has(slot), 'L7: two decisions about one lease at once');
    this.#codes.set(slot, CODES[decision]);
    this.#stamps.set(slot, stamp);
  }

  /** Removes a decision that was applied, dropped or never proposed. Returns false if it concerned another life of the slot. */
  lift(slot: number, decision: Decision, stamp: number): boolean {
    if (this.#codes.get(slot) !== CODES[decision] || this.#stamps.get(slot) !== stamp) return false;
    this.#codes.set(slot, NONE);
    return true;
  }

  /** The lease ended, which voids the decision about it. Returns true if that was an expire. */
  ended(slot: number): boolean {
    if (!this.has(slot)) return false;
    const expired = this.#codes.get(slot) === CODES.expire;
    this.#codes.set(slot, NONE);
    return expired;
  }
}

/**
 * Clients' revokes, proposed by this leader in this term and not yet applied. Kept by id, as the lease itself may not be applied yet.
 * Needed for L2 only (`revokes` in `test/model`); expiry ignores them.
 */
export class Revokes {
  readonly #counts = new Map<LeaseId, number>();
  #term: Term | undefined;

  /** Leases with revokes in flight. */
  get count(): number {
    return this.#counts.size;
  }

  has(id: LeaseId): boolean {
    return this.#counts.size > 0 && this.#counts.has(id);
  }

  /** Counts a proposed revoke, and forgets those of earlier terms. */
  proposed(id: LeaseId, term: Term): void {
    this.begin(term);
    this.#counts.set(id, (this.#counts.get(id) ?? 0) + 1);
  }

  /** Forgets revokes of other terms: they are applied before this term's first entry, or never. */
  begin(term: Term): void {
    if (this.#term === term) return;
    this.#counts.clear();
    this.#term = term;
  }

  /** A revoke was applied. Revokes of earlier terms are not counted, and change nothing. */
  settled(id: LeaseId): void {
    const count = this.#counts.get(id);
    if (count === undefined) return;
    if (count === 1) this.#counts.delete(id);
    else this.#counts.set(id, count - 1);
  }

  clear(): void {
    this.#counts.clear();
    this.#term = undefined;
  }
}
