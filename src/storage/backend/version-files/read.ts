/**
 * Reads the backend's version files. They still contain versions that were *swept* (deleted by compaction), so the
 * reader skips those that the catalog lists. A file that is missing, short or unreadable counts as damage.
 *
 * A start uses `visitVersions`, which reads synchronously through one reused buffer, a `FileWindow`. Snapshots and
 * merges use `readVersionChunks`, which reads whole files asynchronously.
 * Invariants: S2 (corrupt data is never used).
 */

import { join } from 'node:path';
import { asBuffer } from '../../../base/bytes.ts';
import { backendScanRecordsMax } from '../../../base/limits.ts';
import { PauseCounter, valueCost } from '../../../base/steps.ts';
import type { BackendRecord, RecordOrPack } from '../../../core/store/backend.ts';
import { readUint64, readWord } from '../../../core/store/records/fields.ts';
import type { RecordPack } from '../../../core/store/records/record-pack.ts';
import { versionHeader } from '../../../core/store/records/version-record.ts';
import type { Scheduler } from '../../../platform/scheduler.ts';
import type { ReadFile } from '../../fs/durable.ts';
import { describeReadError, isNotFoundError } from '../../fs/errors.ts';
import { FileReader } from '../../fs/file-reader.ts';
import { VersionFileError } from '../errors.ts';
import {
  type CatalogEntry,
  CatalogReader,
  fileName,
  isCatalogRecord,
  POSITION_BYTES,
  positionLayout,
} from './catalog.ts';
import { type FileBytes, FileWindow, ShortFileError, wholeFile } from './file-bytes.ts';
import { RunReader } from './runs.ts';

/** Some of a backend's version files, in revision order. */
export interface VersionFileSet {
  readonly directory: string;
  readonly files: readonly CatalogEntry[];
}

/** A chunk ends with the pack that brings it to this size. */
const chunkBytes = 128 * 1024;
/** A limit on the versions per pack that is never reached, because a `FileWindow` holds fewer. */
const unlimitedCount = 2 ** 20;
const packsPerStep = 64;
const positionsPerStep = 2_048;

/** Returns whether to continue. It must not retain the pack's memory. */
type PackVisitor = (pack: RecordPack) => boolean;
/** The revisions and sub-revisions of versions, as `positionAt` returns them. */
type Positions = ReadonlySet<number | string>;

/**
 * Passes each pack of live versions to `visit`, and returns false if that stopped the scan. Set `verifiesDigest` if the
 * caller checks the backend's digest before it uses any record. The digest covers all live versions, so the checksums
 * of a file without swept versions are then skipped.
 */
export async function visitVersions(
  { directory, files }: VersionFileSet,
  visit: PackVisitor,
  scheduler: Scheduler,
  { verifiesDigest = false } = {},
): Promise<boolean> {
  const window = new FileWindow();
  for (const { file, swept } of files) {
    const name = fileName(file.number);
    const positions = await decodePositions(swept, scheduler);
    const needsChecksums = !verifiesDigest || swept.length > 0;
    const versions = new LiveVersions(name, window, positions, needsChecksums);
    const scan = (): Promise<boolean> => scheduler.runSteps('background', versions.visitInSteps(visit));
    const result = window.withFile(join(directory, name), file.length, scan);
    if (!(await result.catch((error: unknown) => Promise.reject(asDamage(name, error))))) return false;
    await scheduler.pause();
  }
  return true;
}

/** Yields the live versions in non-empty chunks, which the caller may retain. `read` overrides how files are read. */
export async function* readVersionChunks(
  { directory, files }: VersionFileSet,
  scheduler: Scheduler,
  read?: ReadFile,
): AsyncGenerator<RecordPack[]> {
  const filePath = ({ file }: CatalogEntry): string => join(directory, fileName(file.number));
  const reader = new FileReader(files.map(filePath));
  for (const entry of files) {
    const versions = await openVersions(entry, read?.(filePath(entry)) ?? reader.next(), scheduler);
    for (let chunk = versions.nextChunk(); chunk !== undefined; chunk = versions.nextChunk()) {
      if (chunk.length > 0) yield chunk;
      await scheduler.pause();
    }
  }
}

