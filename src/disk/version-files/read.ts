/** Reads the versions of listed files, without the swept ones. A file that is missing, short or unreadable is damage. Keeps S2. */

import { join } from 'node:path';
import { asBuffer } from '../../base/bytes.ts';
import { imageScanRecordsMax } from '../../base/limits.ts';
import { readUint64, readWord } from '../../state/image-fields.ts';
import type { ImagePiece, ImageRecord } from '../../store/image.ts';
import type { RecordPack } from '../../store/record-pack.ts';
import { FileReader } from '../file-reader.ts';
import { TimeSlice } from '../time-slice.ts';
import { CatalogReader, fileName, isOfCatalog, type ListedFile, POSITION_BYTES } from './catalog.ts';
import { isMarkedDamaged, markDamaged, VersionFileDamage } from './damage.ts';
import { RunReader } from './runs.ts';

/** Some files of an image, in the order of their keys. */
export interface ListedFiles {
  readonly directory: string;
  readonly files: readonly ListedFile[];
}

/** A chunk ends with the pack that brings it to this size. */
const chunkBytes = 128 * 1024;

type TakePack = (pack: RecordPack) => boolean;

/**
 * For a start, which needs no pauses: passes the records, and returns whether all were taken. `isDigested`: the caller uses none before
 * their sum matches the image's digest. That covers every record of a file without swept ones, which then needs no second check,
 * unless a reader has found damage.
 */
export async function passVersions(
  { directory, files }: ListedFiles,
  take: TakePack,
  isDigested = false,
): Promise<boolean> {
  const checksAll = !isDigested || (await isMarkedDamaged(directory));
  const reader = readerOf({ directory, files });
  for (const listed of files) {
    const versions = await LiveVersions.of(listed, reader, checksAll || listed.swept.length > 0);
    if (!versions.pass(take)) return false;
    reader.giveBack(versions.bytes);
  }
  return true;
}

/** The records in chunks of limited size, none empty. The reader may keep them. */
export async function* versionChunks(all: ListedFiles): AsyncGenerator<RecordPack[]> {
  const reader = readerOf(all);
  try {
    for (const listed of all.files) {
      const versions = await LiveVersions.of(listed, reader);
      for (let chunk = versions.chunk(); chunk !== undefined; chunk = versions.chunk()) {
        if (chunk.length > 0) yield chunk;
        // Nothing else here waits.
        await new Promise(setImmediate);
      }
    }
  } catch (error) {
    if (error instanceof VersionFileDamage) await markDamaged(all.directory);
    throw error;
  }
}

/** LevelDB's records, with the versions of the files in the place of the catalog. */
export async function* withVersions(
  directory: string,
  chunks: AsyncIterable<ImageRecord[]>,
): AsyncGenerator<ImagePiece[]> {
  const catalog = new CatalogReader();
  for await (const chunk of chunks) {
    const from = chunk.findIndex(isOfCatalog);
    if (from !== 0) yield from < 0 ? chunk : chunk.slice(0, from);
    if (from < 0) continue;
    const to = chunk.findLastIndex(isOfCatalog) + 1;
    yield* versionChunks({ directory, files: chunk.slice(from, to).flatMap((record) => catalog.add(record) ?? []) });
    if (to < chunk.length) yield chunk.slice(to);
  }
}

function readerOf({ directory, files }: ListedFiles): FileReader {
  return new FileReader(files.map(({ file }) => join(directory, fileName(file.number))));
}

/** Of one file. */
class LiveVersions {
  readonly bytes: Buffer;
  readonly #runs: RunReader;
  readonly #swept = new Set<number | string>();

  private constructor(name: string, bytes: Buffer, checks: boolean) {
    this.bytes = bytes;
    this.#runs = new RunReader(name, bytes, checks);
  }

  /** The file is the reader's next one. `checks` as for `RunReader`. */
  static async of({ file, swept }: ListedFile, reader: FileReader, checks = true): Promise<LiveVersions> {
    const name = fileName(file.number);
    const bytes = await reader.next().catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') throw new VersionFileDamage(`${name}: it is missing`);
      const isDamage = error.code === 'EIO' || error.code === 'EISDIR';
      throw isDamage ? new VersionFileDamage(`${name}: it cannot be read (${error.message})`) : error;
    });
    if (bytes.length < file.length)
      throw new VersionFileDamage(`${name}: it has ${bytes.length} bytes instead of ${file.length}`);
    const versions = new LiveVersions(name, bytes.subarray(0, file.length), checks);
    const slice = new TimeSlice();
    for (const list of swept) {
      const positions = asBuffer(list);
      for (let at = 0; at < positions.length; at += POSITION_BYTES) {
        versions.#swept.add(positionAt(positions, at));
        if (slice.isOver()) await slice.next();
      }
    }
    return versions;
  }

  /** Returns whether all were taken. */
  pass(take: TakePack): boolean {
    for (let pack = this.#next(); pack !== undefined; pack = this.#next())
      if (typeof pack !== 'number' && !take(pack)) return false;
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

  #next(): ReturnType<RunReader['next']> {
    return this.#runs.next(this.#swept.size === 0 ? undefined : this.#isSwept);
  }

  readonly #isSwept = (keyStart: number): boolean => this.#swept.has(positionAt(this.bytes, keyStart + 1));
}

/** Revision and sub as a member of a set. Most revisions have one change. */
function positionAt(bytes: Buffer, at: number): number | string {
  const revision = readUint64(bytes, at);
  const sub = readWord(bytes, at + 8);
  return sub === 0 ? revision : `${revision}.${sub}`;
}
