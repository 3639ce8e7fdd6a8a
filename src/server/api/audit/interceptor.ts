/** Logs each administrative act that has taken effect, or may have. */
import type { Reply } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';
import type { Api, Interceptor } from '../method.ts';
import { toRpcError } from '../wire/errors.ts';
import { type Act, acts } from './acts.ts';

/** After an error with one of these codes, the command may still be applied. */
const unknownOutcomeCodes: readonly string[] = ['Unavailable', 'DeadlineExceeded', 'Canceled'];

export function auditActs(api: Api): Interceptor {
  const { member, audit } = api;
  return (method, name) => {
    const describe = acts[name];
    if (describe === undefined || method.kind === 'bidi') return method;
    if (method.kind === 'unary') {
      return {
        kind: 'unary',
        call: (request, ctx, reply) => {
          const act = describe(request, ctx, member);
          method.call(request, ctx, act === undefined ? reply : loggingReply(api, act, ctx, reply));
        },
      };
    }
    // A stream reveals data from its first message on.
    return {
      kind: 'serverStream',
      call: (request, outgoing, ctx) => {
        const act = describe(request, ctx, member);
        if (act !== undefined) audit.act(act.action, act.object, ctx);
        method.call(request, outgoing, ctx);
      },
    };
  };
}

function loggingReply(
  { audit, onBug }: Api,
  { action, object, hadEffect }: Act,
  ctx: CallContext,
  reply: Reply,
): Reply {
  return {
    done: (response) => {
      // Only a deletion of many keys has a response in chunks.
      if (!(response instanceof Uint8Array) || hadEffect?.(response) !== false) audit.act(action, object, ctx);
      reply.done(response);
    },
    failed: (thrown) => {
      const error = toRpcError(thrown, onBug);
      if (unknownOutcomeCodes.includes(error.code)) audit.act(action, { ...object, outcome: 'unknown' }, ctx);
      reply.failed(error);
    },
  };
}
