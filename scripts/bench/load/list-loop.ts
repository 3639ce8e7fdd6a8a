/** Clients that list the same keys over and over. Answers are counted, not kept. */
import { askLong } from './ask.ts';
import type { Connection } from './connection.ts';
import { fill } from './fill.ts';
import { largeRequests, spanOf } from './large-messages.ts';
import { type Load, Loop, wrong } from './loop.ts';
import { paths } from './messages.ts';
import type { Told } from './meter.ts';

/** Puts the keys. One client lists on each connection. */
export async function listLoad(
  meter: Told,
  connections: readonly Connection[],
  prefix: string,
  keys = 10_000,
  valueBytes = 256,
): Promise<Load> {
  await fill(connections, { prefix, keys, valueBytes, text: 'v' });
  return new Lists(meter, connections, largeRequests.list(spanOf(prefix)), keys * valueBytes);
}

class Lists extends Loop {
  readonly #connections: readonly Connection[];
  readonly #request: Buffer;
  readonly #bytesMin: number;

  constructor(meter: Told, connections: readonly Connection[], request: Buffer, bytesMin: number) {
    super(meter);
    this.#connections = connections;
    this.#request = request;
    this.#bytesMin = bytesMin;
  }

  start(): void {
    for (const connection of this.#connections) void this.#list(connection);
  }

  async #list(connection: Connection): Promise<void> {
    this.began();
    while (!this.stopping && !connection.closed) {
      const sentMs = performance.now();
      const { code, text, bytes, nowMs } = await askLong(connection, paths.range, this.#request);
      if (code === 0 && bytes > this.#bytesMin) this.meter.done(sentMs, nowMs);
      else this.failed(code === 0 ? wrong : `${code} ${text}`);
    }
    this.over();
  }
}
