/**
 * `leasehold.v1.Batch`, which carries many small calls in one RPC (docs/internals/client.md#calls). Each call passes
 * through all interceptors by itself, so the batch needs no authentication and decides nothing.
 *
 * The RPC is a stream. A client sends one batch, gets the result of each call as it finishes, and may then send the
 * next batch. Each call in progress holds one of its connection's *slots* (`CallSlots`), which bounds their number.
 * Invariants: V6 (pending work is bounded).
 */
import { batchBytesMax, batchCallsMax } from '../../../proto/batch-limits.ts';
import {
  type BidiStream,
  hasCallEnded,
  type Outgoing,
  onCallEnd,
  type Reply,
  type ServiceTable,
  type Sink,
} from '../../../transport/rpc/service.ts';
import { callEnded, RpcError } from '../../../transport/rpc/status.ts';
import { requestWeight } from '../admission/costs.ts';
import type { CallContext } from '../call-context.ts';
import type { Api } from '../method.ts';
import { rpcTraits, type ServiceMethods } from '../rpc-traits.ts';
import { rpcError, toRpcError } from '../wire/errors.ts';
import { type Message, wire } from '../wire/messages.ts';
import { BatchedCall } from './call.ts';
import { CallSlots } from './call-slots.ts';
import { ResultWriter } from './result-writer.ts';

export const batchMethod = '/leasehold.v1.Batch/Call';

/** `served` returns the methods with their interceptors. */
export function batchService(api: Api, served: () => ServiceTable): ServiceMethods {
  const shared = { api, served, slots: new CallSlots() };
  const call: BidiStream = (incoming, outgoing, ctx) => incoming.listen(new BatchRunner(shared, outgoing, ctx));
  return { [batchMethod]: { kind: 'bidi', call } };
}

interface Shared {
  readonly api: Api;
  readonly served: () => ServiceTable;
  readonly slots: CallSlots;
}

/** Runs the batches of one RPC, of which at most one is in progress. */
class BatchRunner implements Sink {
  readonly #shared: Shared;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  /** The RPC's deadline, on the member's clock. */
  readonly #deadlineMs: number;
  /** The calls of the batch in progress, empty until they start. Undefined between batches. */
  #calls: readonly BatchedCall[] | undefined;
  #isHalfClosed = false;

  constructor(shared: Shared, outgoing: Outgoing, ctx: CallContext) {
    this.#shared = shared;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#deadlineMs = shared.api.member.clock.nowMs() + (ctx.timeoutMs ?? Number.POSITIVE_INFINITY);
    onCallEnd(ctx, (reason) => {
      for (const call of this.#calls ?? []) call.end(reason instanceof RpcError ? reason : callEnded);
    });
  }

  message(request: Uint8Array): void {
    if (this.#calls !== undefined) throw new RpcError('InvalidArgument', tooEarlyText);
    if (request.length > batchBytesMax) throw batchTooLarge();
    this.#calls = [];
    this.#run(request).catch((error) => this.#outgoing.fail(toRpcError(error, this.#shared.api.onBug)));
  }

  end(): void {
    this.#isHalfClosed = true;
    if (this.#calls === undefined) this.#outgoing.end();
  }

  async #run(request: Uint8Array): Promise<void> {
    const { api, served, slots } = this.#shared;
    const arrivedMs = api.member.clock.nowMs();
    const weight = requestWeight(request.length);
    const client = api.admission.getClient(this.#ctx);
    // GOAWAY stops only new RPCs, so batches still arrive at a member that is stopping.
    const { isStopping } = api.member;
    if (isStopping || !client.tryReserve('request_bytes', weight)) {
      // If the whole RPC failed, the client would have to assume that its calls were applied. So each call is refused
      // by itself, which tells the client that it may repeat it.
      const refusal = isStopping ? 'noLeader' : 'tooManyRequests';
      for (const { call } of this.#createCalls(request, arrivedMs)) call.failed(rpcError(refusal));
      return;
    }
    // The batch is not decoded yet, so it takes the slots of a full one. Each call returns its slot when it ends, and
    // the unused slots are returned once the calls have started.
    const releaseSlots = await slots.take(this.#ctx);
    let unusedSlots = batchCallsMax;
    const start = (): void => {
      for (const { message, call } of this.#createCalls(request, arrivedMs)) {
        unusedSlots--;
        runCall(served(), message, call, () => releaseSlots(1));
      }
    };
    try {
      await api.member.scheduler.run('request', start, this.#ctx.peer);
    } finally {
      client.release('request_bytes', weight);
      releaseSlots(unusedSlots);
    }
  }

  /** Returns none if the RPC has ended. */
  #createCalls(request: Uint8Array, arrivedMs: number): { message: Message<'BatchedCall'>; call: BatchedCall }[] {
    if (hasCallEnded(this.#ctx)) return [];
    const { api } = this.#shared;
    const messages = wire.BatchRequest.decode(request).calls;
    if (messages.length > batchCallsMax) throw batchTooLarge();
    if (messages.length === 0) {
      this.#onFinished();
      return [];
    }
    const nowMs = api.member.clock.nowMs();
    const writer = new ResultWriter(api, this.#outgoing, this.#ctx, messages.length, () => this.#onFinished());
    const calls = messages.map((message, index) => {
      const leftMs = Math.min(arrivedMs + (message.timeoutMs || Number.POSITIVE_INFINITY), this.#deadlineMs) - nowMs;
      return { message, call: new BatchedCall(this.#ctx, writer, index, Number.isFinite(leftMs) ? leftMs : undefined) };
    });
    this.#calls = calls.map(({ call }) => call);
    return calls;
  }

  #onFinished(): void {
    this.#calls = undefined;
    if (this.#isHalfClosed) this.#outgoing.end();
  }
}

/**
 * Runs one call, and calls `onReply` when it no longer needs its slot. That is when the method has finished, even if
 * the client has left earlier. A large response is sent in chunks, and keeps the slot until the call ends.
 */
function runCall(table: ServiceTable, message: Message<'BatchedCall'>, call: BatchedCall, onReply: () => void): void {
  const reply: Reply = {
    done(response) {
      if (response instanceof Uint8Array || call.hasEnded) onReply();
      else onCallEnd(call, onReply);
      call.done(response);
    },
    failed(error) {
      onReply();
      call.failed(error);
    },
  };
  const method = rpcTraits.get(message.method)?.transport === 'batch' ? table[message.method] : undefined;
  if (method?.kind !== 'unary') reply.failed(new RpcError('Unimplemented', notBatchableText));
  else if (call.timeoutMs !== undefined && call.timeoutMs <= 0) reply.failed(rpcError('deadlineExceeded'));
  else method.call(message.request, call, reply);
}

const tooEarlyText = 'leasehold: a batch was sent before all results of the last one; wait, or use another stream';
const notBatchableText = 'leasehold: this method cannot be called in a batch; send it as an RPC of its own';

function batchTooLarge(): RpcError {
  const limits = `${batchCallsMax} calls and ${batchBytesMax / 1_024} KiB`;
  return new RpcError('InvalidArgument', `leasehold: a batch is limited to ${limits}; split it`);
}
