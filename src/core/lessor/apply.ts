/**
 * Applies the lease commands: grant, revoke, expire, checkpoint and clear. The last three come from the primary, and
 * skip any lease whose stamp has changed since they were proposed.
 * Invariants: L2 (ended leases stay ended), L5 (revokes delete keys atomically), L6 (checkpoints never add lease time),
 * L8 (outdated lease commands are ignored), L10 (unique lease IDs).
 */
import { assert } from '../../base/assert.ts';
import { NO_SLOT } from '../../base/collections/id-table.ts';
import { leasesMax, leaseTtlSecondsMax } from '../../base/limits.ts';
import { PauseCounter, type Steps } from '../../base/steps.ts';
import {
  type Checkpoint,
  type Clear,
  type Expire,
  type Grant,
  type NewLease,
  NO_LEASE,
  type Revoke,
  type StampedLease,
} from '../store/commands/command.ts';
import type { DoneResult, GrantResult, RejectionReason } from '../store/commands/outcome.ts';
import { deleteCauses } from '../store/mvcc/delete-cause.ts';
import { type KvStore, type Rejection, rejectWith } from '../store/mvcc/kv-store.ts';
import type { Lessor } from './lessor.ts';

const TTL_MS_MAX = leaseTtlSecondsMax * 1000;

type RevokeCause = 'expired' | 'revoked';

export interface Revocation {
  /** `emptied` means that a key-bound lease lost its last key. */
  readonly cause: RevokeCause | 'emptied';
  readonly keyCount: number;
  /** The revision that deleted its keys, or 0 if it had none. */
  readonly revision: number;
}

/**
 * Receives lease changes while an entry is applied. `onRevoked` is called before the removal, whatever its cause, while
 * the slot can still be read. The other methods are called after the change.
 */
export interface LeaseObserver {
  onGranted(slot: number): void;
  onRevoked(slot: number, revocation: Revocation): void;
  onCheckpointed(slot: number): void;
  onCleared(slot: number): void;
}

type Observer = LeaseObserver | undefined;

/**
 * Grants a lease. The API layer chooses an id and clamps the TTL before it proposes a grant. A command with id 0 or a
 * TTL out of bounds is therefore malformed, and is rejected with the nearest existing reason.
 */
export function applyGrant(lessor: Lessor, { id, ttlMs }: Grant, observer: Observer): GrantResult | Rejection {
  const rejection = validateGrant(lessor, { id, ttlMs });
  if (rejection !== undefined) return rejectWith(rejection);
  const slot = lessor.grant(id, ttlMs);
  observer?.onGranted(slot);
  return { type: 'grant', id, ttlMs };
}

/** Returns the reason why the lease cannot be granted as the last of `count` new leases, if there is one. */
export function validateGrant(lessor: Lessor, { id, ttlMs }: NewLease, count = 1): RejectionReason | undefined {
  if (id === NO_LEASE) return 'leaseNotFound';
  if (ttlMs < 1 || ttlMs > TTL_MS_MAX) return 'leaseTtlTooLarge';
  if (lessor.slotOf(id) !== NO_SLOT) return 'leaseExists';
  // Slots are reused, so this limit also keeps them within the range of the stored format.
  return lessor.count + count > leasesMax ? 'noSpace' : undefined;
}

/** Applies a client's revoke, whatever the stamp. Deletes the lease and its keys in one revision, in steps if many. */
export function applyRevoke(
  lessor: Lessor,
  kv: KvStore,
  { id }: Revoke,
  observer: Observer,
): DoneResult | Rejection | Steps<DoneResult> {
  const slot = lessor.slotOf(id);
  if (slot === NO_SLOT) return rejectWith('leaseNotFound');
  if (lessor.keyCountAt(slot) > kv.changesPerStep) return revokeLeaseInSteps(lessor, kv, slot, 'revoked', observer);
  revokeLease(lessor, kv, slot, 'revoked', observer);
  return { type: 'done', touched: 1 };
}

/** The cost of removing a lease, relative to that of deleting a key. */
const leaseRemovalCost = 1 / 16;

