/**
 * Leases that a transaction grants for its own puts. Each is granted only if a put in the chosen branch refers to it.
 * They are *key-bound*: they are revoked with their last key, because overwriting the key would otherwise leave the
 * lease behind until it expires.
 * Invariants: L18 (transaction-created leases end with their keys).
 */
import { assert } from '../../base/assert.ts';
import { NO_SLOT } from '../../base/collections/id-table.ts';
import type { LeaseId, NewLease } from '../store/commands/command.ts';
import type { RejectionReason } from '../store/commands/outcome.ts';
import type { DeclaredLeases } from '../store/leases.ts';
import { type LeaseObserver, validateGrant } from './apply.ts';
import type { Lessor } from './lessor.ts';

export class TxnLeases implements DeclaredLeases {
  readonly #lessor: Lessor;
  readonly #observer: LeaseObserver | undefined;
  readonly #declared: readonly NewLease[];
  /** Undefined in the common case of a single lease. */
  readonly #byId: ReadonlyMap<LeaseId, NewLease> | undefined;
  readonly #referenced = new Set<NewLease>();

  constructor(lessor: Lessor, leases: readonly NewLease[], observer: LeaseObserver | undefined) {
    this.#lessor = lessor;
    this.#observer = observer;
    this.#declared = leases;
    this.#byId = leases.length === 1 ? undefined : new Map(leases.map((lease) => [lease.id, lease]));
  }

  has(id: LeaseId): boolean {
    return this.#find(id) !== undefined;
  }

  #find(id: LeaseId): NewLease | undefined {
    return this.#byId === undefined ? this.#declared.find((lease) => lease.id === id) : this.#byId.get(id);
  }

  reference(id: LeaseId): RejectionReason | undefined {
    const lease = this.#find(id);
    assert(lease !== undefined, 'L18: a txn must declare the leases that it grants');
    this.#referenced.add(lease);
    return validateGrant(this.#lessor, lease, this.#referenced.size);
  }

  grantReferenced(): void {
    for (const { id, ttlMs } of this.#referenced) {
      const slot = this.#lessor.grant(id, ttlMs, true);
      this.#observer?.onGranted(slot);
    }
  }
}

/** Revokes the key-bound leases that lost their last key in this command, unless they are gone or have a key again. */
export function revokeEmptiedLeases(lessor: Lessor, observer: LeaseObserver | undefined): void {
  for (const id of lessor.takeEmptied()) {
    const slot = lessor.slotOf(id);
    if (slot === NO_SLOT || lessor.keyCountAt(slot) > 0) continue;
    observer?.onRevoked(slot, { cause: 'emptied', keyCount: 0, revision: 0 });
    lessor.revoke(slot);
  }
}
