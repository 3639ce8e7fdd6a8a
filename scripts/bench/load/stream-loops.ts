/** Load on streams: several pending requests on each. */
import { Call, type Connection } from './connection.ts';
import { type Asked, Loop, wrong } from './loop.ts';
import type { Told } from './meter.ts';

/** A stream with up to `window` pending requests. */
class Stream extends Call {
  readonly connection: Connection;
  readonly #loop: Streams;
  readonly #asked: Asked;
  /** Its part of the loop's `sentMs`, a ring buffer. */
  readonly #ringAt: number;
  #sent = 0;
  #answered = 0;

  constructor(loop: Streams, connection: Connection, number: number, asked: Asked) {
    super();
    this.#loop = loop;
    this.connection = connection;
    this.#asked = asked;
    this.#ringAt = number * loop.window;
  }

  start(): void {
    this.connection.open(this.#asked.path, this);
    for (let n = 0; n < this.#loop.window; n++) this.#send(performance.now());
  }

  message(bytes: Buffer, from: number, to: number): void {
    if (this.#asked.check(bytes, from, to)) {
      const sentMs = this.#loop.sentMs[this.#ringAt + (this.#answered % this.#loop.window)] as number;
      this.#loop.meter.done(sentMs, this.connection.nowMs);
    } else this.#loop.failed(wrong);
    this.#answered++;
    this.#send(this.connection.nowMs);
    if (this.#answered === this.#sent) this.connection.send(this, undefined, true);
  }

  ended(code: number, text: string): void {
    if (code !== 0 || this.#answered < this.#sent) this.#loop.failed(`${code} ${text}`);
    this.#loop.over();
  }

  #send(nowMs: number): void {
    const request = this.#loop.stopping ? undefined : this.#asked.next();
    if (request === undefined) return;
    this.#loop.sentMs[this.#ringAt + (this.#sent++ % this.#loop.window)] = nowMs;
    this.connection.send(this, request);
  }
}

/** Streams with a fixed number of pending requests. `askedOf` returns the requests of a stream by number. */
export class Streams extends Loop {
  readonly window: number;
  /** Send times of pending requests. Among a thousand streams, whatever one keeps for itself is not in the processor's cache. */
  readonly sentMs: Float64Array;
  readonly #streams: readonly Stream[];

  constructor(
    meter: Told,
    connections: readonly Connection[],
    shape: { readonly streams: number; readonly window: number },
    askedOf: (stream: number) => Asked,
  ) {
    super(meter);
    this.window = shape.window;
    this.sentMs = new Float64Array(shape.streams * shape.window);
    this.#streams = Array.from(
      { length: shape.streams },
      (_, n) => new Stream(this, connections[n % connections.length] as Connection, n, askedOf(n)),
    );
  }

  start(): void {
    for (const stream of this.#streams) {
      this.began();
      stream.start();
    }
    for (const { connection } of this.#streams) connection.flush();
  }
}
