/**
 * One moment of an open store, read from its tables: LevelDB's iterator makes two buffers for each record, which is half of a backup's
 * time and most of its garbage. LevelDB keeps the same moment, and reads on wherever the tables are not as listed. Decision 0008.
 */
import { imageScanRecordsMax } from '../base/limits.ts';
import { Viewed } from '../base/viewed.ts';
import type { ImageRecord } from '../store/image.ts';
import { JoinedRecord } from '../store/joined-record.ts';
import { type Moment, nativeOf, type Store } from './level-batch.ts';
import { readChunks } from './level-chunks.ts';
import { type Table, tableName, tablesInUse } from './level-files/manifest.ts';
import { isLeftToLevel, merging, type TakeRecord } from './level-files/table-merge.ts';
import { isSpaceLow, measureSpace } from './space.ts';

type Tables = ReadonlyMap<string, Table>;

interface KeptTables {
  readonly iterator: { next(): Promise<[Uint8Array, Uint8Array] | undefined>; close(): Promise<void> };
  readonly names: ReadonlySet<string>;
}

/** A smaller image is read in a few seconds anyway. */
const tableBytesMin = 32 * 1024 * 1024;
/** A chunk ends with the record that brings it to this size. */
const chunkBytes = 64 * 1024;
/** With a list that is out of date, a table may be gone, and LevelDB reads instead. */
const listTriesMax = 10;
const aboveAllKeys = Uint8Array.of(0xff);

/** Whether a store is large, and its disk has room for another table: LevelDB takes no write after one that failed. */
export async function isWorthTables(store: Store, directory: string, bytesMin = tableBytesMin): Promise<boolean> {
  if ((await nativeOf(store).approximateSize(Uint8Array.of(0), aboveAllKeys)) < bytesMin) return false;
  return measureSpace(directory).then(
    (space) => !isSpaceLow(space),
    () => false,
  );
}

/**
 * An iterator, and the tables that LevelDB removes only once it is closed. After an opening LevelDB merges many in a row, so that its
 * manifest may name others a moment later.
 */
export async function keepTables(store: Store): Promise<KeptTables> {
  const listed = (): string => nativeOf(store).getProperty('leveldb.sstables');
  for (let triesLeft = listTriesMax; ; triesLeft--) {
    const before = listed();
    const iterator = store.iterator({ limit: 1, fillCache: false });
    if (listed() === before || triesLeft === 1)
      return { iterator, names: new Set(Array.from(before.matchAll(/^ (\d+):/gm), ([, n]) => tableName(Number(n)))) };
    await iterator.close();
  }
}

export class TableMoment {
  readonly #store: Store;
  readonly #directory: string;
  readonly #moment: Moment;
  /** LevelDB removes no table that one of these may read. */
  readonly #iterators: { close(): Promise<void> }[] = [];
  /** Undefined if LevelDB reads. */
  #tables: Tables | undefined;

  private constructor(store: Store, directory: string) {
    this.#store = store;
    this.#directory = directory;
    this.#moment = store.snapshot();
  }

  /** Nothing may be written to the store until this resolves. Close the result. */
  static async take(store: Store, directory: string): Promise<TableMoment> {
    // Makes a table of LevelDB's log, and merges nothing.
    await nativeOf(store).compactRange(aboveAllKeys, aboveAllKeys);
    const taken = new TableMoment(store, directory);
    // A merge may end meanwhile: the list is then of the tables before it, or of those after it.
    taken.#keepTables();
    taken.#tables = await tablesInUse(directory).catch(() => undefined);
    taken.#keepTables();
    return taken;
  }

  /** All records in key order. The reader may keep them. */
  async *chunks(): AsyncIterable<ImageRecord[]> {
    let last: Uint8Array | undefined;
    try {
      for await (const chunk of this.#tables === undefined ? [] : copiedChunks(this.#directory, this.#tables)) {
        if (last === undefined && !(await this.#hasFirst(chunk[0] as ImageRecord))) break;
        // Once it is closed, the files may be another store's.
        if (this.#store.status !== 'open') throw new Error('the image was closed while it was read');
        last = (chunk.at(-1) as ImageRecord).key;
        yield chunk;
      }
      if (last !== undefined) return;
    } catch (error) {
      if (!isLeftToLevel(error)) throw error;
    }
    yield* readChunks(this.#store, this.#moment, last === undefined ? {} : { gt: last });
  }

  /** Leaves later reads to LevelDB. Returns whether that is a change. */
  forgetTables(): boolean {
    const had = this.#tables !== undefined;
    this.#tables = undefined;
    return had;
  }

  async close(): Promise<void> {
    for (const iterator of this.#iterators) await iterator.close();
    await this.#moment.close();
  }

  #keepTables(): void {
    this.#iterators.push(this.#store.iterator({ fillCache: false }));
  }

  /** The first record has the digest of all others, so it shows that the tables are of this moment. */
  async #hasFirst({ key, value }: ImageRecord): Promise<boolean> {
    const its = await this.#store.get(key, { snapshot: this.#moment, fillCache: false });
    return its !== undefined && Buffer.compare(value, its) === 0;
  }
}

/** No chunk is empty. */
async function* copiedChunks(directory: string, tables: Tables): AsyncGenerator<ImageRecord[]> {
  let chunk: ImageRecord[] = [];
  let room = new Viewed(Buffer.alloc(0));
  let [at, bytes] = [0, 0];
  const take: TakeRecord = ({ bytes: joined, keyLength }) => {
    const { length } = joined;
    if (at + length > room.bytes.length)
      [room, at] = [new Viewed(Buffer.allocUnsafeSlow(Math.max(length, chunkBytes))), 0];
    room.bytes.set(joined, at);
    chunk.push(new JoinedRecord(room, at, keyLength, at + length));
    at += length;
    bytes += length;
    return bytes < chunkBytes && chunk.length < imageScanRecordsMax;
  };
  for await (const _ of merging({ directory, tables }, take)) {
    yield chunk;
    [chunk, bytes] = [[], 0];
    // A table has thousands of records, and nothing else here waits.
    await new Promise(setImmediate);
  }
  if (chunk.length > 0) yield chunk;
}
