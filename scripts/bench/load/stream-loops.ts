/** Generates load on streams, with several requests pending on each. */
import { Call, type Connection } from './connection.ts';
import { invalidResponse, Loop, type RequestSource } from './loop.ts';
import type { Recorder } from './meter.ts';

/** A stream with up to `window` pending requests. */
class Stream extends Call {
  readonly connection: Connection;
  readonly #loop: StreamLoop;
  readonly #source: RequestSource;
  /** The start of this stream's ring buffer in the loop's `sentMs`. */
  readonly #ringOffset: number;
  #sent = 0;
  #received = 0;

  constructor(loop: StreamLoop, connection: Connection, number: number, source: RequestSource) {
    super();
    this.#loop = loop;
    this.connection = connection;
    this.#source = source;
    this.#ringOffset = number * loop.window;
  }

  start(): void {
    this.connection.open(this.#source.path, this);
    for (let n = 0; n < this.#loop.window; n++) this.#send(performance.now());
  }

  message(bytes: Buffer, from: number, to: number): void {
    if (this.#source.check(bytes, from, to)) {
      const sentMs = this.#loop.sentMs[this.#ringOffset + (this.#received % this.#loop.window)] as number;
      this.#loop.meter.done(sentMs, this.connection.nowMs);
    } else this.#loop.failed(invalidResponse);
    this.#received++;
    this.#send(this.connection.nowMs);
    if (this.#received === this.#sent) this.connection.send(this, undefined, true);
  }

  ended(code: number, text: string): void {
    if (code !== 0 || this.#received < this.#sent) this.#loop.failed(`${code} ${text}`);
    this.#loop.clientFinished();
  }

  #send(nowMs: number): void {
    const request = this.#loop.stopping ? undefined : this.#source.next();
    if (request === undefined) return;
    this.#loop.sentMs[this.#ringOffset + (this.#sent++ % this.#loop.window)] = nowMs;
    this.connection.send(this, request);
  }
}

/** Streams with a fixed number of pending requests. `getSource` returns the requests of a stream by number. */
export class StreamLoop extends Loop {
  readonly window: number;
  /** Send times of pending requests. One shared array stays in the CPU cache, unlike a thousand separate ones. */
  readonly sentMs: Float64Array;
  readonly #streams: readonly Stream[];

  constructor(
    meter: Recorder,
    connections: readonly Connection[],
    shape: { readonly streams: number; readonly window: number },
    getSource: (stream: number) => RequestSource,
  ) {
    super(meter);
    this.window = shape.window;
    this.sentMs = new Float64Array(shape.streams * shape.window);
    this.#streams = Array.from(
      { length: shape.streams },
      (_, n) => new Stream(this, connections[n % connections.length] as Connection, n, getSource(n)),
    );
  }

  start(): void {
    for (const stream of this.#streams) {
      this.clientStarted();
      stream.start();
    }
    for (const { connection } of this.#streams) connection.flush();
  }
}
