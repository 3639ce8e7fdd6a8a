/**
 * The on-disk backend: a LevelDB database, plus the version files (docs/internals/storage.md#version-files). Readers
 * see a single ordered sequence of records. After each write, *merges* rewrite version files without the versions
 * that were swept (deleted by compaction). Writes and merges run one at a time.
 * Invariants: S1 (acknowledged writes survive power loss), S4 (the first error is final), D3 (replay is idempotent).
 *
 * Every batch passes through `VersionFiles`, even one with only leases. It appends any key versions to files, and
 * commits the other records to LevelDB together with the files' new lengths, so that the batch stays atomic.
 */

import { assert } from '../../base/assert.ts';
import type { WriteCallback } from '../../core/raft/wal.ts';
import type { Backend, BackendBatch, BackendRecord, RecordOrPack } from '../../core/store/backend.ts';
import { unpackRecords } from '../../core/store/records/version-pack.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import type { ReadFile } from '../fs/durable.ts';
import { SerialQueue } from '../serial-queue.ts';
import { type BackendSnapshot, LevelStore } from './leveldb/store.ts';
import { withVersions } from './version-files/read.ts';
import { RetiredFiles } from './version-files/retired.ts';
import { type BackendOwner, VersionFiles } from './version-files/version-files.ts';

export class DiskBackend implements Backend {
  readonly level: LevelStore;
  owner: BackendOwner = { assertOwned: () => Promise.resolve(), onDamage: () => undefined };
  readonly #fileBytes: number | undefined;
  /** Obsolete version files, which are deleted once they have no readers. */
  readonly #retired: RetiredFiles;
  /** Opened by the first write or merge. */
  #files: VersionFiles | undefined;
  /** Serializes writes and merges. */
  readonly #queue = new SerialQueue();
  #failure: Error | undefined;
  #isWriting = false;
  #isMergeQueued = false;
  #isClosing = false;

  /** `fileBytes` lets tests use small version files, of at least 16 KiB. */
  constructor(level: LevelStore, fileBytes?: number) {
    this.level = level;
    this.#fileBytes = fileBytes;
    this.#retired = new RetiredFiles(level.directory, () => this.owner.assertOwned());
  }

  static async create(directory: string, scheduler: Scheduler): Promise<DiskBackend> {
    return new DiskBackend(await LevelStore.open(directory, scheduler, { isNew: true }));
  }

  /** See `LevelStore.open`. No version file changes before the first write. */
  static async open(directory: string, scheduler: Scheduler): Promise<DiskBackend> {
    return new DiskBackend(await LevelStore.open(directory, scheduler));
  }

  get directory(): string {
    return this.level.directory;
  }

  get scheduler(): Scheduler {
    return this.level.scheduler;
  }

  get isOpen(): boolean {
    return this.level.isOpen;
  }

  get hasReaders(): boolean {
    return this.#retired.isHeld;
  }

  /** Makes all later writes and merges fail. */
  rejectWrites(cause: Error): void {
    this.#failure ??= cause;
  }

  /** Runs `work` while no write or merge is in progress. */
  betweenWrites<T>(work: () => Promise<T>): Promise<T> {
    return this.#queue.run(work);
  }

  write(batch: BackendBatch, done: WriteCallback): void {
    assert(!this.#isWriting, 'backend: writes must not overlap');
    this.#isWriting = true;
    const finish = (error?: Error): void => {
      this.#isWriting = false;
      this.#queueMerge();
      done(this.#failure ?? error);
    };
    this.#enqueueChange((files) => files.write(batch.ops)).then(() => finish(), finish);
  }

  /** Reads all current records in key order, in chunks of limited size. */
  async *chunks(): AsyncIterable<RecordOrPack[]> {
    const snapshot = this.snapshot();
    try {
      yield* snapshot.chunks();
    } finally {
      await snapshot.close();
    }
  }

  /** Like `chunks`, but expands each pack into single records. */
  async *scan(): AsyncIterable<BackendRecord[]> {
    for await (const chunk of this.chunks()) yield unpackRecords(chunk);
  }

  /** Like `LevelStore.snapshot`, but includes the version files. `read` overrides how those are read. */
  snapshot(read?: ReadFile): BackendSnapshot<RecordOrPack> {
    const snapshot = this.level.snapshot();
    // Keep the files that exist now from being deleted. Before the first write their numbers are unknown, so keep all.
    const hold = this.#retired.hold(this.#files?.lastNumber);
    return {
      chunks: () => withVersions(this.directory, snapshot.chunks(), this.scheduler, read),
      close: () => snapshot.close().finally(() => this.#retired.release(hold)),
    };
  }

  /**
   * Reclaims the space of deleted and replaced records while reads and writes continue. Returns false if damage or a
   * full disk prevents it.
   */
  async compact(): Promise<boolean> {
    if (this.#isClosing) return true;
    await this.#enqueueChange((files) => files.requestReclaim());
    let isReclaimed = false;
    // Merge until the versions that were swept before this call are gone. Waiting until there is nothing to merge could
    // take forever, because more versions may be swept all the time.
    for (let hasMerged = true; hasMerged && !isReclaimed && !this.#isClosing;) {
      [hasMerged, isReclaimed] = await this.#enqueueChange(
        async (files) => [await files.merge(this.owner), files.isReclaimed] as const,
      );
    }
    await this.#retired.settled();
    await this.level.compact();
    return isReclaimed || this.#isClosing;
  }

  /** Waits for pending changes, then closes the backend and releases LevelDB's lock. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#queue.settled();
    await this.#files?.endFile();
    await this.#retired.close();
    await this.level.close();
  }

  /** Queues one merge, so that merges alternate with writes. If it fails, the next write reports the error. */
  #queueMerge(): void {
    if (this.#isMergeQueued || this.#isClosing) return;
    this.#isMergeQueued = true;
    this.#enqueueChange(async (files) => {
      this.#isMergeQueued = false;
      if (!this.#isClosing && (await files.merge(this.owner))) this.#queueMerge();
    }).catch(() => undefined);
  }

  /** Runs a write or a merge after those before it. After one has failed, all later ones fail too (S4). */
  #enqueueChange<T>(work: (files: VersionFiles) => Promise<T>): Promise<T> {
    if (this.#isClosing) return Promise.reject(new Error(`${this.directory}: the backend is closed`));
    return this.betweenWrites(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      try {
        this.#files ??= await VersionFiles.open(this.level, this.#retired, this.#fileBytes);
        return await work(this.#files);
      } catch (error) {
        this.#failure = error instanceof Error ? error : new Error(String(error));
        throw error;
      }
    });
  }
}
