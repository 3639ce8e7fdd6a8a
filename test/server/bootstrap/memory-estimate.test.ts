/**
 * Estimating the memory that a backend needs, and failing startup if it does not fit.
 * @module-tag slow
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { BackendRecord } from '../../../src/core/store/backend.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { checkFitsInMemory, estimateMemory } from '../../../src/server/bootstrap/memory-estimate.ts';
import { memoryReserve } from '../../../src/server/process/memory.ts';
import { DiskBackend } from '../../../src/storage/backend/backend.ts';
import { commandEntry } from '../../core/node/harness.ts';
import { put } from '../../core/state/support/commands.ts';
import { scratchDirectory } from '../../storage/scratch.ts';

const mebibyte = 2 ** 20;

/** A fake backend with `count` versions of `size` bytes, whose keys come from `keyOf`. */
function fakeBackend(count: number, size: number, keyOf: (i: number) => string) {
  const machine = new StateMachine();
  for (let i = 0; i < count; i++) machine.apply(commandEntry(i + 1, 1, put(keyOf(i), 'v'.repeat(size)), 1n, i + 1));
  const records: BackendRecord[] = [];
  for (const { key, value } of machine.takeBackendBatch()?.ops ?? []) {
    if (value !== undefined) records.push({ key, value });
  }
  let scans = 0;
  const scan = async function* (): AsyncIterable<BackendRecord[]> {
    scans += 1;
    yield records;
  };
  return {
    records,
    scan,
    scheduler: new Scheduler(),
    level: { readTables: async () => undefined },
    scans: () => scans,
    quotaBytes: machine.sizeBytes,
  };
}

test('the estimate equals the size that counts against the quota', async () => {
  for (const backend of [
    fakeBackend(1_000, 1, (i) => `k/${i}`),
    fakeBackend(1_000, 1, () => 'k'),
    fakeBackend(3, 1_100_000, () => 'k'),
  ]) {
    expect(await estimateMemory(backend)).toBe(backend.quotaBytes);
  }
});

test('a newly opened backend is estimated from its table files', async () => {
  const { records, quotaBytes } = fakeBackend(300, 1_000, (i) => `k${i % 7}`);
  const written = await DiskBackend.create(join(await scratchDirectory(), 'image'), new Scheduler());
  await new Promise((done) => written.write({ ops: records, appliedIndex: 300 }, done));
  await written.close();
  const backend = await DiskBackend.open(written.directory, new Scheduler());
  const scan = vi.spyOn(backend, 'scan');
  expect([await estimateMemory(backend), scan.mock.calls.length]).toEqual([quotaBytes, 0]);
  await backend.close();
});

test('an oversized backend is rejected with its size, and a small one is not scanned', async () => {
  const directory = await scratchDirectory();
  const backend = { directory, ...fakeBackend(60, 1_000_000, (i) => `k${i % 10}`) };
  const reserve = memoryReserve();
  await checkFitsInMemory(backend, reserve + mebibyte);
  expect(backend.scans()).toBe(0);
  await writeFile(join(directory, '000005.ldb'), Buffer.alloc(60_000_000));
  await checkFitsInMemory(backend, reserve + 60 * mebibyte);
  expect(backend.scans()).toBe(1);
  // The reserve is not required for a start.
  await checkFitsInMemory(backend, 60 * mebibyte);
  const failure = await checkFitsInMemory(backend, 50 * mebibyte).catch((error: unknown) => error);
  expect(failure).toMatchObject({ name: 'StartupError', message: expect.stringContaining(directory) });
  expect((failure as Error).message).toContain('needs 58 MB of memory');
});
