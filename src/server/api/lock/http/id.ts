/**
 * The ID of an HTTP lock: its key in base64url, a dot, and its token. Any member can act on it without a lookup, and it
 * needs no quoting in JSON or a shell. It is no secret: the caller's permission on the key decides.
 */
import { asBuffer, byteString } from '../../../../base/bytes.ts';
import type { LeaseId } from '../../../../core/store/commands/command.ts';
import { leaseOfLockKey } from '../../../../proto/lock-key.ts';
import { detailedError } from '../../wire/errors.ts';

export interface LockId {
  readonly key: Uint8Array;
  readonly token: number;
  readonly lease: LeaseId;
}

const idPattern = /^([\w-]{1,2000})\.([1-9]\d{0,15})$/;

export function formatLockId({ key, token }: LockId): string {
  return `${asBuffer(key).toString('base64url')}.${token}`;
}

/** Throws `RpcError`. */
export function parseLockId(id: string): LockId {
  const [, encodedKey = '', token] = idPattern.exec(id) ?? [];
  const key = Buffer.from(encodedKey, 'base64url');
  const lease = leaseOfLockKey(byteString(key));
  if (lease === undefined || !Number.isSafeInteger(Number(token))) {
    throw detailedError('badLockRequest', '"id" must be the "id" that acquire has returned');
  }
  return { key, token: Number(token), lease };
}
