/**
 * Why a key was deleted. A tombstone stores the cause in its create revision field, and the expired or revoked lease in
 * its lease field. Both are 0 in tombstones written before the state reached `extrasDataFormat`.
 * Invariants: W13 (deletions report their cause).
 */
import type { LeaseId } from '../commands/command.ts';

/** These numbers are stored and sent to clients. Never reuse one. */
export const deleteCauses = { unknown: 0, deleted: 1, expired: 2, revoked: 3 } as const;
export type DeleteCause = (typeof deleteCauses)[keyof typeof deleteCauses];

export interface DeleteInfo {
  readonly cause: DeleteCause;
  /** The lease whose expiry or revocation deleted the key, or `NO_LEASE`. */
  readonly lease: LeaseId;
}