/** Yields LevelDB's records, replacing the catalog with the versions in the files that it lists. */
export async function* withVersions(
  directory: string,
  chunks: AsyncIterable<BackendRecord[]>,
  scheduler: Scheduler,
  read?: ReadFile,
): AsyncGenerator<RecordOrPack[]> {
  const catalog = new CatalogReader();
  for await (const chunk of chunks) {
    const from = chunk.findIndex(isCatalogRecord);
    if (from < 0) {
      yield chunk;
      continue;
    }
    // The catalog's records are adjacent, at [from, to).
    if (from > 0) yield chunk.slice(0, from);
    const to = chunk.findLastIndex(isCatalogRecord) + 1;
    const files = chunk.slice(from, to).flatMap((record) => catalog.add(record) ?? []);
    yield* readVersionChunks({ directory, files }, scheduler, read);
    if (to < chunk.length) yield chunk.slice(to);
  }
}

async function openVersions(
  { file, swept }: CatalogEntry,
  contents: Promise<Buffer>,
  scheduler: Scheduler,
): Promise<LiveVersions> {
  const name = fileName(file.number);
  const bytes = await contents.catch((error: unknown) => Promise.reject(asDamage(name, error)));
  if (bytes.length < file.length) throw asDamage(name, new ShortFileError(bytes.length, file.length));
  return new LiveVersions(name, wholeFile(bytes.subarray(0, file.length)), await decodePositions(swept, scheduler));
}

/** Converts a read error to a `VersionFileError`, or rethrows it if it does not indicate damage. */
function asDamage(name: string, error: unknown): VersionFileError {
  if (error instanceof ShortFileError) return new VersionFileError(`${name}: ${error.message}`);
  return new VersionFileError(`${name}: ${isNotFoundError(error) ? 'it is missing' : describeReadError(error)}`);
}

async function decodePositions(lists: CatalogEntry['swept'], scheduler: Scheduler): Promise<Positions> {
  const all = new Set<number | string>();
  const pauses = new PauseCounter(positionsPerStep);
  for (const list of lists) {
    const positions = asBuffer(list);
    for (let offset = 0; offset < positions.length; offset += POSITION_BYTES) {
      all.add(positionAt(positions, offset));
      if (pauses.due()) await scheduler.pause();
    }
  }
  return all;
}

/** Iterates over the versions in one file that have not been swept. */
class LiveVersions {
  readonly #file: FileBytes;
  readonly #runs: RunReader;
  readonly #swept: Positions;

  constructor(name: string, file: FileBytes, swept: Positions, verifiesChecksums = true) {
    this.#file = file;
    this.#runs = new RunReader(name, file, verifiesChecksums);
    this.#swept = swept;
  }

  /** Returns false if `visit` stopped the scan. */
  *visitInSteps(visit: PackVisitor): Generator<undefined, boolean> {
    const pauses = new PauseCounter(packsPerStep);
    for (let pack = this.#next(unlimitedCount); pack !== undefined; pack = this.#next(unlimitedCount)) {
      if (typeof pack !== 'number' && !visit(pack)) return false;
      if (pauses.due(valueCost(typeof pack === 'number' ? pack : pack.end - pack.start))) yield;
    }
    return true;
  }

  /** Returns the live versions among the next records, or undefined at the end of the file. */
  nextChunk(): RecordPack[] | undefined {
    const chunk: RecordPack[] = [];
    for (let count = 0, readBytes = 0; count < backendScanRecordsMax && readBytes < chunkBytes;) {
      const pack = this.#next();
      if (pack === undefined) return count === 0 ? undefined : chunk;
      const isSwept = typeof pack === 'number';
      count += isSwept ? 1 : pack.count;
      readBytes += isSwept ? pack : pack.end - pack.start;
      if (!isSwept) chunk.push(pack);
    }
    return chunk;
  }

  /**
   * Returns the next pack of live versions, or undefined at the end of the file. If the next version is swept, it
   * returns that version's size in bytes instead, because skipping it also counts as work.
   */
  #next(countMax?: number): RecordPack | number | undefined {
    return this.#runs.next(this.#swept.size === 0 ? undefined : this.#isSwept, countMax);
  }

  readonly #isSwept = (keyStart: number): boolean =>
    this.#swept.has(positionAt(this.#file.buffer.bytes, keyStart + versionHeader.modRevision));
}

/** Reads a revision and sub-revision as one value for a `Set`: 7 for (7, 0), which is the usual case, or '7.1'. */
function positionAt(bytes: Buffer, offset: number): number | string {
  const revision = readUint64(bytes, offset + positionLayout.revision);
  const sub = readWord(bytes, offset + positionLayout.sub);
  return sub === 0 ? revision : `${revision}.${sub}`;
}
