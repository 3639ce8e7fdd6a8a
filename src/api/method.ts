/**
 * Building blocks for RPC handlers: adapters that decode the request and encode the response, and `write`, which proposes a command to the
 * Raft log and returns its result.
 */

import { unreachable } from '../base/assert.ts';
import type { Command } from '../state/commands/command.ts';
import { isPlainPut, type Outcome, type Result } from '../state/commands/outcome.ts';
import type { Member } from './member.ts';
import type { Sparse, WireType } from './wire/codec.ts';
import { measureResponse } from './wire/encode/large-response.ts';
import { rejectionError, rpcError } from './wire/errors.ts';
import { readScheduler } from './wire/read-scheduler.ts';
import type { CallContext, Method, Reply, UnaryResponse } from './wire/transport.ts';
import { ChainedWaiter, type MaybePromise, settle, toPromise, type Waiter } from './wire/waiter.ts';

/** Creates a unary method from an async handler. `requestBytes` is the encoded size of the request. */
export function unary<Request, Response>(
  request: WireType<Request>,
  response: WireType<Response>,
  handler: (message: Request, ctx: CallContext, requestBytes: number) => Promise<Sparse<Response>>,
): Method {
  return encodedUnary(request, async (message, ctx, requestBytes) => {
    const encoded = response.encode(await handler(message, ctx, requestBytes));
    readScheduler.charge(encoded.length);
    return encoded;
  });
}

/** Like `unary`, for a handler that encodes its own response. It must pass a potentially large response through `accountResponse`. */
export function encodedUnary<Request>(
  request: WireType<Request>,
  handler: (message: Request, ctx: CallContext, requestBytes: number) => Promise<UnaryResponse>,
): Method {
  return callbackUnary(request, (message, ctx, reply, requestBytes) =>
    settle(reply, handler(message, ctx, requestBytes)),
  );
}

/** Like `encodedUnary`, but without promises, for the busiest methods. `handler` may throw only before it has passed `reply` on. */
export function callbackUnary<Request>(
  request: WireType<Request>,
  handler: (message: Request, ctx: CallContext, reply: Reply, requestBytes: number) => void,
): Method {
  return {
    kind: 'unary',
    call: (bytes, ctx, reply) => {
      if (ctx.isBacklogged) throw rpcError('tooManyRequests');
      handler(request.decode(bytes), ctx, reply, bytes.length);
    },
  };
}

/** Charges a response to the byte limit per event loop iteration (`ReadScheduler`). A `LargeResponse` is measured first. */
export function accountResponse(response: UnaryResponse, ctx: CallContext): MaybePromise<UnaryResponse> {
  if (!(response instanceof Uint8Array))
    return measureResponse(response, ctx.peer).then((sized) =>
      sized instanceof Uint8Array ? accountResponse(sized, ctx) : sized,
    );
  readScheduler.charge(response.length);
  return response;
}

/** A txn result with more responses than this counts as large without further inspection. */
const inspectedResponsesMax = 512;

export interface WriteResult<Type extends Result['type']> {
  readonly result: Extract<Result, { type: Type }>;
  readonly revision: number;
}

/** Proposes a command and resolves with its result, which must be of `type`. Rejects if the state machine rejects the command. */
export function write<Type extends Result['type']>(
  member: Member,
  command: Command,
  type: Type,
  ctx: CallContext,
  requestBytes: number,
): Promise<WriteResult<Type>> {
  return toPromise((waiter) => writeFor(waiter, member, command, type, ctx, requestBytes, (written) => written));
}

/**
 * The callback form of `write`: the waiter receives what `next` returns for the result. Throws if `requestBytes` exceeds the limit for log
 * entries (etcd: MaxRequestBytes), which is lower than the transport's limit.
 */
export function writeFor<Type extends Result['type'], Response>(
  waiter: Waiter<Response>,
  member: Member,
  command: Command,
  type: Type,
  ctx: CallContext,
  requestBytes: number,
  next: (written: WriteResult<Type>, ctx: CallContext) => MaybePromise<Response>,
): void {
  if (requestBytes > member.options.maxRequestBytes) throw rpcError('requestTooLarge');
  const onApplied = (outcome: Outcome): MaybePromise<Response> => {
    const written = unwrapOutcome(outcome, type);
    // A read is rejected if its client has many unread responses, but this command has taken effect and must get its response. A large
    // response only waits for `ReadScheduler`, which limits the bytes encoded per event loop iteration.
    return mayBeLarge(written.result) ? readScheduler.submit(ctx.peer, () => next(written, ctx)) : next(written, ctx);
  };
  member.proposeFor(new ChainedWaiter(waiter, onApplied), command, ctx);
}

/** Returns the result of a command, or throws its rejection as an `RpcError`. */
function unwrapOutcome<Type extends Result['type']>(outcome: Outcome, type: Type): WriteResult<Type> {
  if (!outcome.ok) throw rejectionError(outcome.reason);
  const { result, revision } = outcome;
  if (!hasType(result, type)) throw new Error(`expected a ${type} result, got ${result.type}`);
  return { result, revision };
}

function hasType<Type extends Result['type']>(result: Result, type: Type): result is Extract<Result, { type: Type }> {
  return result.type === type;
}

/** Whether the response may contain stored keys and values, or many nested responses. */
function mayBeLarge(result: Result): boolean {
  if (result.type === 'grant' || isPlainPut(result)) return false;
  let left = inspectedResponsesMax;
  const visit = (each: Result): boolean => {
    switch (each.type) {
      case 'put':
        return !isPlainPut(each);
      case 'deleteRange':
        return each.deleted > 0;
      case 'range':
        return each.count > 0;
      case 'txn':
        return each.responses.some((inner) => --left < 0 || visit(inner));
      case 'grant':
      case 'done':
        return false;
      default:
        return unreachable(each);
    }
  };
  return visit(result);
}
