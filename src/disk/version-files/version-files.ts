/**
 * Changes an image's version files, one change at a time. Owns their order: bytes are on disk before the catalog names them, in the same
 * batch of LevelDB as the rest of the image, and a file goes only after that batch. Useless after a change has failed. Invariants: S1, D3.
 */

import { readdir } from 'node:fs/promises';
import { assert } from '../../base/assert.ts';
import { compareBytes } from '../../base/bytes.ts';
import { diskReserveBytes } from '../../base/limits.ts';
import { firstKeyIn } from '../../state/version-pack.ts';
import { VERSION_FAMILY, VERSION_KEY_BYTES } from '../../state/version-record.ts';
import type { ImageOp, ImageOps, ImageRecord } from '../../store/image.ts';
import { RecordPack } from '../../store/record-pack.ts';
import { lacksDescriptor, withDescriptor } from '../descriptors.ts';
import type { LevelImage } from '../level-image.ts';
import { isNoSpace } from '../segment-files.ts';
import { measureSpace } from '../space.ts';
import { TimeSlice } from '../time-slice.ts';
import { Appender } from './appender.ts';
import {
  CatalogReader,
  catalogRange,
  fileName,
  fileNumberOf,
  fileRecord,
  type ListedFile,
  rangeOf,
  removalOf,
  SweptList,
  sweptRecord,
  type VersionFile,
} from './catalog.ts';
import { VersionFileDamage } from './damage.ts';
import { chooseMerge } from './merge-choice.ts';
import { versionChunks } from './read.ts';
import type { RetiredFiles } from './retired.ts';
import { RunWriter } from './runs.ts';

/** A file ends with the run that brings it to this size. Readers take a whole one into memory. */
const usualFileBytes = 4 * 1024 * 1024;
/** Space that a merge leaves free for LevelDB and the next write. While readers keep its inputs it frees nothing, and leaves more. */
const leftBytes = { alone: diskReserveBytes / 8, besideReaders: 2 * diskReserveBytes };
/** Pause after the machine has refused a merge. */
export const mergeRetryMs = 10_000;

/** The member whose image this is. */
export interface FilesOwner {
  /** Rejects if another process has the directory by now. */
  guard(): Promise<void>;
  /** A merge cannot read a file. Said once for each, and again at a defragmentation. */
  damaged(what: string): void;
}

export class VersionFiles {
  readonly #level: LevelImage;
  readonly #retired: RetiredFiles;
  readonly #fileBytes: number;
  readonly #run = new RunWriter();
  /** In the order of their keys. */
  #files: VersionFile[] = [];
  /** Of the last file, until that is full. */
  #appender: Appender | undefined;
  #lastNumber = 0;
  #cleanBelow = 0;
  #mergesFromMs = 0;
  /** Files that a merge could not read. The member serves from memory all the same. */
  #damaged = new WeakSet<VersionFile>();

  private constructor(level: LevelImage, retired: RetiredFiles, fileBytes: number) {
    this.#level = level;
    this.#retired = retired;
    this.#fileBytes = fileBytes;
  }

