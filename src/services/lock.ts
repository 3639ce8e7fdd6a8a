/**
 * etcd's Lock service on the queue of `services/queues.ts`, with empty values. Every error has code Unknown, as in etcd. F1, F3: the key's
 * create revision is the fencing token.
 */

import { emptyBytes } from '../base/bytes.ts';
import type { Sparse } from '../wire/codec.ts';
import { bytesOf } from '../wire/convert.ts';
import { rpcError, unknownErrors } from '../wire/errors.ts';
import { bigintOf } from '../wire/int64.ts';
import { type LockResponse, queueWire } from '../wire/queue-messages.ts';
import { Headers } from './header.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';
import type { Turn } from './queue-call.ts';
import type { Queues } from './queues.ts';
import { checkDeleteRange } from './validate.ts';
import { write } from './write.ts';

export function lockService(member: Member, queues: Queues): Served {
  const headers = new Headers(member);
  const answerOf = (turn: Turn | 'gone'): Sparse<LockResponse> => {
    if (turn === 'gone') throw rpcError('sessionExpired');
    return { header: headers.at(turn.foundAt), key: turn.key };
  };
  return {
    '/v3lockpb.Lock/Lock': unary(queueWire.LockRequest, queueWire.LockResponse, (message, ctx, bytes) =>
      unknownErrors(() => {
        const lease = bigintOf(message.lease);
        const request = { name: bytesOf(message.name), lease, value: emptyBytes, proclaims: false, bytes };
        return queues.turn(request, ctx).then(answerOf);
      }),
    ),
    '/v3lockpb.Lock/Unlock': unary(queueWire.UnlockRequest, queueWire.UnlockResponse, ({ key }, ctx, bytes) =>
      unknownErrors(async () => {
        const request = { key, rangeEnd: emptyBytes, prevKv: false };
        checkDeleteRange(request);
        const { revision } = await write(member, { type: 'deleteRange', ...request }, 'deleteRange', ctx, bytes);
        return { header: headers.at(revision) };
      }),
    ),
  };
}
