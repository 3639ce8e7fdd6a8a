/**
 * Sends the results of one batch as they arrive. Small results that are ready together share a message. A large one is
 * sent in chunks, as it would be in an RPC of its own.
 */
import protobuf from 'protobufjs';
import { sendLarge } from '../../../transport/rpc/framed-messages.ts';
import {
  type ChunkedMessage,
  hasCallEnded,
  type Outgoing,
  onCallEnd,
  type UnaryResponse,
} from '../../../transport/rpc/service.ts';
import { callEnded, codes } from '../../../transport/rpc/status.ts';
import type { CallContext } from '../call-context.ts';
import type { Api } from '../method.ts';
import type { Sparse } from '../wire/codec.ts';
import { rpcError, toRpcError } from '../wire/errors.ts';
import { type Message, wire } from '../wire/messages.ts';
import type { BatchedCall } from './call.ts';

/** The most heap that a large result takes before it is encoded. Beyond a thousand keys, their list is off the heap. */
const largeResultBytesMax = 64 * 1024;

export class ResultWriter {
  readonly #api: Api;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #onFinished: () => void;
  #unsentCount: number;
  readonly #small: Sparse<Message<'BatchedResult'>>[] = [];
  readonly #large: { readonly call: BatchedCall; readonly response: ChunkedMessage }[] = [];
  #state: 'idle' | 'scheduled' | 'sendingLarge' = 'idle';
  /** Release the memory of the small results that wait for a large one. */
  readonly #releases: (() => void)[] = [];

  /** Calls `onFinished` when the last result has been written. */
  constructor(api: Api, outgoing: Outgoing, ctx: CallContext, callCount: number, onFinished: () => void) {
    this.#api = api;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#unsentCount = callCount;
    this.#onFinished = onFinished;
  }

  done(call: BatchedCall, response: UnaryResponse): void {
    if (response instanceof Uint8Array) {
      this.#small.push({ index: call.index, response });
      call.end(callEnded);
      if (this.#state === 'sendingLarge') this.#releases.push(this.#reserve(response.length));
    } else {
      this.#large.push({ call, response });
      onCallEnd(call, this.#reserve(Math.min(response.length, largeResultBytesMax)));
    }
    this.#schedule();
  }

  failed(call: BatchedCall, cause: unknown): void {
    const error = toRpcError(cause, this.#api.onBug);
    this.#small.push({ index: call.index, code: codes[error.code], error: error.message });
    call.end(error);
    this.#schedule();
  }

  /**
   * Charges a result that waits, because the connection's send budget does not see it, and a client that does not read
   * can delay it. Returns a function that releases the charge.
   */
  #reserve(bytes: number): () => void {
    const client = this.#api.admission.getClient(this.#ctx);
    if (client.tryReserve('request_bytes', bytes)) return () => client.release('request_bytes', bytes);
    this.#outgoing.fail(rpcError('tooManyRequests'));
    return () => {};
  }

  #schedule(): void {
    if (this.#state !== 'idle') return;
    this.#state = 'scheduled';
    process.nextTick(() => this.#flush().catch((error) => this.#outgoing.fail(toRpcError(error, this.#api.onBug))));
  }

  async #flush(): Promise<void> {
    while (!hasCallEnded(this.#ctx)) {
      this.#unsentCount -= this.#small.length;
      if (this.#small.length > 0) this.#outgoing.write(wire.BatchResponse.encode({ results: this.#small.splice(0) }));
      const next = this.#large.shift();
      if (next === undefined) break;
      this.#state = 'sendingLarge';
      try {
        await sendLarge(this.#outgoing, toBatchResponse(next.call.index, next.response));
      } finally {
        for (const release of this.#releases.splice(0)) release();
      }
      next.call.end(callEnded);
      this.#unsentCount--;
    }
    this.#state = 'idle';
    if (this.#unsentCount === 0) this.#onFinished();
  }
}

/** The tags of `BatchResponse.results`, `BatchedResult.index` and `BatchedResult.response`. */
const tags = { results: 0x0a, index: 0x08, response: 0x22 };

/** Returns a `BatchResponse` with one result. */
function toBatchResponse(index: number, response: ChunkedMessage): ChunkedMessage {
  const fields = new protobuf.Writer().uint32(tags.index).uint32(index).uint32(tags.response).uint32(response.length);
  const outer = new protobuf.Writer().uint32(tags.results).uint32(fields.len + response.length);
  const prefix = Buffer.concat([outer.finish(), fields.finish()]);
  return {
    length: prefix.length + response.length,
    *chunks() {
      yield prefix;
      yield* response.chunks();
    },
    recycle: (chunk) => (chunk === prefix ? undefined : response.recycle(chunk)),
    toBytes: () => Buffer.concat([prefix, response.toBytes()]),
  };
}
