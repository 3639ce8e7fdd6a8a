/** Finds out which leases belong to locks, from the keys that commands put and from those that leases have. */
import { byteString } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import { parseLockKey } from '../../../proto/lock-key.ts';
import type { Lessor } from '../../lessor/lessor.ts';
import { type Command, NO_LEASE, type Put, type TxnOp } from '../../store/commands/command.ts';
import type { KeyVersion } from '../../store/mvcc/memory/key-version.ts';

/** Whether `test` holds for a put with a lease, in any branch of the command. */
export function someLeasedPut(command: Command | TxnOp, test: (put: Put) => boolean): boolean {
  if (command.type === 'put') return command.lease !== NO_LEASE && test(command);
  if (command.type !== 'txn') return false;
  for (const op of command.success) if (someLeasedPut(op, test)) return true;
  for (const op of command.failure) if (someLeasedPut(op, test)) return true;
  return false;
}

export function putsLockKey({ key, lease }: Put): boolean {
  return parseLockKey(byteString(key), lease) !== undefined;
}

export function isLockKey({ key, lease, version }: KeyVersion): boolean {
  return parseLockKey(key, lease, version > 1) !== undefined;
}

/** The longest TTL of the locks that an applied command asks for, or `floorMs` if none is longer. */
export function longestLockTtlMs(command: Command, lessor: Lessor, floorMs: number): number {
  let longestMs = floorMs;
  someLeasedPut(command, (put) => {
    const slot = lessor.slotOf(put.lease);
    const ttlMs = slot === NO_SLOT ? 0 : lessor.grantedMsAt(slot);
    if (ttlMs > longestMs && putsLockKey(put)) longestMs = ttlMs;
    return false;
  });
  return longestMs;
}
