/**
 * The image on disk: a store of LevelDB, and beside it the files that hold the versions of keys (decision 0041). Readers see one list of
 * records, wherever these stand. Owns the order of writes and merges. Invariants: S1, S4 (the first error is final), D3.
 */

import { assert } from '../base/assert.ts';
import { unpacked } from '../state/version-pack.ts';
import type { Image, ImageBatch, ImagePiece, ImageRecord } from '../store/image.ts';
import type { DiskDone } from '../store/wal.ts';
import type { ReadFile } from './durable.ts';
import { type ImageSnapshot, LevelImage } from './level-image.ts';
import { withVersions } from './version-files/read.ts';
import { RetiredFiles } from './version-files/retired.ts';
import { type FilesOwner, VersionFiles } from './version-files/version-files.ts';

export class DiskImage implements Image {
  readonly level: LevelImage;
  /** New versions go to files: set it if IDENTITY names their data format. An image that has files goes on with them anyway. */
  mayUseFiles = false;
  owner: FilesOwner = { guard: () => Promise.resolve(), damaged: () => undefined };
  readonly #fileBytes: number | undefined;
  readonly #retired: RetiredFiles;
  /** From the first change on. */
  #files: VersionFiles | undefined;
  /** The last change so far; never rejects. */
  #changed: Promise<unknown> = Promise.resolve();
  #failure: Error | undefined;
  #isWriting = false;
  #isMergeQueued = false;
  #isClosing = false;

  /** `fileBytes`: lets tests have small files, of 16 KiB or more. */
  constructor(level: LevelImage, fileBytes?: number) {
    this.level = level;
    this.#fileBytes = fileBytes;
    this.#retired = new RetiredFiles(level.directory, () => this.owner.guard());
  }

  /** As `LevelImage.create`. */
  static async create(directory: string): Promise<DiskImage> {
    return new DiskImage(await LevelImage.create(directory));
  }

  /** As `LevelImage.open`. No version file changes before the first write. */
  static async open(directory: string): Promise<DiskImage> {
    return new DiskImage(await LevelImage.open(directory));
  }

  get directory(): string {
    return this.level.directory;
  }

  get isOpen(): boolean {
    return this.level.isOpen;
  }

  get hasReaders(): boolean {
    return this.#retired.isHeld;
  }

  /** Makes all later writes and merges fail. */
  refuseWrites(cause: Error): void {
    this.#failure ??= cause;
  }

  /** Runs `work` while no write or merge is in progress. */
  betweenWrites<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#changed.then(work);
    this.#changed = result.catch(() => undefined);
    return result;
  }

  write(batch: ImageBatch, done: DiskDone): void {
    assert(!this.#isWriting, 'image: at most one write outstanding');
    this.#isWriting = true;
    const finish = (error?: Error): void => {
      this.#isWriting = false;
      this.#queueMerge();
      done(this.#failure ?? error);
    };
    this.#change((files) =>
      this.mayUseFiles || !files.isEmpty ? files.write(batch.ops) : this.level.commit(batch),
    ).then(() => finish(), finish);
  }

  /** Reads all current records in key order, in chunks of limited size. */
  async *pieces(): AsyncIterable<ImagePiece[]> {
    const snapshot = this.snapshot();
    try {
      yield* snapshot.chunks();
    } finally {
      await snapshot.close();
    }
  }

  /** The same without packs. */
  async *scan(): AsyncIterable<ImageRecord[]> {
    for await (const chunk of this.pieces()) yield unpacked(chunk);
  }

  /** As `LevelImage.snapshot`, including the versions in files. `read` replaces the usual way of reading those files. */
  snapshot(read?: ReadFile): ImageSnapshot<ImagePiece> {
    const snapshot = this.level.snapshot();
    const hold = this.#retired.hold(this.#files?.lastNumber);
    return {
      chunks: () => withVersions(this.directory, snapshot.chunks(), read),
      close: () => snapshot.close().finally(() => this.#retired.release(hold)),
    };
  }

  /** Frees the space of all deleted and replaced records, beside reads and writes. Returns false if damage or a full disk keeps some. */
  async compact(): Promise<boolean> {
    if (this.#isClosing) return true;
    await this.#change((files) => files.wantClean());
    let isClean = false;
    // Not until nothing is left to merge: under steady sweeps, there may always be something.
    for (let hasMerged = true; hasMerged && !isClean && !this.#isClosing; )
      [hasMerged, isClean] = await this.#change(
        async (files) => [await files.merge(this.owner), files.isClean] as const,
      );
    await this.#retired.settled();
    await this.level.compact();
    return isClean || this.#isClosing;
  }

  /** Waits for the changes under way and closes. The store's lock is free afterwards. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#changed;
    await this.#files?.endFile();
    await this.#retired.close();
    await this.level.close();
  }

  /** Merges and writes take turns. The next write reports a failure. */
  #queueMerge(): void {
    if (this.#isMergeQueued || this.#isClosing) return;
    this.#isMergeQueued = true;
    this.#change(async (files) => {
      this.#isMergeQueued = false;
      if (!this.#isClosing && (await files.merge(this.owner))) this.#queueMerge();
    }).catch(() => undefined);
  }

  #change<T>(work: (files: VersionFiles) => Promise<T>): Promise<T> {
    if (this.#isClosing) return Promise.reject(new Error(`${this.directory}: the image is closed`));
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