/** Revokes the leases that the primary found expired, each in its own revision. */
export function* applyExpire(lessor: Lessor, kv: KvStore, { leases }: Expire, observer: Observer): Steps<DoneResult> {
  const pauses = new PauseCounter(kv.changesPerStep);
  let touched = 0;
  for (const lease of leases) {
    const slot = findStampedSlot(lessor, lease);
    if (slot === NO_SLOT) continue;
    const keyCount = lessor.keyCountAt(slot);
    if (keyCount > kv.changesPerStep) yield* revokeLeaseInSteps(lessor, kv, slot, 'expired', observer);
    else revokeLease(lessor, kv, slot, 'expired', observer);
    touched += 1;
    if (pauses.due(leaseRemovalCost + keyCount)) yield;
  }
  return { type: 'done', touched };
}

/** Stores the remaining TTL of leases. Ignores values out of bounds (L6). */
export function applyCheckpoint(lessor: Lessor, { leases }: Checkpoint, observer: Observer): DoneResult {
  return updateMatching(lessor, leases, (slot, { remainingMs }) => {
    if (remainingMs < 1 || remainingMs > lessor.grantedMsAt(slot)) return false;
    lessor.checkpoint(slot, remainingMs);
    observer?.onCheckpointed(slot);
    return true;
  });
}

/** Removes the checkpoints of leases. Each gets a new stamp, which invalidates commands that carry the old one. */
export function applyClear(lessor: Lessor, { leases }: Clear, observer: Observer): DoneResult {
  return updateMatching(lessor, leases, (slot) => {
    if (lessor.remainingMsAt(slot) === 0) return false;
    lessor.clearCheckpoint(slot);
    observer?.onCleared(slot);
    return true;
  });
}

/** Deletes the lease's keys in one revision, in byte order, then the lease; without keys there is no revision (L5). */
function revokeLease(lessor: Lessor, kv: KvStore, slot: number, cause: RevokeCause, observer: Observer): void {
  const before = kv.revisions.current;
  const keys = lessor.keysAt(slot);
  const id = lessor.idAt(slot);
  for (const key of keys) kv.delete(key, deleteCauses[cause], id);
  const revision = keys.length > 0 ? before + 1 : 0;
  finishRevoke(lessor, kv, slot, { cause, keyCount: keys.length, revision }, observer);
}

/** Like `revokeLease`, for a lease with more keys than one step may delete. */
function* revokeLeaseInSteps(
  lessor: Lessor,
  kv: KvStore,
  slot: number,
  cause: RevokeCause,
  observer: Observer,
): Steps<DoneResult> {
  const revision = kv.revisions.current + 1;
  const keyCount = lessor.keyCountAt(slot);
  const pauses = new PauseCounter(kv.changesPerStep);
  const id = lessor.idAt(slot);
  for (const key of yield* lessor.readKeysInSteps(slot)) {
    kv.delete(key, deleteCauses[cause], id);
    if (pauses.due()) yield;
  }
  finishRevoke(lessor, kv, slot, { cause, keyCount, revision }, observer);
  return { type: 'done', touched: 1 };
}

/** Removes a lease whose keys have been deleted, and commits the revision of those deletes. */
function finishRevoke(lessor: Lessor, kv: KvStore, slot: number, revocation: Revocation, observer: Observer): void {
  observer?.onRevoked(slot, revocation);
  const revision = revocation.revision === 0 ? kv.revisions.current : revocation.revision;
  lessor.revoke(slot);
  kv.revisions.commit();
  assert(kv.revisions.current === revision, 'L5: a revoke must create one revision, or none without keys');
}

/** Calls `update`, in order, for each lease whose stamp still matches (L8), and counts those that it changed. */
function updateMatching<L extends StampedLease>(
  lessor: Lessor,
  leases: readonly L[],
  update: (slot: number, lease: L) => boolean,
): DoneResult {
  let touched = 0;
  for (const lease of leases) {
    const slot = findStampedSlot(lessor, lease);
    if (slot !== NO_SLOT && update(slot, lease)) touched += 1;
  }
  return { type: 'done', touched };
}

/** Returns the slot of the lease if its stamp still matches (L8), and otherwise `NO_SLOT`. */
function findStampedSlot(lessor: Lessor, { id, stamp }: StampedLease): number {
  const slot = lessor.slotOf(id);
  return slot === NO_SLOT || lessor.stampAt(slot) !== stamp ? NO_SLOT : slot;
}
