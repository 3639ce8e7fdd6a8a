/** Watches at the leader, of all keys and of single ones, while all are deleted in one revision. */
import { Call } from '../load/connection.ts';
import { largeRequests } from '../load/large-messages.ts';
import { deletedKeys, paths, requests } from '../load/messages.ts';
import { type Stage, valueBytes } from './stage.ts';

const seenMsMax = 120_000;
export const singleWatchers = 2_000;

/** One watch gets the events in one message, another one in fragments, with the values before. A third stream has the single keys. */
export async function watchedDelete(stage: Stage): Promise<void> {
  const singles = Array.from({ length: Math.min(singleWatchers, stage.keys) }, (_, n) =>
    requests.watch(stage.keyAt(n), Buffer.alloc(0)),
  );
  const streams = [
    ...[false, true].map((withValues) => ({
      seen: new SeenBytes(stage.keys * (stage.keyBytes + (withValues ? valueBytes : 0))),
      asked: [largeRequests.watch(stage.span, { prevKv: withValues, fragment: withValues })],
    })),
    { seen: new SeenKeys(singles.length), asked: singles },
  ];
  const connections = await Promise.all(streams.map(() => stage.connect()));
  try {
    for (const [at, connection] of connections.entries()) {
      const { seen, asked } = streams[at] as (typeof streams)[number];
      connection.open(paths.watch, seen);
      for (const request of asked) connection.send(seen, request);
      connection.flush();
    }
    await Promise.all(streams.map(({ seen }) => Promise.race([seen.created, seen.all])));
    await stage.delete();
    await Promise.all(streams.map(({ seen }) => seen.all));
  } finally {
    for (const connection of connections) connection.close();
  }
}

abstract class Seen extends Call {
  readonly created: Promise<void>;
  readonly all: Promise<void>;
  protected isCreated = (): void => undefined;
  protected hasAll = (): void => undefined;
  protected readonly wanted: number;
  #fails: (error: Error) => void = () => undefined;

  constructor(wanted: number) {
    super();
    this.wanted = wanted;
    this.created = new Promise((resolve) => {
      this.isCreated = resolve;
    });
    this.all = new Promise((resolve, reject) => {
      this.hasAll = resolve;
      this.#fails = reject;
      setTimeout(() => reject(new Error(`a watch lacks events after ${seenMsMax} ms`)), seenMsMax).unref();
    });
    this.all.catch(() => undefined);
  }

  ended(code: number, text: string): void {
    this.#fails(new Error(`a watch ended: ${code} ${text}`));
  }
}

/** Counts bytes, as its messages may be very long. */
class SeenBytes extends Seen {
  #received = 0;

  override bytes(length: number): void {
    this.#received += length;
    this.isCreated();
    if (this.#received >= this.wanted) this.hasAll();
  }

  message(): void {}
}

/** Counts the deletions that watchers of one key each get. */
class SeenKeys extends Seen {
  #watchers = 0;
  #deletions = 0;

  message(bytes: Buffer, from: number, to: number): void {
    if (deletedKeys(bytes, from, to, () => this.#deletions++) && ++this.#watchers === this.wanted) this.isCreated();
    if (this.#deletions === this.wanted) this.hasAll();
  }
}
