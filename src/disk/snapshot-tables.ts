/**
 * Reads an image's tables before LevelDB does so for a snapshot. LevelDB maps them into memory. If the disk fails under a map, or a table
 * is truncated, the kernel kills the process (SIGBUS); an ordinary read returns an error. Owns that check and a cache of results: a
 * table never changes, and a recently read one is in the page cache. Invariant: S2.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stepsMsMax } from '../base/steps.ts';
import type { DiskImage } from './disk-image.ts';
import { tablesInUse } from './level-files/manifest.ts';
import { tableDamageSteps } from './table-check.ts';

/** How long a good result is cached: an unreachable member is sent a snapshot again and again. */
const readMsMax = 60_000;

/** Time of the last good check of each table. */
const goodTables = new WeakMap<DiskImage, Map<string, number>>();

/** One line about the first unreadable or damaged table; undefined if all are good, or if the image was closed meanwhile. */
export async function unreadableTable(image: DiskImage): Promise<string | undefined> {
  const what = await firstUnreadable(image).catch((error: unknown) => `its list of tables: ${notRead(error)}`);
  return image.isOpen ? what : undefined;
}

async function firstUnreadable(image: DiskImage): Promise<string | undefined> {
  const before = goodTables.get(image);
  const good = new Map<string, number>();
  goodTables.set(image, good);
  for (const [name, { sizeBytes }] of await tablesInUse(image.directory)) {
    const readAtMs = before?.get(name) ?? Number.NEGATIVE_INFINITY;
    const isNews = performance.now() - readAtMs > readMsMax;
    const what = isNews ? await whyUnreadable(join(image.directory, name), sizeBytes) : undefined;
    // A table merged into others meanwhile is gone, which is fine.
    if (what !== undefined && (await tablesInUse(image.directory)).has(name)) return `${name}: ${what}`;
    good.set(name, isNews ? performance.now() : readAtMs);
  }
  return undefined;
}

async function whyUnreadable(path: string, sizeBytes: number): Promise<string | undefined> {
  let bytes: Buffer;
  try {
    bytes = await readFile(path);
  } catch (error) {
    return notRead(error);
  }
  if (bytes.length !== sizeBytes) return `it has ${bytes.length} bytes instead of ${sizeBytes}`;
  // Checking a table takes some milliseconds, so this pauses to let the node take turns.
  const steps = tableDamageSteps(bytes);
  let step = steps.next();
  for (let beganMs = performance.now(); step.done !== true; step = steps.next()) {
    if (performance.now() - beganMs <= stepsMsMax) continue;
    await new Promise(setImmediate);
    beganMs = performance.now();
  }
  return step.value;
}

function notRead(error: unknown): string {
  return `it cannot be read (${error instanceof Error ? error.message : String(error)})`;
}
