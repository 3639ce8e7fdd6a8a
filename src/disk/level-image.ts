/**
 * The image's part in LevelDB. Owns one open store, one synced batch at a time, and consistent reads for snapshots. Does not verify its
 * records (`state/image-verifier.ts` does), and never repairs: LevelDB's own checks are too weak to trust, so any damage leads to a rebuilt
 * image. Invariants: S1 (synced before it resolves), D3 (a batch is atomic).
 */

import { Level } from 'level';
import { assert } from '../base/assert.ts';
import { type DirectoryHandle, openDirectory } from '../platform/files.ts';
import type { ImageBatch, ImageRecord } from '../store/image.ts';
import { withDescriptor } from './descriptors.ts';
import { dropAhead, nativeOf, SharedMoment, type Store, writeAhead, writeWhole } from './level-batch.ts';
import { readChunks } from './level-chunks.ts';
import { tableName, tablesInUse } from './level-files/manifest.ts';
import { isLeftToLevel, mergeTables, type TableRange } from './level-files/table-merge.ts';
import type { ExpectedStore } from './scrub/level-metadata.ts';

/** Lets tests make a write fail. */
export interface LevelImageSeam {
  /** Just before the batch goes to LevelDB; a throw fails the write. */
  beforeWrite(): void;
}

/** A consistent view of the image, without later writes. Close it: LevelDB keeps old files for it until then. */
export interface ImageSnapshot<Piece = ImageRecord> {
  /** All records in key order, in chunks of limited size. One reader at a time. */
  chunks(): AsyncIterable<Piece[]>;
  close(): Promise<void>;
}

/** Upper bound on the record families; a key begins with its family's number. */
const familiesMax = 16;
/** If the list of tables is still outdated after this many attempts, LevelDB reads the tables instead. */
const listTriesMax = 10;

type Batch = Pick<ImageBatch, 'ops' | 'newFrom'>;

export class LevelImage {
  readonly #store: Store;
  readonly #directory: string;
  /** Open from the start, so that it can be synced even without free descriptors. */
  readonly #names: DirectoryHandle;
  readonly #seam: LevelImageSeam | undefined;
  /** Never rejects. */
  #outstanding: Promise<void> | undefined;
  /** The image before a batch that is written in parts. */
  #before: SharedMoment | undefined;
  /** All records stand in tables: LevelDB makes one of its log when it opens a store. */
  #isInTables = true;
  /** The end of LevelDB's newest log. Unknown around a manual compaction, which starts an empty one. */
  #lastWritten: Uint8Array | undefined;
  #compactions = 0;

  private constructor(store: Store, directory: string, names: DirectoryHandle, seam: LevelImageSeam | undefined) {
    this.#store = store;
    this.#directory = directory;
    this.#names = names;
    this.#seam = seam;
  }

  /** Creates an empty image in `directory`, whose parent exists. Refuses to replace an existing one. */
  static async create(directory: string, seam?: LevelImageSeam): Promise<LevelImage> {
    return LevelImage.#openStore(directory, true, seam);
  }

  /**
   * Opens an existing image. `createIfMissing` stays off: with it, LevelDB reacts to a lost CURRENT file by deleting every table. Throws
   * LevelDB's error, which is a reason to rebuild.
   */
  static async open(directory: string, seam?: LevelImageSeam): Promise<LevelImage> {
    return LevelImage.#openStore(directory, false, seam);
  }

  static async #openStore(directory: string, fresh: boolean, seam: LevelImageSeam | undefined): Promise<LevelImage> {
    const store: Store = new Level(directory, {
      keyEncoding: 'view',
      valueEncoding: 'view',
      createIfMissing: fresh,
      errorIfExists: fresh,
      // Off, so that `table-check.ts` can read the tables. Measured on a million leases: writes a quarter cheaper, scans the same, 96 MB on
      // disk instead of 45. `writeBufferSize` stays at its default: 16 or 32 MiB gained little for 12 to 28 MiB of memory.
      compression: false,
      // LevelDB writes each block with a system call of its own, and nobody looks single records up.
      blockSize: 64 * 1024,
    });
    await store.open();
    try {
      // Once more, so that these deletions stand in a table too.
      if (await dropAhead(store)) await store.close().then(() => store.open());
      return new LevelImage(store, directory, await openDirectory(directory), seam);
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  get directory(): string {
    return this.#directory;
  }

  get isOpen(): boolean {
    return this.#store.status === 'open';
  }

  /** Writes and syncs a batch. Write nothing after one has failed. */
  async commit(batch: Batch): Promise<void> {
    assert(this.#outstanding === undefined, 'image: at most one write outstanding');
    this.#isInTables = false;
    const written = this.#carryOut(batch).finally(() => {
      this.#outstanding = undefined;
    });
    this.#outstanding = written.catch(() => undefined);
    await written;
  }

