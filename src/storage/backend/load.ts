/**
 * Verifies a backend's tables and loads the state directly from its files. A large backend is split among threads
 * (docs/decisions/0040).
 *
 * Key versions are in two places: those from older formats or a restore are in LevelDB's tables, and the rest in
 * append-only files (docs/decisions/0041). In LevelDB's key order, the versions are followed by the catalog of those
 * files, with other records on both sides.
 */

import { randomInt } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { compareBytes } from '../../base/bytes.ts';
import { StateLoader } from '../../core/state/state-loader.ts';
import type { StateMachine } from '../../core/state/state-machine.ts';
import type { RecordOrPack } from '../../core/store/backend.ts';
import { BackendCorruption } from '../../core/store/records/verifier.ts';
import { VERSION_FAMILY } from '../../core/store/records/version-record.ts';
import type { Scheduler } from '../../platform/scheduler.ts';
import { totalFileBytes } from '../fs/file-sizes.ts';
import { findTableDamage } from './leveldb/table-check.ts';
import { mergeTables, type RecordVisitor, type TableRange } from './leveldb/table-merge.ts';
import type { LoadThreads } from './load-threads.ts';
import { type CatalogEntry, CatalogReader, catalogRange, parseFileNumber } from './version-files/catalog.ts';
import { visitVersions } from './version-files/read.ts';

/**
 * A part is the data that one job reads. More parts balance the threads better, but a table is read for each part it
 * overlaps.
 */
const partsPerThread = 8;
/** If the tables are a smaller fraction of the backend than this, the main thread checks them. */
const parallelCheckRatioMin = 1 / 32;
/**
 * Limits the size of a part, because the main thread adds all of a part's memory blocks to the state without yielding.
 */
const partFilesMax = 128;

/** Starts the threads, and checks every table. Returns the first damage, in one line. */
export async function checkTables(directory: string, threads: LoadThreads): Promise<string | undefined> {
  const { scheduler } = threads;
  const entries = await readdir(directory);
  const names = entries.filter((name) => /\.(ldb|sst)$/.test(name)).sort();
  const versionFiles = entries.filter((name) => parseFileNumber(name) !== undefined);
  const tableBytes = await totalFileBytes(directory, names, scheduler);
  const totalBytes = tableBytes + (await totalFileBytes(directory, versionFiles, scheduler));
  threads.start(totalBytes);
  if (tableBytes < parallelCheckRatioMin * totalBytes) return findTableDamage({ directory, names }, scheduler);
  const parts = partition(names, threads).map((part) => ({ directory, names: part }));
  const results = await threads.runAll('check', parts, (damage) => damage === undefined);
  return results.find((damage) => damage !== undefined);
}

/**
 * Visits all records in key order on this thread. Returns false if `visit` stopped the scan. Set `verifiesDigest` if
 * the caller verifies the digest; redundant file checksums are then skipped.
 */
export async function visitRecords(
  fullRange: TableRange,
  visit: (item: RecordOrPack) => boolean,
  scheduler: Scheduler,
  options?: { readonly verifiesDigest: boolean },
): Promise<boolean> {
  if (!(await mergeTables({ ...fullRange, to: catalogRange.from }, visit, scheduler))) return false;
  const versionFiles = { directory: fullRange.directory, files: await readCatalog(fullRange, scheduler) };
  if (!(await visitVersions(versionFiles, visit, scheduler, options))) return false;
  return mergeTables({ ...fullRange, from: catalogRange.to }, visit, scheduler);
}

export interface LoadedState {
  readonly machine: StateMachine;
  /** The backend's format, from its meta record. */
  readonly format: number;
}

/** Returns undefined if the files do not yield a valid state. Closes the threads unless it throws. */
export async function loadFiles(fullRange: TableRange, threads: LoadThreads): Promise<LoadedState | undefined> {
  const { scheduler } = threads;
  const loader = new StateLoader(randomInt(2 ** 32));
  const isValid = await (threads.count === 1
    ? visitRecords(fullRange, (record) => loader.add(record) === undefined, scheduler, { verifiesDigest: true })
    : readInParts(fullRange, loader, threads));
  // The workers exit while this thread builds the key index.
  const closed = threads.close();
  await scheduler.pause();
  const machine = isValid ? await scheduler.runSteps('background', loader.finishInSteps()) : undefined;
  await closed;
  return machine === undefined || machine instanceof BackendCorruption
    ? undefined
    : { machine, format: loader.backendFormat };
}

/** Workers read only key versions. The main thread loads the records that sort before and after them. */
async function readInParts(fullRange: TableRange, loader: StateLoader, threads: LoadThreads): Promise<boolean> {
  const { scheduler } = threads;
  let isValid = true;
  const read = async (range: TableRange): Promise<boolean> => {
    isValid &&= await mergeTables(range, (record) => loader.add(record) === undefined, scheduler);
    return isValid;
  };
  const splitKeys = findSplitKeys(fullRange, threads.count * partsPerThread);
  const inputs = [
    ...splitKeys.slice(1).map((to, i) => ({ ...fullRange, from: splitKeys[i], to })),
    ...partition(await readCatalog(fullRange, scheduler), threads).map((files) => ({
      directory: fullRange.directory,
      files,
    })),
  ];
  const readBeforeVersions = (): Promise<boolean> => read({ ...fullRange, to: splitKeys[0] });
  const parts = await threads.runAll('read', inputs, (part) => part !== undefined, readBeforeVersions);
  for (const index of inputs.keys()) {
    const part = parts[index];
    if (part === undefined) return false;
    loader.addPart(part);
    await scheduler.pause();
  }
  return read({ ...fullRange, from: catalogRange.to });
}

async function readCatalog(fullRange: TableRange, scheduler: Scheduler): Promise<CatalogEntry[]> {
  const catalog = new CatalogReader();
  const files: CatalogEntry[] = [];
  const add: RecordVisitor = (record) => {
    const entry = catalog.add(record);
    if (entry !== undefined) files.push(entry);
    return true;
  };
  await mergeTables({ ...fullRange, ...catalogRange }, add, scheduler);
  return files;
}

/** Splits the items into parts of decreasing size, so that the threads finish at about the same time. */
function partition<T>(items: readonly T[], threads: LoadThreads): T[][] {
  const parts = [];
  const shares = threads.count === 1 ? 1 : 2 * threads.count;
  for (const remaining = [...items]; remaining.length > 0; ) {
    parts.push(remaining.splice(0, Math.min(partFilesMax, Math.ceil(remaining.length / shares))));
  }
  return parts;
}

/**
 * Returns ascending keys that split the versions in the tables into about `count` equal parts. The last key is above
 * all versions.
 */
function findSplitKeys({ tables }: TableRange, count: number): Uint8Array[] {
  const starts = [...tables.values()].filter(
    ({ lowest }) => lowest[0] === VERSION_FAMILY && compareBytes(lowest, catalogRange.from) < 0,
  );
  const partBytes = starts.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) / count;
  const splitKeys: Uint8Array[] = [Uint8Array.of(VERSION_FAMILY)];
  let bytes = 0;
  for (const { lowest, sizeBytes } of starts.sort((a, b) => compareBytes(a.lowest, b.lowest))) {
    if (bytes >= splitKeys.length * partBytes) splitKeys.push(lowest);
    bytes += sizeBytes;
  }
  return [...splitKeys, catalogRange.from];
}
