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
  readonly counts = { batches: 0, lost: 0, late: 0, partial: 0 };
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
      stream: (path, metadata, sink) =>
        path === calls.batch ? this.#batch(channel, metadata, sink, later) : channel.stream(path, metadata, sink),
    };
    return new BatchingChannel(unreliable, process.clock, (flush) => process.clock.after(0, flush));
  }

  #pickFault() {
    if (!this.#prng.chance(this.rate)) return undefined;
    const fault = this.#prng.pick(['lost', 'late', 'partial'] as const);
    this.counts[fault]++;
    return fault;
  }

  #batch(channel: Channel, metadata: Metadata, sink: StreamSink, later: (send: () => void) => void): StreamCall {
    this.counts.batches++;
    const fault = this.#pickFault();
    if (fault === undefined) return channel.stream(calls.batch, metadata, sink);
    if (fault === 'partial') return channel.stream(calls.batch, metadata, this.#loseSomeResults(sink));
    const call = channel.stream(calls.batch, metadata, { ...ignored, end: () => sink.end(dropped) });
    const send = (request: Uint8Array): void => {
      const repeated = channel.stream(calls.batch, metadata, ignored);
      repeated.write(request);
      repeated.end();
    };
    const isSilent = this.#prng.chance(0.3);
    return {
      write: (request) => {
        if (fault === 'late') later(() => send(request));
        return true;
      },
      end: () => (isSilent ? undefined : call.cancel()),
      cancel: () => call.cancel(),
      whenWritable: async () => {},
      pause: () => {},
      resume: () => {},
    };
  }

  #loseSomeResults(sink: StreamSink): StreamSink {
    return {
      message: (bytes) => {
        const results = decode('BatchResponse', bytes).results.filter(() => this.#prng.chance(0.5));
        if (results.length > 0) sink.message(encode('BatchResponse', { results }));
      },
      end: (failure) => sink.end(failure ?? this.#prng.pick([dropped, overloaded, undefined])),
    };
  }
}
