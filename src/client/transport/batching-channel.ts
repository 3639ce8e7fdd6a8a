/**
 * Sends the small calls that are made in one iteration of the event loop in a single message of
 * `leasehold.v1.Batch/Call` (docs/decisions/0071). An occasional lone call is sent as an RPC of its own, and so are all
 * calls to a server without that service. Each call keeps its own result, timeout and signal.
 */
import { batchBytesMax, batchCallsMax, batchStreamMs } from '../../proto/batch-limits.ts';
import type { Clock } from '../clock.ts';
import { Batch, type BatchedCall } from './batch.ts';
import { BatchStream } from './batch-stream.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';

/** With their other fields, the most requests of this size still fit into a batch. */
const requestBytesMax = batchBytesMax / batchCallsMax - 64;
/** How long a server counts as lacking the service. It may be upgraded, or the endpoint may reach another member. */
const unsupportedMs = 60_000;
/** A lone call opens a stream after this many requests in a row, each within `busyGapMs` of the last. */
const busyRequestsMin = 8;
const busyGapMs = batchStreamMs / 4;

export interface BatchingOptions {
  /** Runs the callback after the other work of this iteration of the event loop. */
  readonly defer?: (callback: () => void) => unknown;
  /** Runs the callback after the pending promise callbacks. */
  readonly nextTick?: (callback: () => void) => void;
  /** How long a stream takes further batches. */
  readonly reuseMs?: number;
}

/** An application's tests may replace the global function later, with one that waits for their fake clock. */
const realSetImmediate = setImmediate;

export class BatchingChannel implements Channel {
  readonly endpoint: string;
  readonly #channel: Channel;
  readonly #clock: Clock;
  readonly #defer: (callback: () => void) => unknown;
  readonly #nextTick: (callback: () => void) => void;
  readonly #reuseMs: number;
  #streams: BatchStream[] = [];
  #busyRequests = 0;
  #lastSentMs = Number.NEGATIVE_INFINITY;
  #collected: BatchedCall[] = [];
  /** The small calls without a result, including the collected ones. */
  #openCalls = 0;
  #unsupportedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(channel: Channel, clock: Clock, { defer, nextTick, reuseMs = batchStreamMs }: BatchingOptions = {}) {
    this.endpoint = channel.endpoint;
    this.#channel = channel;
    this.#clock = clock;
    this.#defer = defer ?? ((callback) => realSetImmediate(callback));
    this.#nextTick = nextTick ?? ((callback) => process.nextTick(callback));
    this.#reuseMs = reuseMs;
  }

  async ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    await this.#channel.ready(timeoutMs, signal);
    // The channel may now use a connection to another member.
    for (const stream of this.#streams.splice(0)) stream.close();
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
    if (this.#openCalls === 0) this.#nextTick(this.#flush);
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
    const [first] = shared;
    if (first === undefined) return;
    this.#busyRequests = nowMs - this.#lastSentMs < busyGapMs ? this.#busyRequests + 1 : 0;
    this.#lastSentMs = nowMs;
    const isBusy = this.#reuseMs > 0 && this.#busyRequests >= busyRequestsMin;
    const { metadata } = first.options;
    const stream = this.#findIdleStream(metadata) ?? (shared.length > 1 || isBusy ? this.#open(metadata) : undefined);
    if (stream === undefined) this.#sendAlone(first);
    else new Batch(this.#clock, stream, shared, this.#onUnsupported).send();
  };

  #findIdleStream(metadata: Metadata): BatchStream | undefined {
    this.#streams = this.#streams.filter(({ isOpen }) => isOpen);
    return this.#streams.find((stream) => stream.isIdle && isSameMetadata(stream.metadata, metadata));
  }

  #open(metadata: Metadata): BatchStream {
    const stream = new BatchStream(this.#channel, this.#clock, metadata, this.#reuseMs);
    this.#streams.push(stream);
    return stream;
  }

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
