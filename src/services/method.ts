/** Makes methods of typed calls: decode, call, encode. */

import type { Sparse, WireType } from '../wire/codec.ts';
import { rpcError } from '../wire/errors.ts';
import { measured } from '../wire/long-answer.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { Answer, CallContext, Method, Reply } from '../wire/transport.ts';
import { type Soon, settle } from '../wire/waiter.ts';

/** A unary method. `requestBytes` is the encoded size of the request. */
export function unary<Request, Answer>(
  request: WireType<Request>,
  answer: WireType<Answer>,
  call: (message: Request, ctx: CallContext, requestBytes: number) => Promise<Sparse<Answer>>,
): Method {
  return encodingUnary(request, async (message, ctx, requestBytes) => {
    const encoded = answer.encode(await call(message, ctx, requestBytes));
    readTurns.spent(encoded.length);
    return encoded;
  });
}

/**
 * The same for a `call` that encodes its answer itself (`wire/answer-encode.ts`, `wire/long-kv-answers.ts`), and passes one that may be
 * large through `weighed`.
 */
export function encodingUnary<Request>(
  request: WireType<Request>,
  call: (message: Request, ctx: CallContext, requestBytes: number) => Promise<Answer>,
): Method {
  return hotUnary(request, (message, ctx, reply, requestBytes) => settle(reply, call(message, ctx, requestBytes)));
}

/** The same without promises, for the busiest methods. `call` may throw, before it has passed `reply` on. */
export function hotUnary<Request>(
  request: WireType<Request>,
  call: (message: Request, ctx: CallContext, reply: Reply, requestBytes: number) => void,
): Method {
  return {
    kind: 'unary',
    call: (bytes, ctx, reply) => {
      if (ctx.unread) throw rpcError('tooManyRequests');
      call(request.decode(bytes), ctx, reply, bytes.length);
    },
  };
}

/** Counts an answer against the turn, and finds the length of a long one. */
export function weighed(answer: Answer, ctx: CallContext): Soon<Answer> {
  if (!(answer instanceof Uint8Array))
    return measured(answer, ctx.peer).then((made) => (made instanceof Uint8Array ? weighed(made, ctx) : made));
  readTurns.spent(answer.length);
  return answer;
}
