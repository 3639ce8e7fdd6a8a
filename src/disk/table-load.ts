/** Checks the tables of an image and loads its state from them, a large one in parts that several threads share. Decision 0040. */
import { randomInt } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { compareBytes } from '../base/bytes.ts';
import { ImageDamage } from '../state/image-verifier.ts';
import type { Machine } from '../state/machine.ts';
import { MachineLoader } from '../state/machine-loader.ts';
import { VERSION_FAMILY } from '../state/version-record.ts';
import type { ImageThreads } from './image-threads.ts';
import { mergeTables, type TableRange } from './level-files/table-merge.ts';

/** With more parts, threads end closer together; but each part reads the tables again that reach over all keys. */
const partsPerThread = 8;

/** Starts the threads, and has them check every table. Returns the first damage, in one line. */
export async function damagedTable(directory: string, threads: ImageThreads): Promise<string | undefined> {
  const names = (await readdir(directory)).filter((name) => /\.(ldb|sst)$/.test(name)).sort();
  const sizes = await Promise.all(names.map(async (name) => (await stat(join(directory, name))).size));
  threads.start(sizes.reduce((sum, size) => sum + size, 0));
  const length = Math.ceil(names.length / partCount(threads));
  const parts = [];
  for (let at = 0; at < names.length; at += length) parts.push({ directory, names: names.slice(at, at + length) });
  return (await threads.all('check', parts, (damage) => damage === undefined)).find((damage) => damage !== undefined);
}

/** The state and the image's format, if the tables give a whole one. Closes the threads. */
export async function loadTables(
  all: TableRange,
  threads: ImageThreads,
): Promise<{ readonly machine: Machine; readonly format: number } | undefined> {
  const loader = new MachineLoader(randomInt(2 ** 32));
  let isWhole = true;
  const read = async (range: TableRange): Promise<boolean> => {
    isWhole &&= await mergeTables(range, (record) => loader.add(record) === undefined);
    return isWhole;
  };
  // Only versions lie between two cuts. What is before the first and behind the last one is for the loader itself.
  const cuts = cutsOf(all, partCount(threads));
  const ranges = cuts.slice(1).map((to, i) => ({ ...all, from: cuts[i], to }));
  const parts = await threads
    .all(
      'read',
      ranges,
      (part) => part !== undefined,
      () => read({ ...all, to: cuts[0] }),
    )
    .finally(() => threads.close());
  for (const at of ranges.keys()) {
    const part = parts[at];
    if (part === undefined) return undefined;
    loader.addPart(part);
  }
  if (cuts.length > 0) await read({ ...all, from: cuts.at(-1) });
  const machine = isWhole ? loader.finish() : undefined;
  return machine === undefined || machine instanceof ImageDamage ? undefined : { machine, format: loader.imageFormat };
}

function partCount(threads: ImageThreads): number {
  return threads.count === 1 ? 1 : threads.count * partsPerThread;
}

/** Ascending keys that cut the versions into about `count` parts of equal size; none for one part. The last one is behind all versions. */
function cutsOf({ tables }: TableRange, count: number): Uint8Array[] {
  if (count === 1) return [];
  const starts = [...tables.values()].filter(({ lowest }) => lowest[0] === VERSION_FAMILY);
  const partBytes = starts.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) / count;
  const cuts: Uint8Array[] = [Uint8Array.of(VERSION_FAMILY)];
  let bytes = 0;
  for (const { lowest, sizeBytes } of starts.sort((a, b) => compareBytes(a.lowest, b.lowest))) {
    if (bytes >= cuts.length * partBytes) cuts.push(lowest);
    bytes += sizeBytes;
  }
  return [...cuts, Uint8Array.of(VERSION_FAMILY + 1)];
}
