/**
 * Reading the tables directly must give the same records as LevelDB's iterator.
 * @module-tag slow
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { PauseCounter } from '../../../../src/base/steps.ts';
import type { BackendOp, BackendRecord } from '../../../../src/core/store/backend.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../../src/storage/backend/backend.ts';
import * as manifest from '../../../../src/storage/backend/leveldb/manifest.ts';
import { MalformedTableError, TableCursor } from '../../../../src/storage/backend/leveldb/table.ts';
import { mergeTables, type TableRange } from '../../../../src/storage/backend/leveldb/table-merge.ts';
import { scratchDirectory } from '../../scratch.ts';

const formatRecord = ({ key, value }: BackendRecord): string =>
  [key, value].map((bytes) => Buffer.from(bytes).toString('base64')).join(' ');

function write(backend: DiskBackend, ops: readonly BackendOp[]): Promise<unknown> {
  return new Promise((done) => backend.write({ ops, appliedIndex: 1 }, done));
}

async function readRecords(range: TableRange): Promise<string[]> {
  const texts: string[] = [];
  expect(await mergeTables(range, (record) => texts.push(formatRecord(record)) > 0, new Scheduler())).toBe(true);
  return texts;
}

/** Each reopening creates a table. */
async function reopen(backend: DiskBackend): Promise<DiskBackend> {
  await backend.close();
  return DiskBackend.open(backend.directory, new Scheduler());
}

/** Generates puts and deletions of a few keys, some of which are prefixes of others. */
function generateOps(prng: Prng, count: number): BackendOp[] {
  const lowest = prng.below(30);
  return Array.from({ length: count }, () => ({
    key: Buffer.alloc(prng.pick([1, 2, 13, 200]), 10 + lowest + prng.below(30)),
    value: prng.chance(0.3) ? undefined : Buffer.alloc(prng.pick([0, 5, 300, 20_000]), prng.below(256)),
  }));
}

test('overlapping tables with replaced and deleted records match LevelDB, in full and in ranges', async () => {
  const prng = new Prng(1n, 'tables');
  let backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  for (let round = 1; round <= 12; round++) {
    await write(backend, generateOps(prng, 150));
    // Compact before LevelDB does so at an unpredictable time.
    if (round % 4 === 0) await backend.compact();
    backend = await reopen(backend);
    const expected: string[] = [];
    for await (const chunk of backend.scan()) expected.push(...chunk.map(formatRecord));
    expect(await backend.level.readTables(readRecords)).toEqual(expected);
    const [a, b] = generateOps(prng, 2)
      .map(({ key }) => key)
      .sort(Buffer.compare);
    const inParts = async (all: TableRange): Promise<string[][]> => [
      await readRecords({ ...all, to: a }),
      await readRecords({ ...all, from: a, to: b }),
      await readRecords({ ...all, from: b }),
    ];
    expect((await backend.level.readTables(inParts))?.flat()).toEqual(expected);
  }
  await backend.close();
});

test('a merge pauses among entries that are deleted, replaced or before its range', async () => {
  let backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  const records = Array.from({ length: 200 }, (_, n) => ({ key: Uint8Array.of(9, n), value: Uint8Array.of(n) }));
  await write(backend, records);
  await write(
    backend,
    records.slice(100, -1).map(({ key }) => ({ key, value: undefined })),
  );
  backend = await reopen(backend);
  const due = vi.spyOn(PauseCounter.prototype, 'due').mockReturnValue(true);
  let nowMs = performance.now();
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 2));
  const pause = vi.spyOn(Scheduler.prototype, 'pause');
  onTestFinished(() => void [due, clock, pause].map((spy) => spy.mockRestore()));
  const texts = await backend.level.readTables((all) => readRecords({ ...all, from: Uint8Array.of(9, 100) }));
  expect(texts).toEqual(records.slice(-1).map(formatRecord));
  expect(pause.mock.calls.length).toBeGreaterThanOrEqual(100 + 2 * 99);
  await backend.close();
});

test('listed tables survive compactions before and after the listing', async () => {
  const prng = new Prng(2n, 'tables');
  let backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  await write(backend, generateOps(prng, 50));
  backend = await reopen(backend);
  const expected = await backend.level.readTables(readRecords);
  const realTablesInUse = manifest.tablesInUse;
  const merge = async (): Promise<void> => {
    // Deleting missing keys creates a table that overlaps all others, without changing any record.
    await write(
      backend,
      [1, 255].map((byte) => ({ key: Uint8Array.of(byte), value: undefined })),
    );
    await backend.compact();
  };
  const listSpy = vi.spyOn(manifest, 'tablesInUse').mockImplementationOnce(async (...args) => {
    await merge();
    const tables = await realTablesInUse(...args);
    await merge();
    return tables;
  });
  expect(await backend.level.readTables(readRecords)).toEqual(expected);
  expect([listSpy.mock.calls.length, expected?.length]).not.toContain(0);
  listSpy.mockRestore();
  await backend.close();
});

test('a visitor can stop the scan, and tables are not read directly after a write', async () => {
  let backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  await write(backend, [{ key: Uint8Array.of(0), value: Uint8Array.of(1) }]);
  backend = await reopen(backend);
  const scan = (shouldContinue: boolean) =>
    backend.level.readTables((all) => mergeTables(all, () => shouldContinue, new Scheduler()));
  expect([await scan(true), await scan(false)]).toEqual([true, false]);
  await write(backend, [{ key: Uint8Array.of(9), value: Uint8Array.of(2) }]);
  expect(await scan(true)).toBeUndefined();
  await backend.close();
});

test('a corrupted or truncated table is either read to its end or reported as malformed', async () => {
  const backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  await write(
    backend,
    Array.from({ length: 20 }, (_, n) => ({ key: Uint8Array.of(9, n), value: Buffer.alloc(n) })),
  );
  await (await reopen(backend)).close();
  const [name = ''] = (await manifest.tablesInUse(backend.directory, new Scheduler())).keys();
  const table = await readFile(join(backend.directory, name));
  const readOutcome = (file: Buffer): unknown => {
    try {
      const cursor = new TableCursor(file);
      for (let left = file.length; left > 0; left--, cursor.buildRecord()) if (!cursor.next()) return 'read';
      return 'endless';
    } catch (error) {
      return error instanceof MalformedTableError ? 'malformed' : error;
    }
  };
  const corrupted = [...table.keys()].flatMap((offset) => [
    Buffer.from(table.subarray(0, offset)),
    Buffer.from(table).fill(0xff, offset, offset + 1),
  ]);
  expect(new Set(corrupted.map(readOutcome))).toEqual(new Set(['read', 'malformed']));
});
