/** Makes methods of typed calls: decode, call, encode. */

import type { Sparse, WireType } from '../wire/codec.ts';
import { rpcError } from '../wire/errors.ts';
import { measured } from '../wire/long-answer.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { Answer, CallContext, Method } from '../wire/transport.ts';

/** A unary method. `requestBytes` is the encoded size of the request. */
export function unary<Request, Answer>(
  request: WireType<Request>,
  answer: WireType<Answer>,
  call: (message: Request, ctx: CallContext, requestBytes: number) => Promise<Sparse<Answer>>,
): Method {
  return {
    kind: 'unary',
    call: async (bytes, ctx) => {
      if (ctx.unread) throw rpcError('tooManyRequests');
      const message = await call(request.decode(bytes), ctx, bytes.length);
      const encoded = answer.encode(message);
      readTurns.spent(encoded.length);
      return encoded;
    },
  };
}

/**
 * The same for a `call` that encodes its answer itself (`wire/answer-encode.ts`, `wire/long-kv-answers.ts`), and passes one that may be
 * large through `weighed`. It adds no promise: each is some 500 bytes that live as long as the call.
 */
export function hotUnary<Request>(
  request: WireType<Request>,
  call: (message: Request, ctx: CallContext, requestBytes: number) => Promise<Answer>,
): Method {
  return {
    kind: 'unary',
    call: (bytes, ctx) => {
      try {
        if (ctx.unread) throw rpcError('tooManyRequests');
        return call(request.decode(bytes), ctx, bytes.length);
      } catch (error) {
        return Promise.reject(error);
      }
    },
  };
}

/** Counts an answer against the turn, and finds the length of a long one. */
export function weighed(answer: Answer, ctx: CallContext): Uint8Array | Promise<Answer> {
  if (!(answer instanceof Uint8Array))
    return measured(answer, ctx.peer).then((made) => (made instanceof Uint8Array ? weighed(made, ctx) : made));
  readTurns.spent(answer.length);
  return answer;
}
