/** Loses, delays and truncates a client's RPCs below its batching, as a network or a failing member would. */
import type { Prng } from '../../../src/base/prng.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import { BatchingChannel } from '../../../src/client/transport/batching-channel.ts';
import type { Channel, Metadata, StreamCall, StreamSink } from '../../../src/client/transport/channel.ts';
import { calls } from '../../../src/client/wire/calls.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import type { ClientProcess } from '../../../src/testing/test-cluster.ts';

export const lateMsMax = 4_000;
const dropped = new CallFailure(grpcCodes.unavailable, 'Connection dropped', true);
/** A member ends a stream with this if its client does not read. For a single call, it means "not applied". */
const overloaded = new CallFailure(grpcCodes.resourceExhausted, 'etcdserver: too many requests', true);
const ignored: StreamSink = { message: () => {}, end: () => {} };

export class UnreliableCalls {
  /** The share of RPCs that fail. */
  rate: number;
  readonly counts = { batches: 0, reused: 0, lost: 0, late: 0, partial: 0 };
  readonly #prng: Prng;

  constructor(prng: Prng, rate: number) {
    this.#prng = prng;
    this.rate = rate;
  }

  connect(process: ClientProcess, endpoint: string): Channel {
    const channel = process.connect(endpoint);
    const later = (send: () => void) => process.clock.after(this.#prng.between(1, lateMsMax), send);
    const unreliable: Channel = {
      endpoint,
      ready: (timeoutMs, signal) => channel.ready(timeoutMs, signal),
      close: () => channel.close(),
      unary: async (path, request, options) => {
        const fault = this.#pickFault();
        const send = (signal?: AbortSignal) => channel.unary(path, request, { ...options, signal, isSmall: false });
        if (fault === undefined) return await send(options.signal);
        if (fault === 'late') later(() => void send().catch(() => {}));
        if (fault === 'partial') await send(options.signal);
        throw dropped;
      },
      stream: (path, metadata, sink) => {
        if (path !== calls.batch) return channel.stream(path, metadata, sink);
        return this.#batch(channel, metadata, this.#prng.chance(0.3) ? this.#spread(process, sink) : sink, later);
      },
    };
    return new BatchingChannel(unreliable, process.clock, { defer: (flush) => process.clock.after(0, flush) });
  }

  #pickFault() {
    if (!this.#prng.chance(this.rate)) return undefined;
    const fault = this.#prng.pick(['lost', 'late', 'partial'] as const);
    this.counts[fault]++;
    return fault;
  }

  /** Delivers the results of a message in two, as a member does if some calls take longer. */
  #spread({ clock }: ClientProcess, sink: StreamSink): StreamSink {
    let lastMs = 0;
    const deliverAfter = (delayMs: number, deliver: () => void) => {
      lastMs = Math.max(lastMs, clock.monotonicMs()) + delayMs;
      clock.after(lastMs - clock.monotonicMs(), deliver);
    };
    return {
      message: (bytes) => {
        const results = [...decode('BatchResponse', bytes).results];
        const slow = results.splice(this.#prng.below(results.length), 1);
        deliverAfter(this.#prng.between(1, 10), () => sink.message(encode('BatchResponse', { results })));
        deliverAfter(this.#prng.between(1, 10), () => sink.message(encode('BatchResponse', { results: slow })));
      },
      end: (failure) => deliverAfter(1, () => sink.end(failure)),
    };
  }

  /** The first batch with a fault breaks the stream. */
  #batch(channel: Channel, metadata: Metadata, sink: StreamSink, later: (send: () => void) => void): StreamCall {
    let fault: string | undefined;
    let isSilent = false;
    let batchCount = 0;
    const call = channel.stream(calls.batch, metadata, {
      message: (bytes) => {
        if (fault === undefined) return sink.message(bytes);
        const results = decode('BatchResponse', bytes).results.filter(() => this.#prng.chance(0.5));
        if (results.length > 0) sink.message(encode('BatchResponse', { results }));
      },
      end: (failure) => {
        if (fault === undefined) sink.end(failure);
        else sink.end(fault === 'partial' ? (failure ?? this.#prng.pick([dropped, overloaded, undefined])) : dropped);
      },
    });
    const send = (request: Uint8Array): void => {
      const repeated = channel.stream(calls.batch, metadata, ignored);
      repeated.write(request);
      repeated.end();
    };
    return {
      write: (request) => {
        this.counts.batches++;
        if (batchCount++ > 0) this.counts.reused++;
        // A stream that has lost no result by chance is reused, possibly after the faults have ended.
        if (fault === 'partial' && this.rate === 0) fault = undefined;
        fault ??= this.#pickFault();
        if (fault === undefined || fault === 'partial') return call.write(request);
        if (fault === 'late') later(() => send(request));
        isSilent = this.#prng.chance(0.3);
        if (!isSilent) call.cancel();
        return true;
      },
      end: () => (isSilent ? undefined : call.end()),
      cancel: () => call.cancel(),
      whenWritable: async () => {},
      pause: () => {},
      resume: () => {},
    };
  }
}
