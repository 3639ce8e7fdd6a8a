/** A method with a guard in front of it, which refuses calls before the method sees them. */
import type { RpcError } from '../wire/errors.ts';
import type { CallContext, Method, Outgoing } from '../wire/transport.ts';

export interface Guard {
  /** Why a call is refused; undefined if it is admitted. Only unary calls bring their request. */
  readonly refusal: (ctx: CallContext, request?: Uint8Array) => RpcError | undefined;
  /** Called with each admitted stream before its method. */
  readonly admitted?: (outgoing: Outgoing, ctx: CallContext) => void;
}

export function guarded(method: Method, { refusal, admitted }: Guard): Method {
  const admits = (outgoing: Outgoing, ctx: CallContext): boolean => {
    const refused = refusal(ctx);
    if (refused === undefined) admitted?.(outgoing, ctx);
    else outgoing.fail(refused);
    return refused === undefined;
  };
  switch (method.kind) {
    case 'unary':
      return {
        kind: 'unary',
        call: (request, ctx, reply) => {
          const refused = refusal(ctx, request);
          if (refused === undefined) method.call(request, ctx, reply);
          else reply.failed(refused);
        },
      };
    case 'serverStream':
      return {
        kind: 'serverStream',
        call: (request, outgoing, ctx) => {
          if (admits(outgoing, ctx)) method.call(request, outgoing, ctx);
        },
      };
    case 'bidi':
      return {
        kind: 'bidi',
        call: (incoming, outgoing, ctx) => {
          if (admits(outgoing, ctx)) method.call(incoming, outgoing, ctx);
        },
      };
  }
}
