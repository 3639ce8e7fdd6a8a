/**
 * etcd's Lock service, built on `LockQueues`. The create revision of the lock key is the fencing token (F1, F3). Every error has code
 * Unknown, as in etcd. Invariants (docs/internals/invariants.md): F1 (fencing tokens increase), F3 (one owner per lock).
 */

import { emptyBytes } from '../../base/bytes.ts';
import type { ServiceMethods } from '../access-levels.ts';
import { ResponseHeaders } from '../header.ts';
import { checkDeleteRange } from '../kv/validate.ts';
import type { Member } from '../member.ts';
import { unary, write } from '../method.ts';
import type { Sparse } from '../wire/codec.ts';
import { normalizeBytes } from '../wire/convert.ts';
import { rpcError, withUnknownCode } from '../wire/errors.ts';
import { toBigInt } from '../wire/int64.ts';
import { type LockResponse, lockWire } from '../wire/lock-messages.ts';
import type { Acquisition } from './acquire-call.ts';
import type { LockQueues } from './queues.ts';

export function lockService(member: Member, queues: LockQueues): ServiceMethods {
  const headers = new ResponseHeaders(member);
  const toResponse = (acquisition: Acquisition | 'gone'): Sparse<LockResponse> => {
    if (acquisition === 'gone') throw rpcError('sessionExpired');
    return { header: headers.at(acquisition.acquireRevision), key: acquisition.key };
  };
  return {
    '/v3lockpb.Lock/Lock': unary(lockWire.LockRequest, lockWire.LockResponse, (message, ctx, bytes) =>
      withUnknownCode(() => {
        const lease = toBigInt(message.lease);
        const request = { name: normalizeBytes(message.name), lease, value: emptyBytes, replacesValue: false, bytes };
        return queues.acquire(request, ctx).then(toResponse);
      }),
    ),
    '/v3lockpb.Lock/Unlock': unary(lockWire.UnlockRequest, lockWire.UnlockResponse, ({ key }, ctx, bytes) =>
      withUnknownCode(async () => {
        const request = { key, rangeEnd: emptyBytes, prevKv: false };
        checkDeleteRange(request);
        const { revision } = await write(member, { type: 'deleteRange', ...request }, 'deleteRange', ctx, bytes);
        return { header: headers.at(revision) };
      }),
    ),
  };
}
