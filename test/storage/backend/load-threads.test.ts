/**
 * Loading a large backend gives the same state with any number of workers, even if they fail.
 * @module-tag slow
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import { StateMachine } from '../../../src/core/state/state-machine.ts';
import type { BackendOp } from '../../../src/core/store/backend.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../src/storage/backend/backend.ts';
import { LoadThreads, workersOnlyBytesMin } from '../../../src/storage/backend/load-threads.ts';
import { createBackend, readBackend } from '../../../src/storage/backend/open.ts';
import { del, MachineDriver, put } from '../../core/state/support/commands.ts';
import { scratchDirectory } from '../scratch.ts';

const owner = { clusterId: 1n, memberId: 2n, generation: 1 };

/** Writes a state that spans many tables, with leases, a member, deletions and oversized versions. */
async function writeLargeBackend(
  transform = (op: BackendOp): BackendOp => op,
  roundsInTables = 10,
): Promise<{ directory: string; driver: MachineDriver }> {
  const directory = join(await scratchDirectory(), 'backend');
  const backend = await createBackend(directory, owner, new Scheduler());
  const prng = new Prng(1n, 'threads');
  const driver = new MachineDriver(new StateMachine());
  driver.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, { type: 'publish', member: 2n, name: 'n', clientUrls: [] });
  for (let round = 0; round < 10; round++) {
    for (let i = 0; i < 1_000; i++) {
      const key = `k${prng.below(5_000)}${i === 300 ? 'K'.repeat(300_000) : ''}`;
      const value = Buffer.alloc(i === 600 ? 200_000 : prng.pick([0, 100, 8_000]), prng.below(256));
      driver.do(prng.chance(0.1) ? del(key) : { ...put(key, '', { lease: prng.pick([0n, 5n]) }), value });
    }
    backend.mayUseVersionFiles = round >= roundsInTables;
    const ops = Array.from(driver.machine.takeBackendBatch()?.ops ?? [], transform);
    await new Promise((done) => backend.write({ ops, appliedIndex: driver.machine.appliedIndex }, done));
    if (round === 7) await backend.compact();
  }
  await backend.close();
  return { directory, driver };
}

/** Returns the state, or the reason why it is lost. */
async function read(directory: string, threads: LoadThreads): Promise<StateMachine | string> {
  const found = await readBackend(directory, owner, threads);
  expect(threads.count).toBe(1);
  if (found.type === 'lost') return found.reason;
  await found.backend.close();
  return found.machine;
}

/** Summarizes the state before and after a full compaction, which relocates the remaining versions. */
function summarize(machine: StateMachine | string): unknown {
  if (typeof machine === 'string') return machine;
  const values = (): string =>
    [...machine.liveVersions()]
      .map(({ key, valueBytes }) => `${key.slice(0, 9)} ${valueBytes.length} ${valueBytes.at(-1)}`)
      .join();
  const before = [machine.digest(), machine.sizeBytes, machine.lessor.keysOf(5n).length, values()];
  const driver = new MachineDriver(machine);
  driver.do({ type: 'compact', revision: machine.revision });
  const next = () => machine.compaction.next(500, 2 ** 20);
  for (let to = next(); to !== undefined; to = next()) driver.do({ type: 'sweep', ...to });
  return [before, machine.digest(), values()];
}

test.each([
  ['the tables', 10],
  ['tables and version files', 3],
])('workers load the original state from %s', async (_, rounds) => {
  const { directory, driver } = await writeLargeBackend(undefined, rounds);
  const expected = summarize(driver.machine);
  const scan = vi.spyOn(DiskBackend.prototype, 'scan');
  for (const count of [0, 1, 3]) {
    const threads = new LoadThreads(new Scheduler(), () => count);
    expect(summarize(await read(directory, threads))).toEqual(expected);
    // Each worker gets one job of each kind before the main thread takes any.
    expect(threads.workerJobCount).toBeGreaterThanOrEqual(2 * count);
  }
  expect(scan).not.toHaveBeenCalled();
  scan.mockRestore();
});

