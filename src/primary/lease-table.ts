/** The primary's read-only view of the replicated leases. The lessor in `state/` implements it. */
import type { LeaseId } from '../state/command.ts';
import type { Keyed } from '../state/lease-lists.ts';

/** Leases as columns: a slot is a small integer, reused after its lease ended; the stamp distinguishes lives (L8). */
export interface LeaseTable {
  /** Every live slot is below this. */
  readonly slotCount: number;
  /** The slot of a live lease, or -1. */
  slotOf(id: LeaseId): number;
  isLive(slot: number): boolean;
  /** For live slots only, like all below. */
  idAt(slot: number): LeaseId;
  stampAt(slot: number): number;
  grantedMsAt(slot: number): number;
  /** Remaining time recorded by a checkpoint and not cleared; 0 without one. */
  remainingMsAt(slot: number): number;
  keyCountAt(slot: number): number;
  /** Whether the lease ends with its last key (L18). */
  endsWithKeysAt(slot: number): boolean;
  newestKeysOf(id: LeaseId, countMax: number): readonly Keyed[];
}
