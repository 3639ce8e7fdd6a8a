/** Watchers of one prefix on several streams, and clients that put into it. Each delivered event is one operation. */
import { Call, type Connection } from './connection.ts';
import type { Load } from './loop.ts';
import { forEachPutValue, paths, requests } from './messages.ts';
import type { Recorder } from './meter.ts';
import { ClosedLoop } from './unary-loops.ts';

export interface WatchShape {
  readonly watchers: number;
  readonly streams: number;
  /** The number of closed-loop writers. */
  readonly clients: number;
}

const keys = 1_000;
const valueBytes = 256;

class WatchCall extends Call {
  readonly #connection: Connection;
  readonly #meter: Recorder;
  readonly #onCreated: () => void;

  constructor(connection: Connection, meter: Recorder, onCreated: () => void) {
    super();
    this.#connection = connection;
    this.#meter = meter;
    this.#onCreated = onCreated;
  }

  open(watchers: number, request: Buffer): void {
    this.#connection.open(paths.watch, this);
    for (let n = 0; n < watchers; n++) this.#connection.send(this, request);
    this.#connection.flush();
  }

  message(bytes: Buffer, from: number, to: number): void {
    const onEvent = (valueOffset: number): void =>
      this.#meter.done(bytes.readDoubleBE(valueOffset), this.#connection.nowMs);
    if (forEachPutValue(bytes, from, to, onEvent)) this.#onCreated();
  }

  ended(code: number, text: string): void {
    this.#meter.failed(`a watch ended: ${code} ${text}`);
  }
}

/** Resolves when all watchers are created. Values contain the time at which they were sent. */
export async function watchLoad(
  meter: Recorder,
  connections: readonly Connection[],
  prefix: Buffer,
  shape: WatchShape,
): Promise<Load> {
  const rangeEnd = Buffer.from(prefix);
  rangeEnd[rangeEnd.length - 1] = (rangeEnd[rangeEnd.length - 1] as number) + 1;
  const request = requests.watch(prefix, rangeEnd);
  // Watchers and writers use separate connections.
  const half = Math.ceil(connections.length / 2);
  let missing = shape.watchers;
  await new Promise<void>((resolve) => {
    for (let n = 0; n < shape.streams; n++) {
      const count = Math.floor(shape.watchers / shape.streams) + (n < shape.watchers % shape.streams ? 1 : 0);
      const onCreated = (): void => {
        if (--missing === 0) resolve();
      };
      new WatchCall(connections[n % half] as Connection, meter, onCreated).open(count, request);
    }
  });
  const value = Buffer.alloc(valueBytes, 'v');
  const puts = Array.from({ length: keys }, (_, n) => {
    const key = Buffer.concat([prefix, Buffer.from(String(n).padStart(8, '0'))]);
    const bytes = requests.put(key, value);
    return { bytes, valueOffset: bytes.lastIndexOf(value) };
  });
  let put = 0;
  const source = {
    path: paths.put,
    next: (): Buffer => {
      const { bytes, valueOffset } = puts[put++ % keys] as (typeof puts)[number];
      bytes.writeDoubleBE(performance.now(), valueOffset);
      return bytes;
    },
    check: (): boolean => true,
  };
  // The puts' latency is not measured, but their errors count.
  const errorRecorder: Recorder = {
    done: () => undefined,
    failed: (text) => meter.failed(text),
    get errors() {
      return meter.errors;
    },
  };
  return new ClosedLoop(errorRecorder, connections.slice(half), shape.clients, source);
}
