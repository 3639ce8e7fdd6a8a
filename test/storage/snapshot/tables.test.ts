/** Tables are read before LevelDB maps them, so that a disk fault causes an error instead of SIGBUS. */
import { readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { BackendBatch } from '../../../src/core/store/backend.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../src/storage/backend/backend.ts';
import { tablesInUse } from '../../../src/storage/backend/leveldb/manifest.ts';
import { openSnapshotFile } from '../../../src/storage/snapshot/backup.ts';
import { BackendUnreadableError, openSnapshot } from '../../../src/storage/snapshot/source.ts';
import { findUnreadableTable } from '../../../src/storage/snapshot/tables.ts';
import { scratchDirectory } from '../scratch.ts';
import { machineAt } from '../test-member.ts';

let backend: DiskBackend;
/** A table that LevelDB reads from. */
let table: string;

function write(batch: BackendBatch): Promise<void> {
  return new Promise((resolve, reject) =>
    backend.write(batch, (error) => (error === undefined ? resolve() : reject(error))),
  );
}

beforeEach(async () => {
  backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  const batch = machineAt(600).takeBackendBatch();
  if (batch === undefined) throw new Error('the machine holds nothing');
  await write(batch);
  // Compaction moves the records from LevelDB's log into tables.
  await backend.compact();
  const [name] = (await tablesInUse(backend.directory, new Scheduler())).keys();
  if (name === undefined) throw new Error('the backend has no table');
  table = join(backend.directory, name);
});
afterEach(() => backend.close());

async function expectUnreadable(pattern: RegExp): Promise<void> {
  for (const open of [openSnapshot, (of: DiskBackend) => openSnapshotFile(of)]) {
    const error = await open(backend).then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    expect(error).toBeInstanceOf(BackendUnreadableError);
    expect((error as Error).message).toMatch(pattern);
    expect((error as Error).message).toContain(backend.directory);
  }
}

test('a fragment of an unknown type in the manifest is damage, but unwritten space at its end is not', async () => {
  const manifest = join(backend.directory, (await readFile(join(backend.directory, 'CURRENT'), 'latin1')).trim());
  const bytes = await readFile(manifest);
  const tables = await tablesInUse(backend.directory, new Scheduler());
  await writeFile(manifest, Buffer.concat([bytes, Buffer.alloc(64)]));
  expect(await tablesInUse(backend.directory, new Scheduler())).toEqual(tables);
  // The type of the first fragment, which its checksum and length precede.
  bytes[6] = 9;
  await writeFile(manifest, bytes);
  await expectUnreadable(/its list of tables: the fragment at byte 0 has the unknown type 9/);
});

test('the list of tables matches the files after many compactions', { tags: ['slow'] }, async () => {
  for (let round = 0; round < 60; round++) {
    const ops = Array.from({ length: 200 }, (_, i) => ({
      key: Uint8Array.of(9, i, round % 3),
      value: new Uint8Array(500).fill(round),
    }));
    await write({ ops, appliedIndex: 600 });
    if (round % 4 === 0) await backend.compact();
  }
  await backend.compact();
  const sizes = new Map<string, number>();
  for (const name of await readdir(backend.directory)) {
    if (name.endsWith('.ldb')) sizes.set(name, (await readFile(join(backend.directory, name))).length);
  }
  const listed = new Map(
    [...(await tablesInUse(backend.directory, new Scheduler()))].map(([name, table]) => [name, table.sizeBytes]),
  );
  expect(listed.size).toBeGreaterThan(0);
  for (const [name, bytes] of listed) expect(sizes.get(name), name).toBe(bytes);
});

test('a truncated table is reported without a crash', async () => {
  await truncate(table, 5_000);
  await expectUnreadable(/it has 5000 bytes instead of \d+/);
});

test('an empty or missing table is reported', { tags: ['posix'] }, async () => {
  await truncate(table, 0);
  await expectUnreadable(/it has 0 bytes/);
  await rm(table);
  await expectUnreadable(/cannot be read \(ENOENT/);
});

test('a missing CURRENT file is reported', async () => {
  await rm(join(backend.directory, 'CURRENT'));
  await expectUnreadable(/its list of tables: it cannot be read \(ENOENT/);
});

test('a flipped bit is reported', async () => {
  const bytes = await readFile(table);
  bytes[2_000] = (bytes[2_000] ?? 0) ^ 4;
  await writeFile(table, bytes);
  await expectUnreadable(/checksum of the block/);
});

test('a table removed by a concurrent compaction is not damage', async () => {
  const compactThenRead = async (path: string): Promise<Buffer> => {
    // The key is within the range of the table, so the compaction replaces the table.
    await write({ ops: [{ key: Uint8Array.of(0, 1), value: Uint8Array.of(1) }], appliedIndex: 600 });
    await backend.compact();
    return readFile(path);
  };
  expect(await findUnreadableTable(backend, compactThenRead)).toBeUndefined();
  await expect(readFile(table)).rejects.toMatchObject({ code: 'ENOENT' });
});
