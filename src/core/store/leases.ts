/** What the key store needs from the lease table, which `lessor/` implements on top of it. */
import type { LeaseId } from './commands/command.ts';
import type { RejectionReason } from './commands/outcome.ts';
import type { KeySlot } from './mvcc/memory/key-version.ts';

export interface LeaseAttachments {
  /** Returns `NO_SLOT` if there is no such lease. */
  slotOf(id: LeaseId): number;
  attach(key: KeySlot, leaseSlot: number): void;
  detach(key: KeySlot): void;
}

/** The leases that a transaction may grant for its own puts. */
export interface DeclaredLeases {
  has(id: LeaseId): boolean;
  /** Records that a put in the chosen branch refers to the lease. Returns the reason if it cannot be granted. */
  reference(id: LeaseId): RejectionReason | undefined;
  grantReferenced(): void;
}
