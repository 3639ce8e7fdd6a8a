/**
 * The LevelDB part of the backend: one synced batch at a time, and consistent reads for snapshots. `BackendVerifier`
 * verifies the records. LevelDB's repair is never used, because its checks are too weak; a damaged backend is rebuilt
 * instead. Invariants: S1 (a write is synced before it resolves), D3 (a batch is atomic).
 *
 * LevelDB appends each batch to its own *log*, and later moves the records to sorted files, its *tables*. It compacts
 * and deletes tables in the background. To load faster, a start parses the tables itself (`readTables`).
 */

import { Level } from 'level';
import { assert } from '../../../base/assert.ts';
import { backendScanRecordsMax } from '../../../base/limits.ts';
import type { BackendOps, BackendRecord } from '../../../core/store/backend.ts';
import { type DirectoryHandle, openDirectory } from '../../../platform/files.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import { withDescriptorRetry } from '../../fs/descriptors.ts';
import type { ExpectedFiles } from '../../scrub/level-metadata.ts';
import { type Database, dropPartialBatch, writeAtomically } from './batch.ts';
import { tableName, tablesInUse } from './manifest.ts';
import { mergeTables, type RecordVisitor, shouldFallBackToLevel, type TableRange } from './table-merge.ts';

/** A consistent view of the backend, without later writes. Close it: LevelDB keeps old files for it until then. */
export interface BackendSnapshot<Item = BackendRecord> {
  /** All records in key order, in chunks of limited size. One reader at a time. */
  chunks(): AsyncIterable<Item[]>;
  close(): Promise<void>;
}

/**
 * An upper bound on the record families. A family is like an etcd bucket, and its number is the first byte of each key.
 */
const familiesMax = 16;
/** The attempts of `pinTables` to get a stable list of tables. */
const listAttemptsMax = 10;

type LevelSnapshot = ReturnType<Database['snapshot']>;

export class LevelStore {
  readonly directory: string;
  readonly scheduler: Scheduler;
  readonly #store: Database;
  /** Open from the start, so that it can be synced even without free descriptors. */
  readonly #directoryHandle: DirectoryHandle;
  /** The write in flight. Never rejects. */
  #pendingWrite: Promise<void> | undefined;
  /**
   * Whether all records are in tables. This holds until the first write, because LevelDB flushes its log to a table
   * when it opens.
   */
  #isInTables = true;
  /**
   * The last bytes of LevelDB's log, by which a *scrub*, the background check of the files, detects a truncated log.
   * Each write sets them. `compact` starts a new log, so they are unknown while it runs, and then until the next write.
   */
  #lastWritten: Uint8Array | undefined;
  #activeCompactions = 0;

  private constructor(store: Database, directory: string, handle: DirectoryHandle, scheduler: Scheduler) {
    this.#store = store;
    this.directory = directory;
    this.scheduler = scheduler;
    this.#directoryHandle = handle;
  }

