/**
 * The wait after a recovery. A cluster that has lost the end of its history does not know the locks that were acquired
 * in it, and their holders believe in them for up to one TTL. So it grants no lock for that long, and serves everything
 * else (docs/internals/recovery.md).
 *
 * Programs such as Patroni build their own locks from a key with a lease, which we cannot tell from other data. Every
 * put with a lease therefore waits too, but for a minute at most.
 *
 * The state has no clock, so the leader records the time that is left (`core/node/recovery.ts`).
 * Invariants: S16 (a recovery waits for the TTLs), D1 (replicas have identical state).
 */
import { NO_SLOT } from '../../base/collections/id-table.ts';
import { keysPerStep, PauseCounter, type Steps } from '../../base/steps.ts';
import type { LeaseObserver } from '../lessor/apply.ts';
import type { Lessor } from '../lessor/lessor.ts';
import type { BeginWait, Command, LeaseId } from '../store/commands/command.ts';
import type { DoneResult } from '../store/commands/outcome.ts';
import type { Scalars } from '../store/scalars.ts';
import { isLockKey, putsLockKey, someLeasedPut } from './lock/lock-leases.ts';

/** However long the TTLs in the data are, keys that are not locks wait no longer. */
const leasedKeysWaitMsMax = 60_000;

/** Why a command must wait: it puts a lock's key, or any key with a lease. */
export type WaitReason = 'locksWait' | 'leasedKeysWait';

/** Returns the reason if the wait rejects the command. */
export function checkWait(scalars: Scalars, command: Command): WaitReason | undefined {
  const leftMs = scalars.get('waitLeftMs');
  if (leftMs === 0) return undefined;
  // Both branches count. Go's mutex acquires without a put if its key is there, and a backup may have restored that.
  if (someLeasedPut(command, putsLockKey)) return 'locksWait';
  const holdsLeasedKeys = leftMs > scalars.get('leasedKeysFreeAtMs');
  return holdsLeasedKeys && someLeasedPut(command, () => true) ? 'leasedKeysWait' : undefined;
}

/**
 * Whether a renewal of the lease must fail. A session from before the recovery may have acquired a lock that is lost,
 * and Go's mutex believes in its lock for as long as the lease is renewed. Such a lease is left to expire.
 */
export function mayHoldLostLock(scalars: Scalars, lessor: Lessor, id: LeaseId): boolean {
  if (scalars.get('waitLeftMs') === 0) return false;
  const slot = lessor.slotOf(id);
  if (slot === NO_SLOT || lessor.stampAt(slot) > scalars.get('waitStamp')) return false;
  return lessor.grantedMsAt(slot) <= scalars.get('waitTotalMs');
}

export function* applyBeginWait(
  { lessor, scalars }: { readonly lessor: Lessor; readonly scalars: Scalars },
  command: BeginWait,
  revision: number,
  observer: LeaseObserver | undefined,
): Steps<DoneResult> {
  const longest = yield* prepareLeases(lessor, observer);
  scalars.set('lockTtlMs', Math.max(scalars.get('lockTtlMs'), longest.lockMs));
  let { locksMs, leasedKeysMs } = command;
  if (!command.isExact) {
    leasedKeysMs = Math.max(leasedKeysMs, Math.min(longest.anyMs, leasedKeysWaitMsMax));
    locksMs = Math.max(locksMs, leasedKeysMs, longest.keylessMs, scalars.get('lockTtlMs'), scalars.get('waitLeftMs'));
  }
  scalars.set('waitTotalMs', locksMs);
  scalars.set('waitLeftMs', locksMs);
  scalars.set('leasedKeysFreeAtMs', Math.max(0, locksMs - leasedKeysMs));
  scalars.set('waitStamp', lessor.lastStamp);
  scalars.set('recoveryRevision', revision);
  scalars.set('recoveryTimeMs', command.timeMs);
  return { type: 'done', touched: 1 };
}

/** The longest TTLs of all leases, of those with a lock, and of those without keys, which are idle sessions. */
type LongestTtls = Record<'anyMs' | 'lockMs' | 'keylessMs', number>;

/**
 * Returns the longest TTLs, and gives each lock its full TTL again. Its holder may have renewed after the checkpoint
 * in our data, so an expiry by that checkpoint would hand the lock to a waiter too early.
 */
function* prepareLeases(lessor: Lessor, observer: LeaseObserver | undefined): Steps<LongestTtls> {
  const longest: LongestTtls = { anyMs: 0, lockMs: 0, keylessMs: 0 };
  const checkpointed: number[] = [];
  const pauses = new PauseCounter(keysPerStep);
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (pauses.due()) yield;
    if (!lessor.isLive(slot)) continue;
    const ttlMs = lessor.grantedMsAt(slot);
    longest.anyMs = Math.max(longest.anyMs, ttlMs);
    if (lessor.keyCountAt(slot) === 0) longest.keylessMs = Math.max(longest.keylessMs, ttlMs);
    if (!(yield* hasLock(lessor, slot, pauses))) continue;
    longest.lockMs = Math.max(longest.lockMs, ttlMs);
    if (lessor.remainingMsAt(slot) > 0) checkpointed.push(slot);
  }
  // The new stamps follow the order of the old ones.
  for (const slot of checkpointed.sort((a, b) => lessor.stampAt(a) - lessor.stampAt(b))) {
    lessor.clearCheckpoint(slot);
    observer?.onCleared(slot);
  }
  return longest;
}

function* hasLock(lessor: Lessor, slot: number, pauses: PauseCounter): Steps<boolean> {
  const keys = lessor.keyCountAt(slot) > 1 ? yield* lessor.readKeysInSteps(slot) : lessor.keysAt(slot);
  for (const version of keys) {
    if (isLockKey(version)) return true;
    if (pauses.due()) yield;
  }
  return false;
}

/** Lowers the time that is left. A late or repeated command changes nothing. */
export function applyShortenWait(scalars: Scalars, leftMs: number): DoneResult {
  const isShorter = leftMs < scalars.get('waitLeftMs');
  if (isShorter) scalars.set('waitLeftMs', leftMs);
  return { type: 'done', touched: Number(isShorter) };
}
