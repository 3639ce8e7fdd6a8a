/**
 * Building blocks for RPC handlers: adapters that decode the request and encode the response, and `write`, which
 * proposes a command to the Raft log and returns its result.
 */

import type { Command } from '../../core/store/commands/command.ts';
import type { Result } from '../../core/store/commands/outcome.ts';
import type { Method, Outgoing, UnaryResponse } from '../../transport/rpc/service.ts';
import { settle } from '../../transport/rpc/waiter.ts';
import type { Metrics } from '../metrics/metrics.ts';
import type { Admission } from './admission/admission.ts';
import type { AuditLog } from './audit/log.ts';
import { checkTeamCommand } from './auth/team-leases.ts';
import type { CallContext } from './call-context.ts';
import type { ResponseHeaders } from './header.ts';
import type { Member } from './member.ts';
import type { Sparse, WireType } from './wire/codec.ts';
import { rejectionError, rpcError, toRpcError } from './wire/errors.ts';
import { type Message, type RpcName, wire } from './wire/messages.ts';

/** What the services and interceptors of a client port share. */
export interface Api {
  readonly member: Member;
  readonly headers: ResponseHeaders;
  readonly admission: Admission;
  readonly metrics: Metrics;
  readonly audit: AuditLog;
  /** Called with unexpected errors. */
  readonly onBug: (error: unknown) => void;
}

/** Wraps the method with the given full name. */
export type Interceptor = (method: Method, name: string) => Method;

/** `requestBytes` is the encoded size of the request. */
export type UnaryHandler<Name extends RpcName> = (
  message: Message<`${Name}Request`>,
  ctx: CallContext,
  requestBytes: number,
) => Promise<Sparse<Message<`${Name}Response`>>>;

/** Creates a unary method whose messages are `<name>Request` and `<name>Response`. */
export function unary<Name extends RpcName>(name: Name, handler: NoInfer<UnaryHandler<Name>>): Method {
  const request = wire[`${name}Request`] as WireType<unknown>;
  const response = wire[`${name}Response`] as WireType<unknown>;
  return encodedUnary(request, async (message, ctx, requestBytes) => {
    return response.encode(await handler(message as Message<`${Name}Request`>, ctx, requestBytes));
  });
}

/** Like `unary`, for a handler that encodes its own response. */
export function encodedUnary<Request>(
  request: WireType<Request>,
  handler: (message: Request, ctx: CallContext, requestBytes: number) => Promise<UnaryResponse>,
): Method {
  return {
    kind: 'unary',
    call: (bytes, ctx, reply) => {
      if (ctx.isBacklogged) throw rpcError('tooManyRequests');
      settle(reply, handler(request.decode(bytes), ctx, bytes.length));
    },
  };
}

/** Creates a server stream that ends when `send` settles. */
export function serverStream(
  { onBug }: Api,
  send: (request: Uint8Array, outgoing: Outgoing, ctx: CallContext) => Promise<void>,
): Method {
  return {
    kind: 'serverStream',
    call: (request, outgoing, ctx) =>
      send(request, outgoing, ctx).then(
        () => outgoing.end(),
        (error: unknown) => outgoing.fail(toRpcError(error, onBug)),
      ),
  };
}

export interface ResultAtRevision<T> {
  readonly result: T;
  /** The store's revision when the read began, or after the write. */
  readonly revision: number;
}

export type WriteResult<Type extends Result['type']> = ResultAtRevision<Extract<Result, { type: Type }>>;

/**
 * Proposes a command and resolves with its result, which must be of `type`. Rejects if the state machine rejects the
 * command, or if `requestBytes` exceeds the limit for log entries (etcd: MaxRequestBytes).
 */
export async function write<Type extends Result['type']>(
  member: Member,
  command: Command,
  type: Type,
  ctx: CallContext,
  requestBytes: number,
): Promise<WriteResult<Type>> {
  if (requestBytes > member.options.maxRequestBytes) throw rpcError('requestTooLarge');
  if (ctx.caller !== undefined) checkTeamCommand(member, ctx.caller, command);
  const outcome = await member.propose(command, ctx);
  if (!outcome.ok) throw rejectionError(outcome.reason);
  const { result, revision } = outcome;
  if (result.type !== type) throw new Error(`expected a ${type} result, got ${result.type}`);
  return { result, revision } as WriteResult<Type>;
}
