/**
 * `leasehold.v1.Batch`, which carries many small calls in one RPC (docs/decisions/0071). Each call passes through all
 * interceptors by itself, so the batch needs no authentication and decides nothing.
 * Invariants: V6 (pending work is bounded).
 */
import { batchBytesMax, batchCallsMax } from '../../schema/batch-limits.ts';
import {
  hasCallEnded,
  type Outgoing,
  onCallEnd,
  type Reply,
  type ServerStream,
  type ServiceTable,
} from '../../transport/rpc/service.ts';
import { callEnded, RpcError } from '../../transport/rpc/status.ts';
import type { ServiceMethods } from '../access-levels.ts';
import { requestWeight } from '../admission/costs.ts';
import type { CallContext } from '../call-context.ts';
import type { Api } from '../method.ts';
import { rpcError, toRpcError } from '../wire/errors.ts';
import { type Message, wire } from '../wire/messages.ts';
import { BatchedCall } from './call.ts';
import { CallSlots } from './call-slots.ts';
import { ResultWriter } from './result-writer.ts';

export const batchMethod = '/leasehold.v1.Batch/Call';

/** Unary methods that end soon, and need no connection of their own. */
const batchableMethods: ReadonlySet<string> = new Set([
  '/etcdserverpb.KV/Range',
  '/etcdserverpb.KV/Put',
  '/etcdserverpb.KV/DeleteRange',
  '/etcdserverpb.KV/Txn',
  '/etcdserverpb.Lease/LeaseGrant',
  '/etcdserverpb.Lease/LeaseRevoke',
  '/leasehold.v1.KV/Txn',
  '/leasehold.v1.Lease/Grant',
]);

/** `served` returns the methods with their interceptors. */
export function batchService(api: Api, served: () => ServiceTable): ServiceMethods {
  const { member, admission } = api;
  const slots = new CallSlots();
  const run = async (request: Uint8Array, outgoing: Outgoing, ctx: CallContext): Promise<void> => {
    if (request.length > batchBytesMax) throw batchTooLarge();
    const batch = { request, outgoing, ctx, arrivedMs: member.clock.nowMs() };
    const weight = requestWeight(request.length);
    const client = admission.getClient(ctx);
    if (!client.tryReserve('request_bytes', weight)) {
      // Each call is refused, because a client must assume that the calls of a failed batch were applied.
      for (const { call } of createCalls(api, batch)) call.failed(rpcError('tooManyRequests'));
      return;
    }
    const release = await slots.take(ctx);
    let unusedSlots = batchCallsMax;
    const start = (): void => {
      for (const { message, call } of createCalls(api, batch)) {
        unusedSlots--;
        runCall(served(), message, call, () => release(1));
      }
    };
    try {
      await member.scheduler.run('request', start, ctx.peer);
    } finally {
      client.release('request_bytes', weight);
      release(unusedSlots);
    }
  };
  const call: ServerStream = (request, outgoing, ctx) => {
    run(request, outgoing, ctx).catch((error) => outgoing.fail(toRpcError(error, api.onBug)));
  };
  return { [batchMethod]: { kind: 'serverStream', call } };
}

interface Batch {
  readonly request: Uint8Array;
  readonly outgoing: Outgoing;
  readonly ctx: CallContext;
  readonly arrivedMs: number;
}

/** Returns none if the RPC has ended. */
function createCalls(api: Api, { request, outgoing, ctx, arrivedMs }: Batch) {
  if (hasCallEnded(ctx)) return [];
  const messages = wire.BatchRequest.decode(request).calls;
  if (messages.length > batchCallsMax) throw batchTooLarge();
  const waitedMs = api.member.clock.nowMs() - arrivedMs;
  const writer = new ResultWriter(api, outgoing, ctx, messages.length);
  const calls = messages.map((message, index) => {
    const limitMs = Math.min(message.timeoutMs || Number.POSITIVE_INFINITY, ctx.timeoutMs ?? Number.POSITIVE_INFINITY);
    return {
      message,
      call: new BatchedCall(ctx, writer, index, Number.isFinite(limitMs) ? limitMs - waitedMs : undefined),
    };
  });
  onCallEnd(ctx, (reason) => {
    for (const { call } of calls) call.end(reason instanceof RpcError ? reason : callEnded);
  });
  return calls;
}

/** Calls `onReply` when the method has finished, which may be after the client has left. */
function runCall(table: ServiceTable, message: Message<'BatchedCall'>, call: BatchedCall, onReply: () => void): void {
  const reply: Reply = {
    done(response) {
      onReply();
      call.done(response);
    },
    failed(error) {
      onReply();
      call.failed(error);
    },
  };
  const method = batchableMethods.has(message.method) ? table[message.method] : undefined;
  if (method?.kind !== 'unary') reply.failed(new RpcError('Unimplemented', notBatchableText));
  else if (call.timeoutMs !== undefined && call.timeoutMs <= 0) reply.failed(rpcError('deadlineExceeded'));
  else method.call(message.request, call, reply);
}

const notBatchableText = 'leasehold: this method cannot be called in a batch; send it as an RPC of its own';

function batchTooLarge(): RpcError {
  const limits = `${batchCallsMax} calls and ${batchBytesMax / 1_024} KiB`;
  return new RpcError('InvalidArgument', `leasehold: a batch is limited to ${limits}; split it`);
}
