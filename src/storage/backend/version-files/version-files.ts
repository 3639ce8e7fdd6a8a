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

/** How one batch changes a file. It has swept nothing from a file that has only grown. */
interface FileChange {
  readonly swept: SweptList;
  sweptBytes: number;
}

/** What `write` collects from a batch for its commit. */
interface PendingCommit {
  readonly changes: Map<VersionFile, FileChange>;
  readonly levelOps: BackendOp[];
  readonly pauses: PauseCounter;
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
    const pending: PendingCommit = { changes: new Map(), levelOps: [], pauses: new PauseCounter(opsPerStep) };
    await this.#appendAndCollect(ops, pending);
    await this.#updateCatalog(pending);
    // The open file may have no live version left either.
    if (this.#appender?.file.liveBytes === 0) await this.endFile();
    const emptied = [...pending.changes.keys()].filter(({ liveBytes }) => liveBytes === 0);
    if (emptied.length > 0) this.#files = this.#files.filter(({ liveBytes }) => liveBytes > 0);
    await this.#commit(emptied, pending.levelOps);
  }

  /** Appends the new versions to files and syncs them. Every other operation is only collected in `pending`. */
  async #appendAndCollect(ops: BackendOps, pending: PendingCommit): Promise<void> {
    const run = this.#run;
    for (const op of ops.packed?.() ?? ops) {
      const isPack = op instanceof RecordPack;
      if (isPack || (isVersion(op) && isPut(op))) {
        if (run.recordBytes === 0) this.#beginRun(isPack ? firstPackKey(op) : op.key, pending);
        run.add(op);
        if (run.isFull) await this.#writeRun();
      } else if (isVersion(op)) {
        this.#collectSweep(op, pending);
      } else {
        pending.levelOps.push(op);
      }
      if (pending.pauses.due(isPack ? op.count / packedVersionsPerOp : 1)) await this.#level.scheduler.pause();
    }
    await this.#writeRun();
  }

  /** Chooses the one file that takes the whole next run, whose first version has `key`: the open file or a new one. */
  #beginRun(key: Uint8Array, pending: PendingCommit): void {
    const last = this.#files.at(-1);
    assert(last === undefined || compareBytes(last.firstKey, key) < 0, 'K2: new versions must ascend');
    if (this.#appender === undefined) {
      this.#appender = this.#newAppender(key);
      this.#files.push(this.#appender.file);
    }
    markChanged(this.#appender.file, pending);
  }

  /** Appends and syncs `#run`, which empties it and raises the file's `length` and `liveBytes`. Closes a full file. */
  async #writeRun(): Promise<void> {
    const appender = this.#appender;
    if (appender === undefined) return;
    await withDescriptorRetry(() => appender.write(this.#run));
    if (appender.file.length >= this.#fileBytes) await this.endFile();
  }

  #collectSweep(op: BackendOp, pending: PendingCommit): void {
    const file = findFile(this.#files, op.key);
    if (file === undefined) {
      // A backend of an older format has its versions in LevelDB, where they stay until they are swept.
      pending.levelOps.push(op);
      return;
    }
    assert(op.freedBytes !== undefined, 'backend: the deletion of a version must include its size');
    const change = markChanged(file, pending);
    change.swept.add(op.key);
    change.sweptBytes += op.freedBytes;
  }

  /** Subtracts the swept versions, and adds the catalog's records of the changed files that are not empty then. */
  async #updateCatalog({ changes, levelOps, pauses }: PendingCommit): Promise<void> {
    for (const [file, { swept, sweptBytes }] of changes) {
      file.liveBytes -= sweptBytes;
      assert(file.liveBytes >= 0, 'K6: a version must be swept only once');
      if (file.liveBytes === 0) continue;
      const { positions } = swept;
      if (positions.length > 0) levelOps.push(encodeSweptRecord(file, file.sweptListCount++, positions));
      levelOps.push(encodeFileRecord(file));
      if (pauses.due()) await this.#level.scheduler.pause();
    }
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
    const merged = this.#newAppender(first.firstKey);
    try {
      const damage = await this.#copy(group, merged).finally(() => merged.close());
      if (damage !== undefined) {
        this.#damaged.add(damage.file);
        await this.#discard(merged);
        owner.onDamage(damage.description);
        return true;
      }
    } catch (error) {
      await this.#discard(merged);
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

  /** The file is created, and takes the next free number, only at its first write. */
  #newAppender(firstKey: Uint8Array): Appender {
    return new Appender(this.#level, () => ++this.#lastNumber, firstKey);
  }

  async #hasSpaceFor(group: readonly VersionFile[]): Promise<boolean> {
    if (performance.now() < this.#nextMergeMs) return false;
    // If space cannot be measured, attempt the merge anyway.
    const space = await measureSpace(this.#level.directory).catch(() => undefined);
    const reserveBytes = this.#retired.isHeld ? freeBytesMin.withReaders : freeBytesMin.withoutReaders;
    const neededBytes = group.reduce((sum, { liveBytes }) => sum + liveBytes, reserveBytes);
    return space === undefined || space.freeBytes >= neededBytes;
  }

  /** Deletes the partial output of a merge at once. It has no readers, and the next write may need the space. */
  async #discard(merged: Appender): Promise<void> {
    if (merged.isCreated) this.#retired.remove(merged.file.number);
    await this.#retired.settled();
  }

  /** Appends the live versions of `group` to `to`. Stops at a file that is unreadable or differs from the catalog. */
  async #copy(
    group: readonly VersionFile[],
    to: Appender,
  ): Promise<{ file: VersionFile; description: string } | undefined> {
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
      } catch (error) {
        if (error instanceof VersionFileError) return { file, description: error.message };
        throw error;
      }
      liveBytes += file.liveBytes;
      if (to.file.liveBytes + run.recordBytes !== liveBytes) {
        return { file, description: `${fileName(file.number)}: it does not match the catalog` };
      }
    }
    await to.write(run);
    return undefined;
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

function markChanged(file: VersionFile, { changes }: PendingCommit): FileChange {
  const change = changes.get(file) ?? { swept: new SweptList(), sweptBytes: 0 };
  changes.set(file, change);
  return change;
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
