/** Reads the versions of listed files, without the swept ones. A file that is missing, short or unreadable is damage. Keeps S2. */

import { join } from 'node:path';
import { asBuffer } from '../../base/bytes.ts';
import { imageScanRecordsMax } from '../../base/limits.ts';
import { workOfValue } from '../../base/steps.ts';
import { readUint64, readWord } from '../../state/image-fields.ts';
import type { ImagePiece, ImageRecord } from '../../store/image.ts';
import type { RecordPack } from '../../store/record-pack.ts';
import type { ReadFile } from '../durable.ts';
import { FileReader } from '../file-reader.ts';
import { describeReadError } from '../scrub/read-error.ts';
import { inSlices, TimeSlice } from '../time-slice.ts';
import { CatalogReader, fileName, isOfCatalog, type ListedFile, POSITION_BYTES } from './catalog.ts';
import { VersionFileDamage } from './damage.ts';
import { type FileBytes, FileWindow, ShortFile, wholeFile } from './file-bytes.ts';
import { RunReader } from './runs.ts';

/** Some files of an image, in the order of their keys. */
export interface ListedFiles {
  readonly directory: string;
  readonly files: readonly ListedFile[];
}

/** A chunk ends with the pack that brings it to this size. */
const chunkBytes = 128 * 1024;
/** More versions than a window has. */
const allInWindow = 2 ** 20;

/** It keeps none of the pack's memory. */
type TakePack = (pack: RecordPack) => boolean;
type Positions = ReadonlySet<ReturnType<typeof positionAt>>;

/**
 * For a start, as its reads block: passes the records, and returns whether all were taken. `isDigested`: the caller uses none before
 * their sum matches the image's digest. That covers every record of a file without swept ones, which then needs no second check.
 */
export async function passVersions(
  { directory, files }: ListedFiles,
  take: TakePack,
  isDigested = false,
): Promise<boolean> {
  const slice = new TimeSlice();
  const window = new FileWindow();
  for (const { file, swept } of files) {
    const name = fileName(file.number);
    const versions = new LiveVersions(name, window, await positionsOf(swept), !isDigested || swept.length > 0);
    const pass = (): Promise<boolean> => inSlices(versions.passing(take), slice);
    const passed = window.over(join(directory, name), file.length, pass);
    if (!(await passed.catch((error: unknown) => Promise.reject(asDamage(name, error))))) return false;
  }
  return true;
}

/** The records in chunks of limited size, none empty. The reader may keep them. */
export async function* versionChunks({ directory, files }: ListedFiles, read?: ReadFile): AsyncGenerator<RecordPack[]> {
  const pathOf = ({ file }: ListedFile): string => join(directory, fileName(file.number));
  const reader = new FileReader(files.map(pathOf));
  for (const listed of files) {
    const versions = await versionsIn(listed, read?.(pathOf(listed)) ?? reader.next());
    for (let chunk = versions.chunk(); chunk !== undefined; chunk = versions.chunk()) {
      if (chunk.length > 0) yield chunk;
      // Nothing else here waits.
      await new Promise(setImmediate);
    }
  }
}

/** LevelDB's records, with the versions of the files in the place of the catalog. */
export async function* withVersions(
  directory: string,
  chunks: AsyncIterable<ImageRecord[]>,
  read?: ReadFile,
): AsyncGenerator<ImagePiece[]> {
  const catalog = new CatalogReader();
  for await (const chunk of chunks) {
    const from = chunk.findIndex(isOfCatalog);
    if (from !== 0) yield from < 0 ? chunk : chunk.slice(0, from);
    if (from < 0) continue;
    const to = chunk.findLastIndex(isOfCatalog) + 1;
    yield* versionChunks(
      { directory, files: chunk.slice(from, to).flatMap((record) => catalog.add(record) ?? []) },
      read,
    );
    if (to < chunk.length) yield chunk.slice(to);
  }
}

async function versionsIn({ file, swept }: ListedFile, contents: Promise<Buffer>): Promise<LiveVersions> {
  const name = fileName(file.number);
  const bytes = await contents.catch((error: unknown) => Promise.reject(asDamage(name, error)));
  if (bytes.length < file.length) throw asDamage(name, new ShortFile(bytes.length, file.length));
  return new LiveVersions(name, wholeFile(bytes.subarray(0, file.length)), await positionsOf(swept), true);
}

/** Rethrows other errors. */
function asDamage(name: string, error: unknown): unknown {
  const { code, message } = error as NodeJS.ErrnoException;
  if (error instanceof ShortFile) return new VersionFileDamage(`${name}: ${message}`);
  if (code === 'ENOENT') return new VersionFileDamage(`${name}: it is missing`);
  return new VersionFileDamage(`${name}: ${describeReadError(error)}`);
}

async function positionsOf(lists: ListedFile['swept']): Promise<Positions> {
  const all = new Set<number | string>();
  const slice = new TimeSlice();
  for (const list of lists) {
    const positions = asBuffer(list);
    for (let at = 0; at < positions.length; at += POSITION_BYTES) {
      all.add(positionAt(positions, at));
      if (slice.isOver()) await slice.next();
    }
  }
  return all;
}

/** Of one file. */
class LiveVersions {
  readonly #file: FileBytes;
  readonly #runs: RunReader;
  readonly #swept: Positions;

  /** `checks` as for `RunReader`. */
  constructor(name: string, file: FileBytes, swept: Positions, checks: boolean) {
    this.#file = file;
    this.#runs = new RunReader(name, file, checks);
    this.#swept = swept;
  }

  /** Returns whether all were taken. Each step yields its work, counted in small records. */
  *passing(take: TakePack): Generator<number, boolean> {
    for (let pack = this.#next(allInWindow); pack !== undefined; pack = this.#next(allInWindow)) {
      if (typeof pack !== 'number' && !take(pack)) return false;
      yield workOfValue(typeof pack === 'number' ? pack : pack.end - pack.start);
    }
    return true;
  }

  /** Those among the next records; undefined behind the last one. */
  chunk(): RecordPack[] | undefined {
    const chunk: RecordPack[] = [];
    for (let count = 0, bytes = 0; count < imageScanRecordsMax && bytes < chunkBytes; ) {
      const pack = this.#next();
      if (pack === undefined) return count === 0 ? undefined : chunk;
      const isSwept = typeof pack === 'number';
      count += isSwept ? 1 : pack.count;
      bytes += isSwept ? pack : pack.end - pack.start;
      if (!isSwept) chunk.push(pack);
    }
    return chunk;
  }

  #next(countMax?: number): ReturnType<RunReader['next']> {
    return this.#runs.next(this.#swept.size === 0 ? undefined : this.#isSwept, countMax);
  }

  readonly #isSwept = (keyStart: number): boolean => this.#swept.has(positionAt(this.#file.room.bytes, keyStart + 1));
}

/** Revision and sub as a member of a set. Most revisions have one change. */
function positionAt(bytes: Buffer, at: number): number | string {
  const revision = readUint64(bytes, at);
  const sub = readWord(bytes, at + 8);
  return sub === 0 ? revision : `${revision}.${sub}`;
}
