/**
 * Applies admission control to every RPC (V6). A request counts against a shared limit while it is in memory, and
 * writes wait in the fair queue before they are decoded. A read queues only if it turns out to be large
 * (`Admission.admitLargeRead`). A bidirectional stream is only counted here, and its method admits the messages.
 * Invariants: V6 (pending work is bounded).
 */

import {
  hasCallEnded,
  type Method,
  onCallEnd,
  type Reply,
  type Unary,
  type UnaryResponse,
} from '../../../transport/rpc/service.ts';
import type { CallContext, TaskOutcome } from '../call-context.ts';
import { type RpcTraits, traitsOf } from '../rpc-traits.ts';
import { rpcError, UnavailableError, unknownError } from '../wire/errors.ts';
import type { Admission } from './admission.ts';
import type { Client } from './client.ts';
import { requestCostUs, requestWeight, transferCostUs, txnCostUs, watcherWeight } from './costs.ts';
import type { FairQueue, Permit, Task } from './fair-queue.ts';

type Cost = (requestBytes: number) => number;

const writeCosts: Partial<Record<RpcTraits['admission'], Cost>> = { write: requestCostUs, txn: txnCostUs };

/** Wraps a method in admission control. */
export function admitMethod(method: Method, name: string, admission: Admission): Method {
  const { admission: treatment } = traitsOf(name);
  switch (method.kind) {
    case 'unary':
      // A lock call may wait indefinitely. `LockQueues` admits it, under a limit of its own.
      if (treatment === 'lock') return method;
      return { kind: 'unary', call: admitUnary(method.call, admission, writeCosts[treatment]) };
    case 'serverStream':
      return {
        kind: 'serverStream',
        call: (request, outgoing, ctx) => {
          const isWatch = treatment === 'watcher';
          if (!hasCallEnded(ctx)) holdRequest(countStream(admission, ctx), ctx, request.length, isWatch);
          method.call(request, outgoing, ctx);
        },
      };
    case 'bidi':
      return {
        kind: 'bidi',
        call: (incoming, outgoing, ctx) => {
          if (!hasCallEnded(ctx)) countStream(admission, ctx);
          method.call(incoming, outgoing, ctx);
        },
      };
  }
}

/** Without `writeCost` the request is counted, but not queued. */
export function admitUnary(call: Unary, admission: Admission, writeCost?: Cost): Unary {
  return (request, ctx, reply) => {
    const client = admission.getClient(ctx);
    const costUs = (writeCost ?? requestCostUs)(request.length);
    client.recordRequest(request.length, costUs);
    if (!client.tryReserve('request_bytes', requestWeight(request.length))) throw rpcError('tooManyRequests');
    const pending = new PendingCall(call, request, ctx, reply, client);
    if (writeCost === undefined) pending.run();
    else pending.submit(admission.writes, costUs);
  };
}

function countStream(admission: Admission, ctx: CallContext): Client {
  const client = admission.getClient(ctx);
  client.recordRequest(0, requestCostUs(0));
  client.streams++;
  onCallEnd(ctx, () => client.streams--);
  return client;
}

/**
 * Counts the request of a server stream until the stream ends. Throws if it exceeds the limit. An election's Observe
 * counts as a watch, and etcd's election server reports the errors of its watch with the code Unknown.
 */
function holdRequest(client: Client, ctx: CallContext, bytes: number, isWatch: boolean): void {
  const resource = isWatch ? 'watchers' : 'request_bytes';
  const weight = isWatch ? watcherWeight(bytes) : requestWeight(bytes);
  if (!client.tryReserve(resource, weight)) {
    throw isWatch ? unknownError(rpcError('tooManyWatchers')) : rpcError('tooManyRequests');
  }
  onCallEnd(ctx, () => client.release(resource, weight));
}

/**
 * A unary RPC from its arrival to its reply. A write first waits in the fair queue, which calls `start` or `timedOut`.
 * The method then runs, and calls `done` or `failed`. The request counts against the limit until then, even if the
 * caller has left, because canceling it does not remove its work.
 */
class PendingCall implements Task, Reply {
  readonly #call: Unary;
  readonly #request: Uint8Array;
  readonly #ctx: CallContext;
  readonly #reply: Reply;
  readonly #client: Client;
  #permit: Permit | undefined;
  #wasQueued = false;

  constructor(call: Unary, request: Uint8Array, ctx: CallContext, reply: Reply, client: Client) {
    this.#call = call;
    this.#request = request;
    this.#ctx = ctx;
    this.#reply = reply;
    this.#client = client;
  }

  submit(queue: FairQueue, costUs: number): void {
    this.#wasQueued = !queue.submit(this.#client.writes, costUs, this);
    // The transport slows down a connection with many queued bytes.
    if (this.#wasQueued) this.#ctx.onQueued?.(this.#request.length);
  }

  start(permit: Permit, waitedMs: number): void {
    this.#permit = permit;
    this.#ctx.permit = permit;
    if (this.#wasQueued) this.#runAfterWaiting(waitedMs);
    else this.run();
  }

  #runAfterWaiting(waitedMs: number): void {
    const ctx = this.#ctx;
    ctx.onDequeued?.(this.#request.length);
    if (ctx.timeoutMs !== undefined) ctx.timeoutMs -= waitedMs;
    // Drop a write whose caller has given up. Applying it now could overwrite what that caller has written since.
    if (ctx.timeoutMs !== undefined && ctx.timeoutMs <= 0) this.failed(rpcError('deadlineExceeded'));
    else if (hasCallEnded(ctx)) this.failed(rpcError('canceled'));
    else this.run();
  }

  timedOut(): void {
    this.#ctx.onDequeued?.(this.#request.length);
    this.failed(new UnavailableError('timedOut'));
  }

  run(): void {
    try {
      this.#call(this.#request, this.#ctx, this);
    } catch (error) {
      this.failed(error);
    }
  }

  done(response: UnaryResponse): void {
    this.#client.recordWork(response.length, transferCostUs(response.length));
    this.#release('succeeded');
    this.#reply.done(response);
  }

  failed(error: unknown): void {
    this.#release('failed');
    this.#reply.failed(error);
  }

  #release(outcome: TaskOutcome): void {
    this.#permit?.release(outcome);
    this.#client.release('request_bytes', requestWeight(this.#request.length));
  }
}
