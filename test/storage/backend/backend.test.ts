import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { backendOpsPerStepMax } from '../../../src/base/limits.ts';
import type { BackendOp, BackendOps, BackendRecord } from '../../../src/core/store/backend.ts';
import { rawRecord } from '../../../src/core/store/records/fields.ts';
import { partialWriteKey } from '../../../src/core/store/records/partial-write-record.ts';
import { sealRecord } from '../../../src/core/store/records/records.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../src/storage/backend/backend.ts';
import { writeAtomically } from '../../../src/storage/backend/leveldb/batch.ts';
import { mergeTables } from '../../../src/storage/backend/leveldb/table-merge.ts';
import { type BackendHarness, backendContract } from '../format/backend-contract.ts';
import { scratchDirectory } from '../scratch.ts';

vi.mock('../../../src/storage/backend/leveldb/batch.ts', { spy: true });

async function collect(chunks: AsyncIterable<BackendRecord[]>): Promise<BackendRecord[]> {
  const records: BackendRecord[] = [];
  for await (const chunk of chunks) records.push(...chunk);
  return records;
}

backendContract('level', async (): Promise<BackendHarness> => {
  const directory = join(await scratchDirectory(), 'backend');
  let backend = await DiskBackend.create(directory, new Scheduler());
  return {
    write: (batch) =>
      new Promise((resolve, reject) => {
        let isSynchronous = true;
        backend.write(batch, (error) => {
          if (isSynchronous) reject(new Error('done was called in the same step'));
          else if (error === undefined) resolve();
          else reject(error);
        });
        isSynchronous = false;
      }),
    writeTwiceAtOnce: (batch) => {
      backend.write(batch, () => undefined);
      backend.write(batch, () => undefined);
    },
    scan: () => collect(backend.scan()),
    snapshot: async () => {
      const snapshot = backend.level.snapshot();
      return async () => {
        const records = await collect(snapshot.chunks());
        await snapshot.close();
        return records;
      };
    },
    reopen: async () => {
      await backend.close();
      backend = await DiskBackend.open(directory, new Scheduler());
    },
    failNextWrite: (error) => {
      vi.mocked(writeAtomically).mockRejectedValueOnce(error);
    },
    close: () => backend.close(),
  };
});

describe('DiskBackend', () => {
  test('retries a write while descriptors are exhausted', async () => {
    const directory = join(await scratchDirectory(), 'backend');
    const text = 'IO error: 000004.log: Too many open files';
    const write = vi.mocked(writeAtomically).mockClear();
    for (let i = 0; i < 3; i++) write.mockRejectedValueOnce(Object.assign(new Error(text), { code: 'LEVEL_IO_ERROR' }));
    const backend = await DiskBackend.create(directory, new Scheduler());
    const batch = { ops: [{ key: Buffer.from('a'), value: Buffer.from('1') }], appliedIndex: 1 };
    expect(await new Promise((resolve) => backend.write(batch, resolve))).toBeUndefined();
    expect(write).toHaveBeenCalledTimes(4);
    expect(await collect(backend.scan())).toHaveLength(1);
    await backend.close();
  });

  test('opening a missing backend fails without creating one', async () => {
    const directory = join(await scratchDirectory(), 'backend');
    await expect(DiskBackend.open(directory, new Scheduler())).rejects.toThrow('Database failed to open');
    const names = await readdir(directory).catch(() => []);
    expect(names.filter((name) => name === 'CURRENT' || name.startsWith('MANIFEST'))).toEqual([]);
  });

  test('creating over an existing backend fails and leaves it intact', async () => {
    const directory = join(await scratchDirectory(), 'backend');
    const backend = await DiskBackend.create(directory, new Scheduler());
    await new Promise<void>((resolve) =>
      backend.write({ ops: [{ key: Buffer.from('a'), value: Buffer.from('1') }], appliedIndex: 1 }, () => resolve()),
    );
    await backend.close();
    await expect(DiskBackend.create(directory, new Scheduler())).rejects.toThrow('Database failed to open');
    const reopened = await DiskBackend.open(directory, new Scheduler());
    expect(await collect(reopened.scan())).toHaveLength(1);
    await reopened.close();
  });

  test('reads a large backend in order, in bounded chunks', async () => {
    const backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
    const ops = Array.from({ length: 5000 }, (_, n) => {
      const key = Buffer.alloc(8);
      key.writeBigUInt64BE(BigInt(n * 7919));
      return { key, value: Buffer.alloc(40, n) };
    });
    await new Promise<void>((resolve) => backend.write({ ops, appliedIndex: 1 }, () => resolve()));
    let count = 0;
    let last = -1n;
    for await (const chunk of backend.scan()) {
      expect(chunk.length).toBeLessThanOrEqual(1000);
      for (const { key } of chunk) {
        const n = Buffer.from(key).readBigUInt64BE();
        expect(n > last).toBe(true);
        last = n;
        count++;
      }
    }
    expect(count).toBe(5000);
    await backend.close();
  });
});

