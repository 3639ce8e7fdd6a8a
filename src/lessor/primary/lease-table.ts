/**
 * The primary's read-only view of the replicated leases. `Lessor` (`src/lessor/lessor.ts`) implements it, and so does a test double.
 * Invariants: L8 (outdated lease commands are ignored), L18 (transaction-created leases end with their
 * keys).
 */
import type { LeaseId } from '../../store/commands/command.ts';
import type { Keyed } from '../list.ts';

/** Leases are addressed by slot, a small integer that is reused after a revoke. A stamp is a lease's version number (L8). */
export interface LeaseTable {
  /** Every live slot is below this. */
  readonly slotCount: number;
  /** The slot of a live lease, or `NO_SLOT`. */
  slotOf(id: LeaseId): number;
  isLive(slot: number): boolean;
  /** This and the following accessors require a live slot. */
  idAt(slot: number): LeaseId;
  stampAt(slot: number): number;
  grantedMsAt(slot: number): number;
  /** The checkpointed remaining TTL, or 0 if there is no checkpoint. */
  remainingMsAt(slot: number): number;
  keyCountAt(slot: number): number;
  /** Whether the lease is revoked with its last key (L18). */
  isKeyBoundAt(slot: number): boolean;
  newestKeysOf(id: LeaseId, countMax: number): readonly Keyed[];
}
