/** Implements `client.unlock`, which deletes the keys of a lock's holders. */

import { administrative } from '../../proto/administrative.ts';
import { mayBeData } from '../../proto/lock-key.ts';
import { usageError } from '../arguments/check.ts';
import { Deadline } from '../deadline.ts';
import { LeaseError } from '../errors.ts';
import type { LeaseParts } from '../lease/lease.ts';
import { escapeControls } from '../listing/escape.ts';
import { encodeIdentity } from '../listing/identity.ts';
import type { LockHolder } from '../listing/read.ts';
import { decodeUtf8 } from '../listing/text.ts';
import type { CallSettings } from '../transport/calls.ts';
import { concatBytes, type KeyLike, toBytes } from '../values.ts';
import type { Cleanup } from './cleanup.ts';
import { isDirectlyUnder, queueRange } from './queue-txns.ts';
import { scanLocks } from './scan.ts';

/** Options of `client.unlock`. */
export interface UnlockOptions extends CallSettings {
  /** Releases only the acquisition with this fencing token, given as a bigint or in decimal digits. */
  readonly token?: bigint | string;
}

export const unlockUsage = 'await client.unlock(name, { token, timeout, signal }?)';

/** `caller` identifies this process for `leasectl why`. */
export async function unlock(
  parts: LeaseParts & { readonly cleanup: Cleanup; readonly caller: string },
  name: KeyLike,
  options: UnlockOptions,
): Promise<readonly LockHolder[]> {
  const { context, cleanup, caller } = parts;
  // A token that is undefined by mistake must not release whoever holds the lock.
  if ('token' in options && !/^[1-9]\d*$/.test(String(options.token))) {
    throw usageError("token must be a holder's fencing token; omit it to release every holder", unlockUsage);
  }
  const token = options.token === undefined ? undefined : BigInt(options.token);
  const queue = queueRange(name, toBytes(''));
  const deadline = Deadline.of(context, options);
  const released: LockHolder[] = [];
  const scanning = { ...options, timeout: deadline.timeoutMs, prefix: queue.key };
  for await (const { holders } of scanLocks(parts, scanning, { withoutHeld: true })) {
    const own = holders.filter(({ key }) => isDirectlyUnder(queue, key));
    const doubtful = own.find(({ key, lease }) => mayBeData(decodeUtf8(key), lease));
    if (token === undefined && doubtful !== undefined) throw mayBeDataError(doubtful);
    for (const holder of own) {
      if (token !== undefined && holder.token !== token) continue;
      // The value of an election's key or of another client's lock is not ours to change.
      const { host, pid, label, slot } = holder;
      // The slot stays claimed if the deletion fails.
      const lastValue = host === undefined ? undefined : encodeIdentity({ host, pid, label, slot, unlockedBy: caller });
      const key = concatBytes(context.namespace, holder.key);
      const deletion = { key, token: holder.token, lastValue };
      if (await cleanup.delete(deletion, { deadline }, administrative)) released.push(holder);
    }
  }
  return released;
}

/** `leasectl unlock` reads the holder from the cause, and replaces what follows the last semicolon. */
function mayBeDataError(holder: LockHolder): LeaseError {
  const key = escapeControls(JSON.stringify(decodeUtf8(holder.key)));
  const problem = `the key ${key} blocks the lock, but may be data or a resumed election, so nothing was deleted`;
  const remedy = `to delete it, call unlock with { token: ${holder.token}n }`;
  return new LeaseError('invalid_argument', `${problem}; ${remedy}`, { cause: holder });
}
