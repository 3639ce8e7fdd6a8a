/**
 * Sends the small calls that are made in one iteration of the event loop in a single message of
 * `leasehold.v1.Batch/Call` (docs/internals/client.md#calls). Each call keeps its own result, timeout and signal.
 *
 * A batch (batch.ts) travels on a stream (batch-stream.ts), which stays open briefly for the next batch. Opening one
 * pays off for several calls, or for a client that sends lone calls in quick succession. Any other lone call uses an
 * idle stream if there is one, and is otherwise sent as an RPC of its own. So is every call until a *trial batch* has
 * shown that the server has the service, which etcd lacks.
 */

import { AsyncResource } from 'node:async_hooks';
import { batchBytesMax, batchCallsMax, batchStreamMs } from '../../proto/batch-limits.ts';
import { inBackground } from '../background.ts';
import type { Clock } from '../clock.ts';
import { calls as paths } from '../wire/calls.ts';
import { Batch, type BatchedCall, type BatchFallback } from './batch.ts';
import { BatchStream } from './batch-stream.ts';
import type { Channel, Metadata, StreamCall, StreamSink, UnaryOptions } from './channel.ts';
import { Features } from './features.ts';

/** The largest request in a batch. A full batch of these fits into `batchBytesMax`, with 64 more bytes per call. */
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

/** Saved at the start, because an application's tests may install fake timers, which would hold up every call. */
const realSetImmediate = setImmediate;

export class BatchingChannel implements Channel {
  readonly endpoint: string;
  readonly #channel: Channel;
  readonly #clock: Clock;
  readonly #defer: (callback: () => void) => unknown;
  readonly #features: Features;
  readonly #reuseMs: number;
  #streams: BatchStream[] = [];
  /** How many requests in a row have followed the previous one within `busyGapMs`. */
  #busyRequests = 0;
  #lastSentMs = Number.NEGATIVE_INFINITY;
  #collected: BatchedCall[] = [];
  #isTrialPending = false;
  readonly #fallback: BatchFallback = {
    onUnsupported: () => this.#features.record(paths.batch, false),
    sendAlone: (call) => this.#sendAlone(call),
  };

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
      // A call that is already cancelled or out of time goes to the inner channel, which fails it with the right error.
      if (signal?.aborted === true || call.startMs + timeoutMs <= nowMs) this.#sendAlone(call);
      else shared.push(call);
    }
    const [first] = shared;
    if (first === undefined) return;
    this.#busyRequests = nowMs - this.#lastSentMs < busyGapMs ? this.#busyRequests + 1 : 0;
    this.#lastSentMs = nowMs;
    const { metadata } = first.options;
    const needsStream = shared.length > 1 || (this.#reuseMs > 0 && this.#busyRequests >= busyRequestsMin);
    // Undefined while it is unknown whether the server has the service.
    const isServed = this.#features.has(paths.batch);
    let stream: BatchStream | undefined;
    if (isServed === true) stream = this.#findIdleStream(metadata) ?? (needsStream ? this.#open(metadata) : undefined);
    if (stream !== undefined) new Batch(this.#clock, stream, shared, this.#fallback).send();
    else for (const call of shared) this.#sendAlone(call);
    if (isServed === undefined && needsStream && !this.#isTrialPending) this.#sendTrialBatch(metadata);
  }

  /**
   * Finds out whether the server has the service. A proxy that routes by path may pass a batch to another service,
   * whose response would leave the outcome of real calls unknown. So the only call of this batch has no method.
   */
  #sendTrialBatch(metadata: Metadata): void {
    const stream = this.#open(metadata);
    const finish = (): void => {
      this.#isTrialPending = false;
      if (stream.hasResponded) this.#features.record(paths.batch, true);
    };
    const onUnsupported = (): void => {
      this.#isTrialPending = false;
      this.#features.record(paths.batch, false);
    };
    const options = { metadata, timeoutMs: batchStreamMs };
    const call = { path: '', request: new Uint8Array(), options, resolve: finish, reject: finish };
    this.#isTrialPending = true;
    const fallback = { onUnsupported, sendAlone: (): void => {} };
    new Batch(this.#clock, stream, [{ ...call, startMs: this.#clock.monotonicMs() }], fallback).send();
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
