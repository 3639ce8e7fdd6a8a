/**
 * Limits the large requests that a member works on. Each stays in memory while it waits, as for a quorum; a unary one also when its caller
 * has left. Small ones are limited by their number.
 */
import { waitingBytesMax } from '../base/limits.ts';
import { onceOver } from '../wire/call-end.ts';
import { answerOf, type Method, type ServiceTable } from '../wire/transport.ts';
import { settle } from '../wire/waiter.ts';
import { WaitingBytes } from './waiting-bytes.ts';

export const largeRequestBytesMin = 4 * 1024;
/** Room for the writes in all places where they wait, which have limits of their own. */
export const largeRequestsBytesMax = 4 * waitingBytesMax;

/** These may wait for ever in a healthy cluster, and so have a room of their own. */
const lasting: ReadonlySet<string> = new Set([
  '/v3lockpb.Lock/Lock',
  '/v3electionpb.Election/Campaign',
  '/v3electionpb.Election/Observe',
]);

/** The table with the limit in front of every method that takes one request. */
export function limitLargeRequests(table: ServiceTable): ServiceTable {
  const [ofLasting, ofOthers] = [new WaitingBytes(largeRequestsBytesMax), new WaitingBytes(largeRequestsBytesMax)];
  return Object.fromEntries(
    Object.entries(table).map(([name, method]) => [name, limited(method, lasting.has(name) ? ofLasting : ofOthers)]),
  );
}

function limited(method: Method, waiting: WaitingBytes): Method {
  switch (method.kind) {
    case 'unary':
      return {
        kind: 'unary',
        call: (request, ctx, reply) => {
          if (request.length < largeRequestBytesMin) method.call(request, ctx, reply);
          else {
            const leave = waiting.enter(ctx.peer, request.length);
            settle(reply, answerOf(method.call, request, ctx).finally(leave));
          }
        },
      };
    case 'serverStream':
      return {
        kind: 'serverStream',
        call: (request, outgoing, ctx) => {
          // A call that is over already would never give its room back.
          const counts = request.length >= largeRequestBytesMin && !(ctx.over ?? ctx.signal.aborted);
          if (counts) onceOver(ctx, waiting.enter(ctx.peer, request.length));
          method.call(request, outgoing, ctx);
        },
      };
    case 'bidi':
      return method;
  }
}
