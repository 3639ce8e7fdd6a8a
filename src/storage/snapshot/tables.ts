/**
 * Reads a backend's tables before LevelDB reads them for a snapshot. LevelDB memory-maps them, so a disk error or a
 * truncated table would kill the process with SIGBUS, whereas an ordinary read returns an error. Results are cached,
 * because tables are immutable and a recently read one is in the page cache. Invariants: S2 (corrupt data is never
 * used).
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { DiskBackend } from '../backend/backend.ts';
import { type Table, tablesInUse } from '../backend/leveldb/manifest.ts';
import { checkTableInSteps, hasTableMagic } from '../backend/leveldb/table-check.ts';
import { isSyscallError } from '../datadir/error.ts';
import type { ReadFile } from '../fs/durable.ts';
import { describeReadError } from '../fs/errors.ts';

/** How long a successful check is cached. Snapshots for an unreachable member are retried often. */
const cacheTtlMs = 60_000;
const stepBytes = 256 * 1024;

/** The `performance.now()` time of the last successful check of each table. */
const verifiedTables = new WeakMap<DiskBackend, Map<string, number>>();

/** Describes the first unreadable or damaged table, if there is one. A custom `read` bypasses the cache. */
export async function findUnreadableTable(backend: DiskBackend, read?: ReadFile): Promise<string | undefined> {
  const cached = read === undefined ? verifiedTables.get(backend) : undefined;
  const verified = new Map<string, number>();
  verifiedTables.set(backend, verified);
  const tables = await listTables(backend);
  if (typeof tables === 'string') return tables;
  for (const [name, { sizeBytes }] of tables) {
    const readAtMs = cached?.get(name) ?? Number.NEGATIVE_INFINITY;
    const isDue = performance.now() - readAtMs > cacheTtlMs;
    const description = isDue
      ? await checkTableFile(backend, name, sizeBytes, read).catch(describeReadError)
      : undefined;
    if (description !== undefined && !(await wasCompactedAway(backend, name))) return `${name}: ${description}`;
    verified.set(name, isDue ? performance.now() : readAtMs);
  }
  return undefined;
}

/** Returns the tables, or a description of the damage to the manifest. */
function listTables({ directory, scheduler }: DiskBackend): Promise<Map<string, Table> | string> {
  return tablesInUse(directory, scheduler).catch(
    (error: Error) => `its list of tables: ${isSyscallError(error) ? describeReadError(error) : error.message}`,
  );
}

async function wasCompactedAway(backend: DiskBackend, name: string): Promise<boolean> {
  const tables = await listTables(backend);
  return typeof tables !== 'string' && !tables.has(name);
}

async function checkTableFile(
  { directory, scheduler }: DiskBackend,
  name: string,
  sizeBytes: number,
  read: ReadFile = readFile,
): Promise<string | undefined> {
  const bytes = await read(join(directory, name));
  if (bytes.length !== sizeBytes) return `it has ${bytes.length} bytes instead of ${sizeBytes}`;
  return hasTableMagic(bytes)
    ? scheduler.runSteps('background', checkTableInSteps(bytes, stepBytes))
    : 'its footer is corrupt';
}
