/** Checks the tables of an image and loads its state from its files, a large one in parts that threads share. Decision 0040. */

import { randomInt } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { compareBytes } from '../base/bytes.ts';
import { ImageDamage } from '../state/image-verifier.ts';
import type { Machine } from '../state/machine.ts';
import { MachineLoader } from '../state/machine-loader.ts';
import { VERSION_FAMILY } from '../state/version-record.ts';
import type { ImagePiece } from '../store/image.ts';
import { bytesOfFiles } from './file-sizes.ts';
import type { ImageThreads } from './image-threads.ts';
import { mergeTables, type TableRange } from './level-files/table-merge.ts';
import { firstDamage } from './table-check.ts';
import { inSlices, TimeSlice } from './time-slice.ts';
import { CatalogReader, catalogRange, fileNumberOf, type ListedFile } from './version-files/catalog.ts';
import { passVersions } from './version-files/read.ts';

/** With more parts, threads end closer together; but each part reads the tables again that reach over all keys. */
const partsPerThread = 8;
/** Tables that are less of an image are not worth the wait for another thread's start. */
const sharedTablesShareMin = 1 / 32;
/** The main thread takes the blocks of a part over in one step. */
const partFilesMax = 128;

/** Starts the threads, and checks every table. Returns the first damage, in one line. */
export async function damagedTable(directory: string, threads: ImageThreads): Promise<string | undefined> {
  const all = await readdir(directory);
  const names = all.filter((name) => /\.(ldb|sst)$/.test(name)).sort();
  const versionFiles = all.filter((name) => fileNumberOf(name) !== undefined);
  const tableBytes = await bytesOfFiles(directory, names);
  const bytes = tableBytes + (await bytesOfFiles(directory, versionFiles));
  threads.start(bytes);
  if (tableBytes < sharedTablesShareMin * bytes) return firstDamage({ directory, names });
  const parts = inParts(names, threads).map((some) => ({ directory, names: some }));
  return (await threads.all('check', parts, (damage) => damage === undefined)).find((damage) => damage !== undefined);
}

/** Passes all records of the image in key order, on this thread. Returns whether all were taken. `isDigested` as for `passVersions`. */
export async function passRecords(
  all: TableRange,
  take: (piece: ImagePiece) => boolean,
  isDigested = false,
): Promise<boolean> {
  return (
    (await mergeTables({ ...all, to: catalogRange.from }, take)) &&
    (await passVersions({ directory: all.directory, files: await listedFiles(all) }, take, isDigested)) &&
    mergeTables({ ...all, from: catalogRange.to }, take)
  );
}

/** The state and the image's format, if the files give a whole one. Closes the threads, unless it throws. */
export async function loadFiles(
  all: TableRange,
  threads: ImageThreads,
): Promise<{ readonly machine: Machine; readonly format: number } | undefined> {
  const loader = new MachineLoader(randomInt(2 ** 32));
  const isWhole = await (threads.count === 1
    ? passRecords(all, (record) => loader.add(record) === undefined, true)
    : readInParts(all, loader, threads));
  // They end while this one makes the keys.
  const closed = threads.close();
  // The code that follows runs for the first time, and is slow.
  await new Promise(setImmediate);
  const machine = isWhole ? await inSlices(loader.finishing()) : undefined;
  await closed;
  return machine === undefined || machine instanceof ImageDamage ? undefined : { machine, format: loader.imageFormat };
}

/** Threads read only versions. What is before and behind those is for the loader itself. */
async function readInParts(all: TableRange, loader: MachineLoader, threads: ImageThreads): Promise<boolean> {
  let isWhole = true;
  const read = async (range: TableRange): Promise<boolean> => {
    isWhole &&= await mergeTables(range, (record) => loader.add(record) === undefined);
    return isWhole;
  };
  const cuts = cutsOf(all, threads.count * partsPerThread);
  const inputs = [
    ...cuts.slice(1).map((to, i) => ({ ...all, from: cuts[i], to })),
    ...inParts(await listedFiles(all), threads).map((files) => ({ directory: all.directory, files })),
  ];
  const first = (): Promise<boolean> => read({ ...all, to: cuts[0] });
  const parts = await threads.all('read', inputs, (part) => part !== undefined, first);
  const slice = new TimeSlice();
  for (const at of inputs.keys()) {
    const part = parts[at];
    if (part === undefined) return false;
    loader.addPart(part);
    if (slice.isOver(part.versions.blocks.length)) await slice.next();
  }
  return read({ ...all, from: catalogRange.to });
}

async function listedFiles(all: TableRange): Promise<ListedFile[]> {
  const catalog = new CatalogReader();
  const files: ListedFile[] = [];
  await mergeTables({ ...all, ...catalogRange }, (record) => {
    const listed = catalog.add(record);
    if (listed !== undefined) files.push(listed);
    return true;
  });
  return files;
}

/** Each part is a share of what is left, so that threads end together. */
function inParts<T>(items: readonly T[], threads: ImageThreads): T[][] {
  const parts = [];
  const shares = threads.count === 1 ? 1 : 2 * threads.count;
  for (const left = [...items]; left.length > 0; )
    parts.push(left.splice(0, Math.min(partFilesMax, Math.ceil(left.length / shares))));
  return parts;
}

/** Ascending keys that cut the versions in the tables into about `count` parts of equal size. The last one is behind all of them. */
function cutsOf({ tables }: TableRange, count: number): Uint8Array[] {
  const starts = [...tables.values()].filter(
    ({ lowest }) => lowest[0] === VERSION_FAMILY && compareBytes(lowest, catalogRange.from) < 0,
  );
  const partBytes = starts.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) / count;
  const cuts: Uint8Array[] = [Uint8Array.of(VERSION_FAMILY)];
  let bytes = 0;
  for (const { lowest, sizeBytes } of starts.sort((a, b) => compareBytes(a.lowest, b.lowest))) {
    if (bytes >= cuts.length * partBytes) cuts.push(lowest);
    bytes += sizeBytes;
  }
  return [...cuts, catalogRange.from];
}