test('a large batch yields to the event loop after a bounded number of operations', async () => {
  const backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  const length = 3 * backendOpsPerStepMax + 1;
  let step = 0;
  let counting = true;
  const count = (): void => {
    step++;
    if (counting) setImmediate(count);
  };
  const opsPerStep = new Map<number, number>();
  function* generateOps(): Generator<BackendOp> {
    for (let n = 0; n < length; n++) {
      opsPerStep.set(step, (opsPerStep.get(step) ?? 0) + 1);
      yield { key: Buffer.from(String(n)), value: Buffer.from('x') };
    }
  }
  const ops: BackendOps = { length, [Symbol.iterator]: generateOps };
  setImmediate(count);
  await backend.level.commit(ops);
  counting = false;
  expect(await collect(backend.scan())).toHaveLength(length);
  expect([...opsPerStep.values()].reduce((sum, each) => sum + each, 0)).toBe(length);
  expect(Math.max(...opsPerStep.values())).toBe(backendOpsPerStepMax);
  await backend.close();
});

test('a batch that an old release wrote only in part is rolled back', async () => {
  const directory = join(await scratchDirectory(), 'backend');
  const backend = await DiskBackend.create(directory, new Scheduler());
  const marker = sealRecord(rawRecord(partialWriteKey, Buffer.from('n5')));
  const records = ['a', 'n1', 'n5A', 'n5B', 'z'].map((key) => ({ key: Buffer.from(key), value: Buffer.from('v') }));
  await backend.level.commit([marker, ...records]);
  await backend.close();
  const reopened = await DiskBackend.open(directory, new Scheduler());
  const oldKeys = ['a', 'n1', 'z'];
  expect((await collect(reopened.scan())).map(({ key }) => Buffer.from(key).toString())).toEqual(oldKeys);
  // Reading the tables directly gives the same result.
  const inTables: string[] = [];
  await reopened.level.readTables((tables) =>
    mergeTables(tables, ({ key }) => inTables.push(key.toString()) > 0, new Scheduler()),
  );
  expect(inTables).toEqual(oldKeys);
  await reopened.close();
});

test('a reader that stops early leaks no memory', { tags: ['slow'] }, async () => {
  const backend = await DiskBackend.create(join(await scratchDirectory(), 'backend'), new Scheduler());
  const value = Buffer.alloc(4 * 1024, 7);
  const ops = Array.from({ length: 250 }, (_, n) => ({ key: Buffer.from(String(n)), value }));
  await new Promise<void>((resolve) => backend.write({ ops, appliedIndex: 1 }, () => resolve()));
  const readFirstChunk = async (): Promise<void> => {
    const snapshot = backend.level.snapshot();
    for await (const chunk of snapshot.chunks()) {
      expect(chunk.length * value.length).toBeGreaterThan(500 * 1024);
      break;
    }
    await snapshot.close();
  };
  for (let i = 0; i < 50; i++) await readFirstChunk();
  const before = process.memoryUsage();
  for (let i = 0; i < 250; i++) await readFirstChunk();
  const now = process.memoryUsage();
  // Each read used a mebibyte of native memory, which shows only in the RSS.
  const growthBytes = now.rss - before.rss - (now.heapTotal - before.heapTotal) - (now.external - before.external);
  expect(growthBytes).toBeLessThan(120 * 1024 * 1024);
  await backend.close();
});

test('a slow reader gets the error when it reaches the damage, without an unhandled rejection', async () => {
  const directory = join(await scratchDirectory(), 'backend');
  const filled = await DiskBackend.create(directory, new Scheduler());
  const ops = Array.from({ length: 4_000 }, (_, n) => ({
    key: Buffer.from(`k${10_000 + n}`),
    value: Buffer.alloc(500),
  }));
  await new Promise<void>((resolve) => filled.write({ ops, appliedIndex: 1 }, () => resolve()));
  await filled.compact();
  await filled.close();
  const [table = ''] = (await readdir(directory)).filter((name) => name.endsWith('.ldb'));
  const file = await open(join(directory, table), 'r+');
  await file.write(Buffer.alloc(65_536, 0xff), 0, 65_536, 1_000_000);
  await file.close();

  const unhandled: unknown[] = [];
  const onUnhandled = (reason: unknown): void => void unhandled.push(reason);
  process.on('unhandledRejection', onUnhandled);
  const backend = await DiskBackend.open(directory, new Scheduler());
  let records = 0;
  const readSlowly = async (): Promise<void> => {
    for await (const chunk of backend.scan()) {
      records += chunk.length;
      // Longer than the next read takes.
      await pause(50);
    }
  };
  await expect(readSlowly()).rejects.toThrow('Corruption');
  process.off('unhandledRejection', onUnhandled);
  await backend.close();
  expect(records).toBeGreaterThan(500);
  expect(unhandled).toEqual([]);
});