  /** Only for an image that is found good: removes the files that its catalog lacks. */
  static async open(level: LevelImage, retired: RetiredFiles, fileBytes = usualFileBytes): Promise<VersionFiles> {
    const opened = new VersionFiles(level, retired, fileBytes);
    opened.#files = (await withDescriptor(() => listedIn(level, catalogRange))).map(({ file }) => file);
    const listed = new Set(opened.#files.map(({ number }) => number));
    const found = (await withDescriptor(() => readdir(level.directory))).flatMap((name) => fileNumberOf(name) ?? []);
    opened.#lastNumber = [...listed, ...found].reduce((most, number) => Math.max(most, number), 0);
    retired.add(
      found.filter((number) => !listed.has(number)),
      [],
    );
    return opened;
  }

  /** No file so far has a higher one. */
  get lastNumber(): number {
    return this.#lastNumber;
  }

  get isEmpty(): boolean {
    return this.#files.length === 0;
  }

  /** Writes a whole batch. Its new versions ascend, above all that the image has ever had. */
  async write(ops: ImageOps): Promise<void> {
    /** The files that change, and the versions that each loses. */
    const changes = new Map<VersionFile, SweptList>();
    const others: ImageOp[] = [];
    const slice = new TimeSlice();
    for (const op of ops.packed?.() ?? ops) {
      const isPack = op instanceof RecordPack;
      if (!isPack && op.key[0] !== VERSION_FAMILY) others.push(op);
      else if (isPack || isPut(op)) {
        if (this.#run.recordBytes === 0) changeOf(changes, this.#openFile(isPack ? firstKeyIn(op) : op.key));
        this.#run.add(op);
        if (this.#run.isFull) await this.#endRun();
      } else if (!this.#sweep(op, changes)) others.push(op);
      if (slice.isOver(isPack ? op.count : 1)) await slice.next();
    }
    await this.#endRun();
    for (const [file, { positions }] of changes) {
      assert(file.liveBytes >= 0, 'K6: a version is swept once');
      if (file.liveBytes === 0) continue;
      if (positions.length > 0) others.push(sweptRecord(file, file.listCount++, positions));
      others.push(fileRecord(file));
      if (slice.isOver()) await slice.next();
    }
    if (this.#appender?.file.liveBytes === 0) await this.endFile();
    const emptied = [...changes.keys()].filter(({ liveBytes }) => liveBytes === 0);
    if (emptied.length > 0) this.#files = this.#files.filter(({ liveBytes }) => liveBytes > 0);
    await this.#commit(emptied, others);
  }

  /** Has the next merges free all versions that are swept so far. */
  async wantClean(): Promise<void> {
    await this.endFile();
    this.#cleanBelow = this.#lastNumber + 1;
    this.#mergesFromMs = 0;
    this.#damaged = new WeakSet();
  }

  /** Whether the merges since `wantClean` have freed them. */
  get isClean(): boolean {
    return this.#files.every(({ number, listCount }) => listCount === 0 || number >= this.#cleanBelow);
  }

  /** Writes some files again as one, without swept versions and padding. Returns false if none needs it, or the machine has no room now. */
  async merge(owner: FilesOwner): Promise<boolean> {
    const mayTake = (file: VersionFile): boolean => file !== this.#appender?.file && !this.#damaged.has(file);
    const group = chooseMerge(this.#files, { fileBytes: this.#fileBytes, cleanBelow: this.#cleanBelow, mayTake });
    const [first] = group;
    if (first === undefined || !(await this.#hasRoomFor(group))) return false;
    const merged = new Appender(this.#level, () => ++this.#lastNumber, first.firstKey);
    try {
      await this.#copy(group, merged);
    } catch (error) {
      await merged.close();
      // No reader knows it, and the next write may need its space.
      if (merged.file.number > 0) this.#retired.add([merged.file.number], []);
      await this.#retired.settled();
      if (error instanceof VersionFileDamage) owner.damaged(error.message);
      else if (isNoSpace(error) || lacksDescriptor(error)) this.#mergesFromMs = performance.now() + mergeRetryMs;
      else throw error;
      return error instanceof VersionFileDamage;
    }
    await merged.close();
    await owner.guard();
    this.#files.splice(this.#files.indexOf(first), group.length, merged.file);
    await this.#commit(group, [fileRecord(merged.file)]);
    return true;
  }

  /** Closes the last file: the next version begins another. */
  async endFile(): Promise<void> {
    await this.#appender?.close();
    this.#appender = undefined;
  }

  #openFile(key: Uint8Array): VersionFile {
    const last = this.#files.at(-1);
    assert(last === undefined || compareBytes(last.firstKey, key) < 0, 'K2: new versions ascend');
    if (this.#appender === undefined) {
      this.#appender = new Appender(this.#level, () => ++this.#lastNumber, key);
      this.#files.push(this.#appender.file);
    }
    return this.#appender.file;
  }

  async #endRun(): Promise<void> {
    const appender = this.#appender;
    if (appender === undefined) return;
    await withDescriptor(() => appender.write(this.#run));
    if (appender.file.length >= this.#fileBytes) await this.endFile();
  }

  /** Returns false for a version from before the first file: LevelDB has it. */
  #sweep({ key, freedBytes }: ImageOp, changes: Map<VersionFile, SweptList>): boolean {
    const file = fileOf(this.#files, key);
    if (file === undefined) return false;
    assert(freedBytes !== undefined, 'image: the deletion of a version has its size');
    file.liveBytes -= freedBytes;
    changeOf(changes, file).add(key);
    return true;
  }

  async #hasRoomFor(group: readonly VersionFile[]): Promise<boolean> {
    if (performance.now() < this.#mergesFromMs) return false;
    // Where space cannot be measured, the write tells.
    const space = await measureSpace(this.#level.directory).catch(() => undefined);
    const left = this.#retired.isHeld ? leftBytes.besideReaders : leftBytes.alone;
    return space === undefined || space.freeBytes >= group.reduce((sum, { liveBytes }) => sum + liveBytes, left);
  }

  async #copy(group: readonly VersionFile[], to: Appender): Promise<void> {
    const run = new RunWriter();
    let liveBytes = 0;
    for (const file of group) {
      try {
        const files = await listedIn(this.#level, rangeOf(file));
        for await (const chunk of versionChunks({ directory: this.#level.directory, files })) {
          for (const pack of chunk) run.add(pack);
          if (run.isFull) await to.write(run);
        }
        liveBytes += file.liveBytes;
        if (to.file.liveBytes + run.recordBytes !== liveBytes)
          throw new VersionFileDamage(`${fileName(file.number)}: it is not as the catalog says`);
      } catch (error) {
        if (error instanceof VersionFileDamage) this.#damaged.add(file);
        throw error;
      }
    }
    await to.write(run);
  }

  /** One batch of LevelDB: these files leave the catalog, and then `ops` take effect. */
  async #commit(leaving: readonly VersionFile[], ops: readonly ImageOp[]): Promise<void> {
    await this.#level.commit({ ops: leaving.flatMap((file) => [...removalOf(file)]).concat(ops) });
    if (leaving.length > 0) this.#retired.add(leaving.map(({ number }) => number));
  }
}

async function listedIn(level: LevelImage, range: typeof catalogRange): Promise<ListedFile[]> {
  const catalog = new CatalogReader();
  const files: ListedFile[] = [];
  for await (const chunk of level.range(range.from, range.to))
    files.push(...chunk.flatMap((record) => catalog.add(record) ?? []));
  return files;
}

function isPut(op: ImageOp): op is ImageRecord {
  return op.value !== undefined;
}

function changeOf(changes: Map<VersionFile, SweptList>, file: VersionFile): SweptList {
  const swept = changes.get(file) ?? new SweptList();
  changes.set(file, swept);
  return swept;
}

/** The last file that begins at or below a version's key. */
function fileOf(files: readonly VersionFile[], key: Uint8Array): VersionFile | undefined {
  let [low, high] = [0, files.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const { firstKey } = files[middle] as VersionFile;
    let at = 0;
    while (at < VERSION_KEY_BYTES - 1 && firstKey[at] === key[at]) at++;
    if ((firstKey[at] as number) <= (key[at] as number)) low = middle + 1;
    else high = middle;
  }
  return low === 0 ? undefined : files[low - 1];
}
