/**
 * Writes and merges a backend's version files, one change at a time.
 * - A write appends new versions to the last file, in checksummed *runs* that are padded to whole pages (`runs.ts`).
 * - A version that is *swept* (deleted by compaction) stays in its file, and is only listed in the catalog
 *   (`catalog.ts`). The others are *live*. A file without live versions is deleted.
 * - A merge copies the live versions of adjacent files to one new file, to reclaim the space of the swept ones.
 *
 * A crash must leave all of a change or none. So data is synced before the catalog refers to it, the catalog changes in
 * the same LevelDB batch as the rest of the backend, and files are deleted only after that batch. The object must not
 * be used after a failure. Invariants: S1 (acknowledged writes survive power loss), D3 (replay is idempotent).
 */

import { readdir } from 'node:fs/promises';
import { assert } from '../../../base/assert.ts';
import { compareBytes } from '../../../base/bytes.ts';
import { diskReserveBytes } from '../../../base/limits.ts';
import { PauseCounter } from '../../../base/steps.ts';
import type { BackendOp, BackendOps, BackendRecord } from '../../../core/store/backend.ts';
import { RecordPack } from '../../../core/store/records/record-pack.ts';
import { firstPackKey } from '../../../core/store/records/version-pack.ts';
import { VERSION_FAMILY, VERSION_KEY_BYTES } from '../../../core/store/records/version-record.ts';
import { isOutOfDescriptors, withDescriptorRetry } from '../../fs/descriptors.ts';
import { isNoSpace } from '../../fs/errors.ts';
import { measureSpace } from '../../fs/space.ts';
import { VersionFileError } from '../errors.ts';
import type { LevelStore } from '../leveldb/store.ts';
import { Appender } from './appender.ts';
import {
  type CatalogEntry,
  CatalogReader,
  catalogRange,
  encodeFileRecord,
  encodeSweptRecord,
  fileKeyRange,
  fileName,
  parseFileNumber,
  removalOps,
  SweptList,
  type VersionFile,
} from './catalog.ts';
import { chooseMerge } from './merge-policy.ts';
import { readVersionChunks } from './read.ts';
import type { RetiredFiles } from './retired.ts';
import { RunWriter } from './runs.ts';

/** A file is closed once it reaches this size. Readers load a whole file into memory. */
const defaultFileBytes = 4 * 1024 * 1024;
/**
 * The space that a merge must leave free for LevelDB and the next write. It is larger while readers keep the input
 * files from being deleted.
 */
const freeBytesMin = { withoutReaders: diskReserveBytes / 8, withReaders: 2 * diskReserveBytes };
/** How long merging pauses after a merge ran out of space or descriptors. */
export const mergeRetryMs = 10_000;
/** A saturated member runs one step per event loop iteration. With small steps, the backend would fall behind. */
const opsPerStep = 512;
/** This many versions in a pack count as one of those operations. */
const packedVersionsPerOp = 4;

/** Callbacks to the member that uses the backend. */
export interface BackendOwner {
  /** Rejects if another process has taken over the directory. */
  assertOwned(): Promise<void>;
  /** Reports damage. Merges report each unreadable file once, and again on defragmentation. */
  onDamage(description: string): void;
}

export class VersionFiles {
  readonly #level: LevelStore;
  readonly #retired: RetiredFiles;
  readonly #fileBytes: number;
  /** The new versions that are collected in memory, until `#writeRun` appends them to a file. */
  readonly #run = new RunWriter();
  /** Sorted by first key. */
  #files: VersionFile[] = [];
  /** Appends to the last file until it is full. */
  #appender: Appender | undefined;
  #lastNumber = 0;
  /** Files with lower numbers are rewritten if they contain any swept version. */
  #reclaimBelow = 0;
  /** The `performance.now()` time before which no merge starts. */
  #nextMergeMs = 0;
  /** Files that a merge could not read. The member continues to serve from memory. */
  #damaged = new WeakSet<VersionFile>();

  private constructor(level: LevelStore, retired: RetiredFiles, fileBytes: number) {
    this.#level = level;
    this.#retired = retired;
    this.#fileBytes = fileBytes;
  }

