/**
 * Reads an image's tables before LevelDB does so for a snapshot. LevelDB maps them into memory. If the disk fails under a map, or a table
 * is truncated, the kernel kills the process (SIGBUS); an ordinary read returns an error. Owns that check and a cache of results: a
 * table never changes, and a recently read one is in the page cache. Invariant: S2.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isFileSystemAnswer } from './data-dir-error.ts';
import type { DiskImage } from './disk-image.ts';
import type { ReadFile } from './durable.ts';
import { type Table, tablesInUse } from './level-files/manifest.ts';
import { describeReadError } from './scrub/read-error.ts';
import { hasTableMagic, tableDamageSteps } from './table-check.ts';
import { inSlices } from './time-slice.ts';

/** How long a good result is cached: an unreachable member is sent a snapshot again and again. */
const readMsMax = 60_000;

/** Time of the last good check of each table. */
const goodTables = new WeakMap<DiskImage, Map<string, number>>();

/** Describes the first unreadable or damaged table, if there is one. With `read`, no cached result is used. */
export async function unreadableTable(image: DiskImage, read?: ReadFile): Promise<string | undefined> {
  const before = read === undefined ? goodTables.get(image) : undefined;
  const good = new Map<string, number>();
  goodTables.set(image, good);
  const tables = await listTables(image);
  if (typeof tables === 'string') return tables;
  for (const [name, { sizeBytes }] of tables) {
    const readAtMs = before?.get(name) ?? Number.NEGATIVE_INFINITY;
    const isDue = performance.now() - readAtMs > readMsMax;
    const what = isDue
      ? await tableDamage(join(image.directory, name), sizeBytes, read).catch(describeReadError)
      : undefined;
    if (what !== undefined && !(await isMergedAway(image, name))) return `${name}: ${what}`;
    good.set(name, isDue ? performance.now() : readAtMs);
  }
  return undefined;
}

/** The tables, or the damage to their list. */
function listTables({ directory }: DiskImage): Promise<Map<string, Table> | string> {
  return tablesInUse(directory).catch(
    (error: Error) => `its list of tables: ${isFileSystemAnswer(error) ? describeReadError(error) : error.message}`,
  );
}

async function isMergedAway(image: DiskImage, name: string): Promise<boolean> {
  const tables = await listTables(image);
  return typeof tables !== 'string' && !tables.has(name);
}

async function tableDamage(path: string, sizeBytes: number, read: ReadFile = readFile): Promise<string | undefined> {
  const bytes = await read(path);
  if (bytes.length !== sizeBytes) return `it has ${bytes.length} bytes instead of ${sizeBytes}`;
  return hasTableMagic(bytes) ? inSlices(tableDamageSteps(bytes)) : 'its footer is corrupt';
}