  /** What its files must contain. Call it between two writes. */
  expected(): ExpectedStore {
    const lastWritten = this.#compactions > 0 ? undefined : this.#lastWritten;
    return { directory: this.#directory, tables: tableNamesIn(listTables(this.#store)), lastWritten };
  }

  /** Makes the names of new files in its directory durable. */
  syncNames(): Promise<void> {
    return this.#names.sync();
  }

  /** The records with keys in [from, to), between two batches. */
  range(from: Uint8Array, to: Uint8Array): AsyncIterable<ImageRecord[]> {
    return readChunks(this.#store, undefined, { gte: from, lt: to });
  }

  /**
   * Lets `read` take the records from the tables, several times faster, if the image was just opened. Undefined if that does not work, or
   * `read` says so: a snapshot then tells what the image holds.
   */
  async readTables<T>(read: (all: TableRange) => Promise<T | undefined>): Promise<T | undefined> {
    if (!this.#isInTables) return undefined;
    const { iterator, names } = await keepTables(this.#store);
    try {
      const tables = await tablesInUse(this.#directory, names).catch(() => undefined);
      if (tables === undefined) return undefined;
      const all = { directory: this.#directory, tables };
      // The first record has the digest of all others, so it shows that LevelDB sees the same.
      const its = (await iterator.next())?.[1];
      let isSame = false;
      await mergeTables(all, ({ value }) => {
        isSame = its !== undefined && value.equals(its);
        return false;
      });
      return isSame ? await read(all) : undefined;
    } catch (error) {
      if (isLeftToLevel(error)) return undefined;
      throw error;
    } finally {
      await iterator.close();
    }
  }

  /** A consistent view for a reader. It contains a concurrent write either completely or not at all. */
  snapshot(): ImageSnapshot {
    const store = this.#store;
    const shared = this.#before ?? new SharedMoment(store);
    const moment = shared.use();
    return {
      chunks: () => readChunks(store, moment),
      close: () => shared.leave(),
    };
  }

  /**
   * Merges all tables to free the space of deleted and replaced records. Runs in LevelDB's own thread and one of libuv's, so reads and
   * writes continue. Works family by family, as a running merge delays a close.
   */
  async compact(): Promise<void> {
    const store = nativeOf(this.#store);
    this.#compactions++;
    try {
      for (let family = 0; family < familiesMax && this.isOpen; family++)
        await store.compactRange(Uint8Array.of(family), Uint8Array.of(family + 1));
    } finally {
      await this.#outstanding;
      this.#lastWritten = undefined;
      this.#compactions--;
    }
  }

  /** Waits for the pending write and closes. The store's lock is free afterwards. */
  async close(): Promise<void> {
    await this.#outstanding;
    await this.#store.close();
    await this.#names.close();
  }

  async #carryOut(batch: Batch): Promise<void> {
    if (batch.newFrom === undefined) return this.#untilDone(batch);
    // Readers see the image before it until all of it is there, between two tries too.
    const before = new SharedMoment(this.#store);
    before.use();
    this.#before = before;
    try {
      await this.#untilDone(batch);
    } finally {
      this.#before = undefined;
      await before.leave();
    }
  }

  /** LevelDB opens a new file before it applies a write, so a write that lacks a descriptor is not done. */
  #untilDone(batch: Batch): Promise<void> {
    return withDescriptor(() => this.#write(batch));
  }

  async #write(batch: Batch): Promise<void> {
    this.#seam?.beforeWrite();
    const [store, names] = [this.#store, this.#names];
    if (batch.newFrom === undefined) this.#lastWritten = await writeWhole(store, names, batch.ops);
    else this.#lastWritten = await writeAhead(store, names, batch.ops, batch.newFrom);
  }
}

interface KeptTables {
  readonly iterator: { next(): Promise<[Uint8Array, Uint8Array] | undefined>; close(): Promise<void> };
  readonly names: ReadonlySet<string>;
}

/**
 * An iterator, and the tables that LevelDB removes only once it is closed. After an opening LevelDB merges many in a row, so that its
 * manifest may name others a moment later.
 */
async function keepTables(store: Store): Promise<KeptTables> {
  for (let triesLeft = listTriesMax; ; triesLeft--) {
    const before = listTables(store);
    const iterator = store.iterator({ limit: 1, fillCache: false });
    if (listTables(store) === before || triesLeft === 1) return { iterator, names: tableNamesIn(before) };
    await iterator.close();
  }
}

function listTables(store: Store): string {
  return nativeOf(store).getProperty('leveldb.sstables');
}

function tableNamesIn(list: string): Set<string> {
  return new Set(Array.from(list.matchAll(/^ (\d+):/gm), ([, number]) => tableName(Number(number))));
}