  /** Deletes files that are not in the catalog, so the backend must have been verified. */
  static async open(level: LevelStore, retired: RetiredFiles, fileBytes = defaultFileBytes): Promise<VersionFiles> {
    const opened = new VersionFiles(level, retired, fileBytes);
    opened.#files = (await withDescriptorRetry(() => readCatalog(level, catalogRange))).map(({ file }) => file);
    const listed = new Set(opened.#files.map(({ number }) => number));
    const names = await withDescriptorRetry(() => readdir(level.directory));
    const found = names.flatMap((name) => parseFileNumber(name) ?? []);
    opened.#lastNumber = [...listed, ...found].reduce((max, number) => Math.max(max, number), 0);
    for (const number of found) if (!listed.has(number)) retired.remove(number);
    return opened;
  }

  get lastNumber(): number {
    return this.#lastNumber;
  }

  /**
   * Writes a batch. Leases and other records pass through to LevelDB, where they commit atomically with the catalog's
   * changes. The batch's new versions must be in ascending order, and above all earlier ones.
   */
  async write(ops: BackendOps): Promise<void> {
    /** The changed files, with the versions swept from each. */
    const changes = new Map<VersionFile, SweptList>();
    const levelOps: BackendOp[] = [];
    const pauses = new PauseCounter(opsPerStep);
    // 1. Append the new versions to files, note the swept ones, and collect everything else for LevelDB.
    for (const op of ops.packed?.() ?? ops) {
      const isPack = op instanceof RecordPack;
      if (isPack || (isVersion(op) && isPut(op))) {
        // New versions. A run never spans two files, so its file is chosen when it starts.
        const startsRun = this.#run.recordBytes === 0;
        if (startsRun) markChanged(changes, this.#ensureFile(isPack ? firstPackKey(op) : op.key));
        this.#run.add(op);
        if (this.#run.isFull) await this.#writeRun();
      } else if (isVersion(op)) {
        // The deletion of a swept version.
        const wasInFile = this.#sweep(op, changes);
        if (!wasInFile) levelOps.push(op);
      } else {
        levelOps.push(op);
      }
      if (pauses.due(isPack ? op.count / packedVersionsPerOp : 1)) await this.#level.scheduler.pause();
    }
    await this.#writeRun();
    // 2. Update the catalog's records of the changed files, except for the empty ones, whose records step 3 removes.
    // `liveBytes` is exact only now, because a swept version may have been in the run that was not yet written.
    for (const [file, { positions }] of changes) {
      assert(file.liveBytes >= 0, 'K6: a version must be swept only once');
      if (file.liveBytes === 0) continue;
      if (positions.length > 0) levelOps.push(encodeSweptRecord(file, file.sweptListCount++, positions));
      levelOps.push(encodeFileRecord(file));
      if (pauses.due()) await this.#level.scheduler.pause();
    }
    // 3. Commit, and remove the files that have no live version left. The open file may be one of them.
    if (this.#appender?.file.liveBytes === 0) await this.endFile();
    const emptied = [...changes.keys()].filter(({ liveBytes }) => liveBytes === 0);
    if (emptied.length > 0) this.#files = this.#files.filter(({ liveBytes }) => liveBytes > 0);
    await this.#commit(emptied, levelOps);
  }

  /** Makes the following merges reclaim all versions swept so far. Closes the open file, which no merge takes. */
  async requestReclaim(): Promise<void> {
    await this.endFile();
    this.#reclaimBelow = this.#lastNumber + 1;
    this.#nextMergeMs = 0;
    this.#damaged = new WeakSet();
  }

  /** Whether the merges have completed the last `requestReclaim`. */
  get isReclaimed(): boolean {
    return this.#files.every(({ number, sweptListCount }) => sweptListCount === 0 || number >= this.#reclaimBelow);
  }

  /**
   * Merges one group of files, dropping swept versions and the padding of runs. Returns whether to call this again:
   * - True after a merge. Also true after finding a damaged file, which is reported and left out of later merges.
   * - False if there is nothing to merge, or not enough space or descriptors.
   */
  async merge(owner: BackendOwner): Promise<boolean> {
    const isEligible = (file: VersionFile): boolean => file !== this.#appender?.file && !this.#damaged.has(file);
    const rules = { fileBytes: this.#fileBytes, reclaimBelow: this.#reclaimBelow, isEligible };
    const group = chooseMerge(this.#files, rules);
    const [first] = group;
    if (first === undefined || !(await this.#hasSpaceFor(group))) return false;
    const merged = new Appender(this.#level, () => ++this.#lastNumber, first.firstKey);
    try {
      await this.#copy(group, merged).finally(() => merged.close());
    } catch (error) {
      // Delete the partial output now. It has no readers, and the next write may need the space.
      if (merged.file.number > 0) this.#retired.remove(merged.file.number);
      await this.#retired.settled();
      if (error instanceof VersionFileError) {
        owner.onDamage(error.message);
        return true;
      }
      if (!isNoSpace(error) && !isOutOfDescriptors(error)) throw error;
      this.#nextMergeMs = performance.now() + mergeRetryMs;
      return false;
    }
    // `MemberStorage` checks the ownership before each write, but the backend starts merges by itself.
    await owner.assertOwned();
    this.#files.splice(this.#files.indexOf(first), group.length, merged.file);
    await this.#commit(group, [encodeFileRecord(merged.file)]);
    return true;
  }

  /** Closes the last file, so that the next version starts a new one. */
  async endFile(): Promise<void> {
    await this.#appender?.close();
    this.#appender = undefined;
  }

  /** Returns the file that takes the next run, whose first version has `key`. Starts a file if none is open. */
  #ensureFile(key: Uint8Array): VersionFile {
    const last = this.#files.at(-1);
    assert(last === undefined || compareBytes(last.firstKey, key) < 0, 'K2: new versions must ascend');
    if (this.#appender === undefined) {
      this.#appender = new Appender(this.#level, () => ++this.#lastNumber, key);
      this.#files.push(this.#appender.file);
    }
    return this.#appender.file;
  }

  /** Appends and syncs `#run`, which empties it and raises the file's `length` and `liveBytes`. Closes a full file. */
  async #writeRun(): Promise<void> {
    const appender = this.#appender;
    if (appender === undefined) return;
    await withDescriptorRetry(() => appender.write(this.#run));
    if (appender.file.length >= this.#fileBytes) await this.endFile();
  }

  /** Marks a version as swept. Returns false if it predates the first file, and so is stored in LevelDB. */
  #sweep({ key, freedBytes }: BackendOp, changes: Map<VersionFile, SweptList>): boolean {
    const file = findFile(this.#files, key);
    if (file === undefined) return false;
    assert(freedBytes !== undefined, 'backend: the deletion of a version must include its size');
    file.liveBytes -= freedBytes;
    markChanged(changes, file).add(key);
    return true;
  }

  async #hasSpaceFor(group: readonly VersionFile[]): Promise<boolean> {
    if (performance.now() < this.#nextMergeMs) return false;
    // If space cannot be measured, attempt the merge anyway.
    const space = await measureSpace(this.#level.directory).catch(() => undefined);
    const reserveBytes = this.#retired.isHeld ? freeBytesMin.withReaders : freeBytesMin.withoutReaders;
    const neededBytes = group.reduce((sum, { liveBytes }) => sum + liveBytes, reserveBytes);
    return space === undefined || space.freeBytes >= neededBytes;
  }

  /** Appends the live versions of `group` to `to`, and checks their total size against the catalog. */
  async #copy(group: readonly VersionFile[], to: Appender): Promise<void> {
    const run = new RunWriter();
    let liveBytes = 0;
    for (const file of group) {
      try {
        const files = await readCatalog(this.#level, fileKeyRange(file));
        for await (const chunk of readVersionChunks(
          { directory: this.#level.directory, files },
          this.#level.scheduler,
        )) {
          for (const pack of chunk) run.add(pack);
          if (run.isFull) await to.write(run);
        }
        liveBytes += file.liveBytes;
        if (to.file.liveBytes + run.recordBytes !== liveBytes) {
          throw new VersionFileError(`${fileName(file.number)}: it does not match the catalog`);
        }
      } catch (error) {
        if (error instanceof VersionFileError) this.#damaged.add(file);
        throw error;
      }
    }
    await to.write(run);
  }

  /** Removes the `obsolete` files from the catalog and applies `ops`, in one LevelDB batch. */
  async #commit(obsolete: readonly VersionFile[], ops: readonly BackendOp[]): Promise<void> {
    await this.#level.commit(obsolete.flatMap((file) => [...removalOps(file)]).concat(ops));
    if (obsolete.length > 0) this.#retired.add(obsolete.map(({ number }) => number));
  }
}

async function readCatalog(level: LevelStore, range: typeof catalogRange): Promise<CatalogEntry[]> {
  const catalog = new CatalogReader();
  const files: CatalogEntry[] = [];
  for await (const chunk of level.range(range.from, range.to)) {
    files.push(...chunk.flatMap((record) => catalog.add(record) ?? []));
  }
  return files;
}

function isVersion(op: BackendOp): boolean {
  return op.key[0] === VERSION_FAMILY;
}

function isPut(op: BackendOp): op is BackendRecord {
  return op.value !== undefined;
}

/** Adds the file to `changes`, and returns its list of swept versions, which stays empty if it has only grown. */
function markChanged(changes: Map<VersionFile, SweptList>, file: VersionFile): SweptList {
  const swept = changes.get(file) ?? new SweptList();
  changes.set(file, swept);
  return swept;
}

/** Finds the last file that begins at or below a version's key, by binary search. */
function findFile(files: readonly VersionFile[], key: Uint8Array): VersionFile | undefined {
  let [low, high] = [0, files.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const { firstKey } = files[middle] as VersionFile;
    // This is `compareBytes(firstKey, key) <= 0` without a native call. The first differing byte decides, or the last.
    let i = 0;
    while (i < VERSION_KEY_BYTES - 1 && firstKey[i] === key[i]) i++;
    if ((firstKey[i] as number) <= (key[i] as number)) low = middle + 1;
    else high = middle;
  }
  return low === 0 ? undefined : files[low - 1];
}
