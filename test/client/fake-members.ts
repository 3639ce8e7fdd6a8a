/** A manual clock, and fake members that record the client's requests and return scripted responses. */
import type { Clock, Timer } from '../../src/client/clock.ts';
import { CallFailure, grpcCodes } from '../../src/client/errors.ts';
import type { Channel, StreamCall, StreamSink } from '../../src/client/transport/channel.ts';
import { calls } from '../../src/client/wire/calls.ts';
import { decode, encode, type Sparse } from '../../src/client/wire/codec.ts';
import type { RangeRequest, RangeResponse, WatchRequest, WatchResponse } from '../../src/proto/generated/messages.ts';

interface PendingTimer extends Timer {
  readonly atMs: number;
  readonly callback: () => void;
}

export class FakeClock implements Clock {
  #nowMs = 0;
  #timers: PendingTimer[] = [];

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return 1_000_000 + this.#nowMs;
  }

  random(): number {
    return 0.5;
  }

  after(delayMs: number, callback: () => void): Timer {
    const timer = {
      atMs: this.#nowMs + delayMs,
      callback,
      cancel: () => {
        this.#timers = this.#timers.filter((each) => each !== timer);
      },
    };
    this.#timers.push(timer);
    return timer;
  }

  /** The number of pending timers. */
  get timers(): number {
    return this.#timers.length;
  }

  /** Advances time, firing timers in order and letting promises settle after each. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    for (;;) {
      await flush();
      const [next] = this.#timers.filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs);
      if (next === undefined) break;
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      next.cancel();
      next.callback();
    }
    this.#nowMs = endMs;
  }
}

/** Lets pending promises and immediates run. */
export async function flush(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** A watch stream as a member sees it. */
export class FakeStream implements StreamCall {
  readonly sent: WatchRequest[] = [];
  readonly #sink: StreamSink;
  cancelled = false;
  ended = false;
  /** Applies backpressure until `drain`. */
  full = false;
  #drained: (() => void)[] = [];

  constructor(sink: StreamSink) {
    this.#sink = sink;
  }

  write(bytes: Uint8Array): boolean {
    this.sent.push(decode('WatchRequest', bytes));
    return !this.full;
  }

  whenWritable(): Promise<void> {
    return this.full ? new Promise((resolve) => this.#drained.push(resolve)) : Promise.resolve();
  }

  drain(): void {
    this.full = false;
    for (const resolve of this.#drained.splice(0)) resolve();
  }

  end(): void {}

  cancel(): void {
    this.cancelled = true;
  }

  pause(): void {}

  resume(): void {}

  send(response: Sparse<WatchResponse>): void {
    this.#sink.message(encode('WatchResponse', response));
  }

  sendBytes(bytes: Uint8Array): void {
    this.#sink.message(bytes);
  }

  /** Acknowledges the creation of a watch. */
  sendCreated(watchId: bigint, revision: bigint): void {
    this.send({ watchId, created: true, header: { revision } });
  }

  /** Sends one put event per entry. */
  sendPuts(watchId: bigint, puts: readonly (readonly [key: string, revision: bigint])[], fragment = false): void {
    const events = puts.map(([key, modRevision]) => ({ kv: { key: Buffer.from(key), modRevision, version: 1n } }));
    this.send({ watchId, events, fragment, header: { revision: puts.at(-1)?.[1] ?? 0n } });
  }

  break(grpcCode: number = grpcCodes.unavailable, text = 'connection reset'): void {
    this.ended = true;
    this.#sink.end(new CallFailure(grpcCode, text, true));
  }

  /** Ids whose watches were cancelled. */
  get cancels(): readonly bigint[] {
    return this.sent.flatMap(({ cancelRequest }) => (cancelRequest ? [cancelRequest.watchId] : []));
  }

  /** The start revisions of the requested watches. */
  get starts(): readonly bigint[] {
    return this.sent.flatMap(({ createRequest }) => (createRequest ? [createRequest.startRevision] : []));
  }
}

/** One fake that serves all endpoints of a client. */
export class FakeMembers {
  readonly streams: FakeStream[] = [];
  readonly ranges: RangeRequest[] = [];
  /** Methods of unary calls, in order. */
  readonly unaryCalls: string[] = [];
  /** Handles unary calls other than Range. */
  onOther: (path: string) => Uint8Array = (path) => {
    throw new CallFailure(grpcCodes.unimplemented, path, true);
  };
  /** Handles Range calls. */
  onRange: (request: RangeRequest) => Sparse<RangeResponse> = () => ({ header: { revision: 1n } });
  /** If set, streams fail with this as soon as they are opened. */
  streamFailure: CallFailure | undefined;

  readonly connect = (endpoint: string): Channel => ({
    endpoint,
    ready: async () => {},
    unary: async (path, body) => {
      this.unaryCalls.push(path);
      if (path !== calls.range) return this.onOther(path);
      const request = decode('RangeRequest', body);
      this.ranges.push(request);
      return encode('RangeResponse', this.onRange(request));
    },
    stream: (_path, _metadata, sink) => {
      const stream = new FakeStream(sink);
      this.streams.push(stream);
      if (this.streamFailure !== undefined) stream.break(this.streamFailure.grpcCode, this.streamFailure.message);
      return stream;
    },
    close: () => {},
  });

  /** The newest stream. */
  get stream(): FakeStream {
    return this.streams.at(-1) as FakeStream;
  }
}