  /**
   * Opens an existing backend, or throws LevelDB's error, which is a reason to rebuild. With `isNew`, it creates an
   * empty backend in `directory`, whose parent exists, and refuses to replace an existing one. Otherwise
   * `createIfMissing` must stay off: with it, LevelDB reacts to a lost CURRENT file by deleting every table.
   */
  static async open(directory: string, scheduler: Scheduler, { isNew = false } = {}): Promise<LevelStore> {
    const store: Database = new Level(directory, {
      keyEncoding: 'view',
      valueEncoding: 'view',
      createIfMissing: isNew,
      errorIfExists: isNew,
      // Disabled so that the tables can be parsed directly. Without compression, the writes of a million leases are a
      // quarter cheaper, and their files take 96 MB instead of 45. `writeBufferSize` keeps its default, because larger
      // values gain little.
      compression: false,
      // LevelDB makes one system call per block, and there are no point lookups that would need small blocks.
      blockSize: 64 * 1024,
    });
    await store.open();
    try {
      // Old releases wrote a large batch in parts, so a crash may have left some. Their deletion goes to the log, and
      // reopening moves it to a table, as `#isInTables` requires.
      if (await dropPartialBatch(store)) await store.close().then(() => store.open());
      return new LevelStore(store, directory, await openDirectory(directory), scheduler);
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  get isOpen(): boolean {
    return this.#store.status === 'open';
  }

  /** Writes and syncs a batch. Write nothing after one has failed. */
  async commit(ops: BackendOps): Promise<void> {
    assert(this.#pendingWrite === undefined, 'backend: writes must not overlap');
    this.#isInTables = false;
    const written = this.#write(ops).finally(() => {
      this.#pendingWrite = undefined;
    });
    this.#pendingWrite = written.catch(() => undefined);
    await written;
  }

  /** Describes what the files must contain, for a scrub. Call it between writes. */
  expectedFiles(): ExpectedFiles {
    const lastWritten = this.#activeCompactions > 0 ? undefined : this.#lastWritten;
    return { directory: this.directory, tables: parseTableNames(listTables(this.#store)), lastWritten };
  }

  /** Makes the names of new files in the backend's directory durable. */
  syncDirectory(): Promise<void> {
    return this.#directoryHandle.sync();
  }

  /** Reads the records with keys in [from, to). Call it between writes. */
  range(from: Uint8Array, to: Uint8Array): AsyncIterable<BackendRecord[]> {
    return readChunks(this.#store, { gte: from, lt: to });
  }

  /**
   * Lets `read` parse the tables directly, which is several times faster than an iterator. This works only before the
   * first write. If the result is undefined, the caller must read through `snapshot` instead.
   */
  async readTables<T>(read: (all: TableRange) => Promise<T | undefined>): Promise<T | undefined> {
    if (!this.#isInTables) return undefined;
    const { iterator, names } = await pinTables(this.#store);
    try {
      const tables = await tablesInUse(this.directory, this.scheduler, names).catch(() => undefined);
      if (tables === undefined) return undefined;
      const all = { directory: this.directory, tables };
      // Check that the tables show the same state as LevelDB does. The first record holds the digest of the whole
      // state, and loading verifies all other records against it. So the visitor compares that one, and stops.
      // Outdated tables fail either this comparison or that verification.
      const firstValue = (await iterator.next())?.[1];
      let isSame = false;
      const compareFirst: RecordVisitor = ({ value }) => {
        isSame = firstValue !== undefined && value.equals(firstValue);
        return false;
      };
      await mergeTables(all, compareFirst, this.scheduler);
      return isSame ? await read(all) : undefined;
    } catch (error) {
      if (shouldFallBackToLevel(error)) return undefined;
      throw error;
    } finally {
      await iterator.close();
    }
  }

  /** A consistent view for a reader. It contains a concurrent write either completely or not at all. */
  snapshot(): BackendSnapshot {
    const snapshot = this.#store.snapshot();
    return { chunks: () => readChunks(this.#store, { snapshot }), close: () => snapshot.close() };
  }

  /**
   * Merges all tables to free the space of deleted and replaced records. Runs in LevelDB's own thread and one of
   * libuv's, so reads and writes continue. A close must wait for a running merge, so this merges one family at a time,
   * and stops between two if the store is closing.
   */
  async compact(): Promise<void> {
    const store = asNative(this.#store);
    this.#activeCompactions++;
    try {
      for (let family = 0; family < familiesMax && this.isOpen; family++) {
        await store.compactRange(Uint8Array.of(family), Uint8Array.of(family + 1));
      }
    } finally {
      // A write in flight may have gone to the old log, and would set `#lastWritten` after it is cleared here.
      await this.#pendingWrite;
      this.#lastWritten = undefined;
      this.#activeCompactions--;
    }
  }

  /** Waits for the pending write and closes. The store's lock is free afterwards. */
  async close(): Promise<void> {
    await this.#pendingWrite;
    await this.#store.close();
    await this.#directoryHandle.close();
  }

  /**
   * Retrying is safe: LevelDB opens a new file before it applies a write, so without a descriptor it writes nothing.
   */
  async #write(ops: BackendOps): Promise<void> {
    this.#lastWritten = await withDescriptorRetry(() => writeAtomically(this.#store, this.#directoryHandle, ops));
  }
}

/**
 * Methods of the native LevelDB binding. The `level` package omits them from its types, which also cover browser
 * storage.
 */
interface NativeMethods {
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
  getProperty(name: string): string;
}

function asNative(store: Database): NativeMethods {
  assert('compactRange' in store && 'getProperty' in store, 'backend: the store must be classic-level');
  return store as NativeMethods;
}

/**
 * Lists the current tables and returns an iterator that keeps them from being deleted. LevelDB often compacts right
 * after opening, so the tables are listed before and after the iterator is created, until both lists are equal. The
 * last attempt may return a stale list. If reading it fails, `readTables` returns undefined, and LevelDB reads instead.
 */
async function pinTables(store: Database) {
  for (let attemptsLeft = listAttemptsMax; ; attemptsLeft--) {
    const before = listTables(store);
    const iterator = store.iterator({ limit: 1, fillCache: false });
    if (listTables(store) === before || attemptsLeft === 1) return { iterator, names: parseTableNames(before) };
    await iterator.close();
  }
}

function listTables(store: Database): string {
  return asNative(store).getProperty('leveldb.sstables');
}

/** Each table has a line with its number, size and key range: ` 12:2048['a' .. 'z']`. */
function parseTableNames(list: string): Set<string> {
  return new Set(Array.from(list.matchAll(/^ (\d+):/gm), ([, number]) => tableName(Number(number))));
}

/** Limit on native memory for one read of the iterator. */
const readBytesMax = 1024 * 1024;

/** Reads the records in key order, in chunks of limited size. Without `snapshot` it reads the current ones. */
async function* readChunks(
  store: Database,
  selection: { snapshot: LevelSnapshot } | { gte: Uint8Array; lt: Uint8Array },
): AsyncIterable<BackendRecord[]> {
  const iterator = store.iterator({ ...selection, fillCache: false, highWaterMarkBytes: readBytesMax });
  // Prefetch the next chunk while the caller processes this one. The caller gets any error when it requests that chunk.
  const read = () => {
    const entries = iterator.nextv(backendScanRecordsMax);
    entries.catch(() => undefined);
    return entries;
  };
  let reading = read();
  try {
    for (;;) {
      const entries = await reading;
      if (entries.length === 0) return;
      reading = read();
      yield entries.map(([key, value]) => ({ key, value }));
    }
  } finally {
    await reading.catch(() => undefined);
    // Reading one more record frees the iterator's read buffer. A reader that stops early would otherwise leave up to 1
    // MiB of native memory until the next garbage collection: 300 MB a minute on a leader that keeps retrying a
    // snapshot.
    await iterator.nextv(1).catch(() => undefined);
    await iterator.close();
  }
}
