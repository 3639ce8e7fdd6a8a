/**
 * The primary's read-only view of the replicated leases. `Lessor` implements it, and so does a test double.
 * Invariants: L8 (outdated lease commands are ignored), L18 (transaction-created leases end with their keys).
 */
import type { LeaseId } from '../../store/commands/command.ts';
import type { Keyed } from '../list.ts';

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
  isKeyBoundAt(slot: number): boolean;
  newestKeysOf(id: LeaseId, countMax: number): readonly Keyed[];
}

export function hasCheckpoint(table: LeaseTable, slot: number): boolean {
  return table.remainingMsAt(slot) > 0;
}