test.each([
  ['is missing', undefined],
  ['throws at its first job', 'throw new Error("no")'],
  ['throws at the check', 'if (name === "check") throw new Error("no"); port.postMessage(undefined)'],
  ['ends after the check', 'name === "read" ? process.exit() : port.postMessage(undefined)'],
])('the main thread runs the jobs of a worker whose program %s', async (_, onJob) => {
  const { directory, driver } = await writeLargeBackend();
  const program = join(directory, '..', 'thread.cjs');
  const header = 'const port = require("node:worker_threads").parentPort;';
  if (onJob !== undefined) await writeFile(program, `${header} port.on("message", ([name]) => { ${onJob}; });`);
  const scan = vi.spyOn(DiskBackend.prototype, 'scan');
  expect(summarize(await read(directory, new LoadThreads(new Scheduler(), () => 2, pathToFileURL(program))))).toEqual(
    summarize(driver.machine),
  );
  expect(scan).not.toHaveBeenCalled();
  scan.mockRestore();
});

test.each([
  ['leaves all jobs of a large backend to several workers', workersOnlyBytesMin, 2, undefined, true],
  ['shares those of a smaller backend', workersOnlyBytesMin - 1, 2, undefined, false],
  ['shares those of a large backend with a single worker', workersOnlyBytesMin, 1, undefined, false],
  ['does those of a large backend if the workers fail', workersOnlyBytesMin, 2, pathToFileURL('missing.cjs'), false],
])('the main thread %s', async (_, backendBytes, count, program, usesWorkersOnly) => {
  const parts = Array.from({ length: 20 }, () => ({ directory: '', names: [] }));
  const threads = new LoadThreads(new Scheduler(), () => count, program);
  threads.start(backendBytes);
  const isValid = vi.fn(() => true);
  await threads.runAll('check', parts, isValid).finally(() => threads.close());
  expect(isValid).toHaveBeenCalledTimes(parts.length);
  expect(threads.workerJobCount === parts.length).toBe(usesWorkersOnly);
});

test('no job starts after an invalid output', async () => {
  const parts = Array.from({ length: 20 }, () => ({ directory: '', names: [] }));
  const threads = new LoadThreads(new Scheduler(), () => 1);
  threads.start(0);
  expect((await threads.runAll('check', parts, () => true)).length).toBe(20);
  expect((await threads.runAll('check', parts, () => false)).length).toBe(2);
  expect(
    (
      await threads.runAll(
        'check',
        parts,
        () => true,
        async () => false,
      )
    ).length,
  ).toBe(1);
  await threads.close();
});

test('detects a flipped bit in any table', async () => {
  const { directory } = await writeLargeBackend();
  const names = (await readdir(directory)).filter((name) => name.endsWith('.ldb')).sort();
  expect(names.length).toBeGreaterThan(8);
  for (const name of [names[0], names[5], names.at(-1)] as string[]) {
    const table = await readFile(join(directory, name));
    await writeFile(join(directory, name), Buffer.from(table).fill((table[99] as number) ^ 1, 99, 100));
    expect(await read(directory, new LoadThreads(new Scheduler(), () => 1))).toContain(`${name}: the checksum`);
    await writeFile(join(directory, name), table);
  }
});

test('checks tables that are a small part of the backend without waiting for a worker', async () => {
  const { directory } = await writeLargeBackend(undefined, 0);
  const name = (await readdir(directory)).find((each) => each.endsWith('.ldb')) as string;
  const table = await readFile(join(directory, name));
  await writeFile(join(directory, name), table.fill((table[9] as number) ^ 1, 9, 10));
  const threads = new LoadThreads(new Scheduler(), () => 1);
  expect(await read(directory, threads)).toContain(`${name}: the checksum`);
  expect(threads.workerJobCount).toBe(0);
});

test.each([
  [
    'is wrong',
    (value: Uint8Array) => Buffer.from(value).fill((value[9] as number) ^ 1, 9, 10),
    'checksum does not fit',
  ],
  ['is missing', () => undefined, 'digest of the records'],
])('detects a record that %s in a valid table, in the first part and in a later one', async (_, corrupt, damage) => {
  for (const index of [10, 5_000]) {
    let count = 0;
    const { directory } = await writeLargeBackend((op) =>
      op.key[0] === 2 && ++count === index ? { key: op.key, value: corrupt(op.value as Uint8Array) } : op,
    );
    expect(await read(directory, new LoadThreads(new Scheduler(), () => 1))).toContain(damage);
  }
});
