/**
 * Sends the small calls that are made in one iteration of the event loop in a single message of
 * `leasehold.v1.Batch/Call` (docs/internals/client.md#calls). An occasional lone call is sent as an RPC of its own, and
 * so are all calls until the server has shown that it has that service. Each call keeps its own result, timeout and
 * signal.
 */

import { AsyncResource } from 'node:async_hooks';
import { batchBytesMax, batchCallsMax, batchStreamMs } from '../../proto/batch-limits.ts';
import { inBackground } from '../background.ts';
import type { Clock } from '../clock.ts';
import { calls as paths } from '../wire/calls.ts';
import { Batch, type BatchedCall } from './batch.ts';
import { BatchStream } from './batch-stream.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';
import { Features } from './features.ts';

/** With their other fields, the most requests of this size still fit into a batch. */
const requestBytesMax = batchBytesMax / batchCallsMax - 64;
/** A lone call opens a stream after this many requests in a row, each within `busyGapMs` of the last. */
const busyRequestsMin = 8;
const busyGapMs = batchStreamMs / 2;

export interface BatchingOptions {
  /** Runs the callback after the other work of this iteration of the event loop. */
  readonly defer?: (callback: () => void) => unknown;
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
  readonly #features: Features;
  readonly #reuseMs: number;
  #streams: BatchStream[] = [];
  #busyRequests = 0;
  #lastSentMs = Number.NEGATIVE_INFINITY;
  #collected: BatchedCall[] = [];
  #isProbing = false;

  constructor(channel: Channel, clock: Clock, { defer, reuseMs = batchStreamMs }: BatchingOptions = {}) {
    this.endpoint = channel.endpoint;
    this.#channel = channel;
    this.#clock = clock;
    this.#defer = defer ?? ((callback) => realSetImmediate(callback));
    this.#features = Features.of(this, clock);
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
    if (options.isSmall !== true || request.length > requestBytesMax || this.#features.has(paths.batch) === false) {
      return this.#channel.unary(path, request, options);
    }
    const caller = new AsyncResource('leasehold');
    return new Promise((resolve, reject) => {
      this.#collect({ path, request, options, startMs: this.#clock.monotonicMs(), caller, resolve, reject });
    });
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
    if (this.#collected.length === 0) this.#defer(this.#flush);
    if (this.#collected.push(call) === batchCallsMax) this.#flush();
  }

  readonly #flush = (): void => inBackground(() => this.#sendCollected());

  #sendCollected(): void {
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
    const { metadata } = first.options;
    const needsStream = shared.length > 1 || (this.#reuseMs > 0 && this.#busyRequests >= busyRequestsMin);
    const isServed = this.#features.has(paths.batch);
    const stream = isServed && (this.#findIdleStream(metadata) ?? (needsStream && this.#open(metadata)));
    if (stream) new Batch(this.#clock, stream, shared, this.#onUnsupported).send();
    else for (const call of shared) this.#sendAlone(call);
    if (isServed === undefined && needsStream && !this.#isProbing) this.#probe(metadata);
  }

  /**
   * Sends a batch whose only call has no method. A proxy that routes by path may pass it to another service, whose
   * response would leave the outcome of real calls unknown.
   */
  #probe(metadata: Metadata): void {
    const stream = this.#open(metadata);
    const finish = (): void => {
      this.#isProbing = false;
      if (stream.hasResponded) this.#features.record(paths.batch, true);
    };
    const onUnsupported = (): void => {
      this.#isProbing = false;
      this.#features.record(paths.batch, false);
    };
    const options = { metadata, timeoutMs: batchStreamMs };
    const call = { path: '', request: new Uint8Array(), options, resolve: finish, reject: finish };
    this.#isProbing = true;
    new Batch(this.#clock, stream, [{ ...call, startMs: this.#clock.monotonicMs() }], onUnsupported).send();
  }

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
    this.#features.record(paths.batch, false);
    for (const call of calls) this.#sendAlone(call);
  };

  #sendAlone({ path, request, options, startMs, caller, resolve, reject }: BatchedCall): void {
    const waitedMs = this.#clock.monotonicMs() - startMs;
    const timeoutMs = Math.max(0, options.timeoutMs - waitedMs);
    const wholeMs = Math.max(0, (options.wholeMs ?? options.timeoutMs) - waitedMs);
    const send = (): Promise<Uint8Array> => this.#channel.unary(path, request, { ...options, timeoutMs, wholeMs });
    (caller?.runInAsyncScope(send) ?? send()).then(resolve, reject);
  }
}

function isSameMetadata(a: Metadata, b: Metadata): boolean {
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}
