/**
 * Sends the small calls that are made in one turn of the event loop in a single RPC, `leasehold.v1.Batch/Call`
 * (docs/decisions/0071). A lone call is sent by itself, and so are all calls to a server without that service. Each
 * call keeps its own result, timeout and signal.
 */
import { batchBytesMax, batchCallsMax } from '../../schema/batch-limits.ts';
import type { Clock } from '../clock.ts';
import { Batch, type BatchedCall } from './batch.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';

/** With their other fields, the most requests of this size still fit into a batch. */
const requestBytesMax = batchBytesMax / batchCallsMax - 64;
/** How long a server counts as lacking the service. It may be upgraded, or the endpoint may reach another member. */
const unsupportedMs = 60_000;

/** Runs the callback after the other work of this iteration of the event loop. */
type Defer = (callback: () => void) => unknown;
/** An application's tests may replace the global function later, with one that waits for their fake clock. */
const realSetImmediate = setImmediate;

export class BatchingChannel implements Channel {
  readonly endpoint: string;
  readonly #channel: Channel;
  readonly #clock: Clock;
  readonly #defer: Defer;
  #collected: BatchedCall[] = [];
  /** The small calls without a result, including the collected ones. */
  #openCalls = 0;
  #unsupportedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(channel: Channel, clock: Clock, defer: Defer = (callback) => realSetImmediate(callback)) {
    this.endpoint = channel.endpoint;
    this.#channel = channel;
    this.#clock = clock;
    this.#defer = defer;
  }

  ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    return this.#channel.ready(timeoutMs, signal);
  }

  verify(): Promise<void> | undefined {
    return this.#channel.verify?.();
  }

  unary(path: string, request: Uint8Array, options: UnaryOptions): Promise<Uint8Array> {
    const startMs = this.#clock.monotonicMs();
    if (options.isSmall !== true || request.length > requestBytesMax || startMs < this.#unsupportedUntilMs) {
      return this.#channel.unary(path, request, options);
    }
    const result = new Promise<Uint8Array>((resolve, reject) => {
      this.#collect({ path, request, options, startMs, resolve, reject });
    });
    this.#openCalls++;
    result.then(this.#onSettled, this.#onSettled);
    return result;
  }

  stream(path: string, metadata: Metadata, sink: StreamSink): StreamCall {
    return this.#channel.stream(path, metadata, sink);
  }

  close(): void {
    this.#channel.close();
  }

  #collect(call: BatchedCall): void {
    const [first] = this.#collected;
    if (first !== undefined && !isSameMetadata(first.options.metadata, call.options.metadata)) this.#flush();
    // A lone call waits only for the pending promise callbacks. Under load, calls also come from separate callbacks.
    if (this.#openCalls === 0) process.nextTick(this.#flush);
    else if (this.#collected.length === 0) this.#defer(this.#flush);
    if (this.#collected.push(call) === batchCallsMax) this.#flush();
  }

  readonly #onSettled = (): void => {
    this.#openCalls--;
  };

  readonly #flush = (): void => {
    const calls = this.#collected;
    this.#collected = [];
    const nowMs = this.#clock.monotonicMs();
    const shared: BatchedCall[] = [];
    for (const call of calls) {
      const { signal, timeoutMs } = call.options;
      // The channel reports why such a call fails, and whether it was sent.
      if (signal?.aborted === true || call.startMs + timeoutMs <= nowMs) this.#sendAlone(call);
      else shared.push(call);
    }
    if (shared.length === 1) this.#sendAlone(shared[0] as BatchedCall);
    else if (shared.length > 1) new Batch(this.#clock, shared, this.#onUnsupported).send(this.#channel);
  };

  readonly #onUnsupported = (calls: Iterable<BatchedCall>): void => {
    this.#unsupportedUntilMs = this.#clock.monotonicMs() + unsupportedMs;
    for (const call of calls) this.#sendAlone(call);
  };

  #sendAlone({ path, request, options, startMs, resolve, reject }: BatchedCall): void {
    const waitedMs = this.#clock.monotonicMs() - startMs;
    const timeoutMs = Math.max(0, options.timeoutMs - waitedMs);
    const wholeMs = Math.max(0, (options.wholeMs ?? options.timeoutMs) - waitedMs);
    this.#channel.unary(path, request, { ...options, timeoutMs, wholeMs }).then(resolve, reject);
  }
}

function isSameMetadata(a: Metadata, b: Metadata): boolean {
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}
