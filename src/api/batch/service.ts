/**
 * `leasehold.v1.Batch`, which carries many small calls in one RPC (docs/decisions/0071). Each call passes through all
 * interceptors by itself, so the batch needs no authentication and decides nothing.
 * Invariants: V6 (pending work is bounded).
 */
import { batchBytesMax, batchCallsMax } from '../../schema/batch-limits.ts';
import { hasCallEnded, type Outgoing, onCallEnd, type ServiceTable } from '../../transport/rpc/service.ts';
import { callEnded, RpcError } from '../../transport/rpc/status.ts';
import type { ServiceMethods } from '../access-levels.ts';
import { requestWeight } from '../admission/costs.ts';
import type { CallContext } from '../call-context.ts';
import type { Api } from '../method.ts';
import { rpcError, toRpcError } from '../wire/errors.ts';
import { type Message, wire } from '../wire/messages.ts';
import { BatchedCall } from './call.ts';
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
  const { member, admission, onBug } = api;
  const call = (request: Uint8Array, outgoing: Outgoing, ctx: CallContext): void => {
    if (request.length > batchBytesMax) throw batchTooLarge();
    const arrivedMs = member.clock.nowMs();
    const weight = requestWeight(request.length);
    const client = admission.getClient(ctx);
    // A refusal is reported for each call, because a client must assume that the calls of a failed batch were applied.
    const isAdmitted = client.tryReserve('request_bytes', weight);
    const start = (): void => {
      if (isAdmitted) client.release('request_bytes', weight);
      if (hasCallEnded(ctx)) return;
      const { calls } = wire.BatchRequest.decode(request);
      if (calls.length > batchCallsMax) throw batchTooLarge();
      const waitedMs = member.clock.nowMs() - arrivedMs;
      const writer = new ResultWriter(api, outgoing, ctx, calls.length);
      const started = calls.map(({ timeoutMs }, index) => {
        const limitMs = Math.min(timeoutMs || Number.POSITIVE_INFINITY, ctx.timeoutMs ?? Number.POSITIVE_INFINITY);
        return new BatchedCall(ctx, writer, index, Number.isFinite(limitMs) ? limitMs - waitedMs : undefined);
      });
      onCallEnd(ctx, (reason) => {
        for (const each of started) each.end(reason instanceof RpcError ? reason : callEnded);
      });
      for (const [index, each] of started.entries()) {
        if (isAdmitted) runCall(served(), calls[index] as Message<'BatchedCall'>, each);
        else each.failed(rpcError('tooManyRequests'));
      }
    };
    // A connection's input is limited by the number of its RPCs, so batches take turns with other clients' work.
    if (isAdmitted) member.scheduler.run('request', start, ctx.peer).catch((e) => outgoing.fail(toRpcError(e, onBug)));
    else start();
  };
  return { [batchMethod]: { kind: 'serverStream', call } };
}

function runCall(table: ServiceTable, { method: name, request }: Message<'BatchedCall'>, call: BatchedCall): void {
  const method = batchableMethods.has(name) ? table[name] : undefined;
  if (method?.kind !== 'unary') call.failed(new RpcError('Unimplemented', notBatchableText));
  else if (call.timeoutMs !== undefined && call.timeoutMs <= 0) call.failed(rpcError('deadlineExceeded'));
  else method.call(request, call, call);
}

const notBatchableText = 'leasehold: this method cannot be called in a batch; send it as an RPC of its own';

function batchTooLarge(): RpcError {
  const limits = `${batchCallsMax} calls and ${batchBytesMax / 1_024} KiB`;
  return new RpcError('InvalidArgument', `leasehold: a batch is limited to ${limits}; split it`);
}
