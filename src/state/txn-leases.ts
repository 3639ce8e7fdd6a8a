/**
 * Leases that a txn makes for its own puts: each is made if a put of the chosen branch names it, and ends with its last key, as a key put
 * anew would otherwise leave one behind until its TTL. Keeps L18.
 */
import { assert } from '../base/assert.ts';
import { NO_SLOT } from '../base/id-table.ts';
import type { LeaseId, NewLease } from './command.ts';
import { grantRefusal, type LeaseObserver } from './lease.ts';
import type { Lessor } from './lessor.ts';
import type { Refusal } from './outcome.ts';

export class TxnLeases {
  readonly #lessor: Lessor;
  readonly #observer: LeaseObserver | undefined;
  readonly #offered: readonly NewLease[];
  /** Not for a single one, as nearly all txns bring. */
  readonly #byId: ReadonlyMap<LeaseId, NewLease> | undefined;
  readonly #named = new Set<NewLease>();

  constructor(lessor: Lessor, leases: readonly NewLease[], observer: LeaseObserver | undefined) {
    this.#lessor = lessor;
    this.#observer = observer;
    this.#offered = leases;
    this.#byId = leases.length === 1 ? undefined : new Map(leases.map((lease) => [lease.id, lease]));
  }

  has(id: LeaseId): boolean {
    return this.#find(id) !== undefined;
  }

  #find(id: LeaseId): NewLease | undefined {
    return this.#byId === undefined ? this.#offered.find((lease) => lease.id === id) : this.#byId.get(id);
  }

  /** A put of the chosen branch names it. Returns why it cannot be made. */
  name(id: LeaseId): Refusal | undefined {
    const lease = this.#find(id);
    assert(lease !== undefined, 'L18: a txn makes the leases that came with it');
    this.#named.add(lease);
    return grantRefusal(this.#lessor, lease, this.#named.size);
  }

  /** Makes those that were named. */
  make(): void {
    for (const { id, ttlMs } of this.#named) {
      const slot = this.#lessor.grant(id, ttlMs, true);
      this.#observer?.granted(slot);
    }
  }
}

/** Ends leases that lost their last key in the command that is over. One that ended in it, or has a key again, stays as it is. */
export function endWithoutKeys(lessor: Lessor, observer: LeaseObserver | undefined): void {
  for (const id of lessor.takeEmptied()) {
    const slot = lessor.slotOf(id);
    if (slot === NO_SLOT || lessor.keyCountAt(slot) > 0) continue;
    observer?.ended(slot, { cause: 'emptied', keyCount: 0, revision: 0 });
    lessor.end(slot);
  }
}
