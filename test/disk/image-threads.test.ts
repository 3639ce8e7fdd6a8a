/**
 * Threads help to read a large image: the state is the same with any number of them, and whatever becomes of them.
 * @module-tag slow
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { DiskImage } from '../../src/disk/disk-image.ts';
import { createImage, readImage } from '../../src/disk/image-directory.ts';
import { handedOverBytesMin, ImageThreads } from '../../src/disk/image-threads.ts';
import { Machine } from '../../src/state/machine.ts';
import type { ImageOp } from '../../src/store/image.ts';
import { del, Feeder, put } from '../state/commands.ts';
import { scratchDirectory } from './scratch.ts';

const owner = { clusterId: 1n, memberId: 2n, generation: 1 };

/** A state in a dozen tables and more: leases, a member, deletions, and versions that get a block or memory of their own. */
async function written(
  bend = (op: ImageOp): ImageOp => op,
  roundsInTables = 10,
): Promise<{ directory: string; feeder: Feeder }> {
  const directory = join(await scratchDirectory(), 'image');
  const image = await createImage(directory, owner);
  const prng = new Prng(1n, 'threads');
  const feeder = new Feeder(new Machine());
  feeder.entry({ type: 'grant', id: 5n, ttlMs: 1_000 }, { type: 'publish', member: 2n, name: 'n', clientUrls: [] });
  for (let round = 0; round < 10; round++) {
    for (let i = 0; i < 1_000; i++) {
      const key = `k${prng.below(5_000)}${i === 300 ? 'K'.repeat(300_000) : ''}`;
      const value = Buffer.alloc(i === 600 ? 200_000 : prng.pick([0, 100, 8_000]), prng.below(256));
      feeder.do(prng.chance(0.1) ? del(key) : { ...put(key, '', { lease: prng.pick([0n, 5n]) }), value });
    }
    image.mayUseFiles = round >= roundsInTables;
    const ops = Array.from(feeder.machine.takeImageBatch()?.ops ?? [], bend);
    await new Promise((done) => image.write({ ops, appliedIndex: feeder.machine.appliedIndex }, done));
    if (round === 7) await image.compact();
  }
  await image.close();
  return { directory, feeder };
}

/** The state, or why there is none. */
async function read(directory: string, threads: ImageThreads): Promise<Machine | string> {
  const found = await readImage(directory, owner, undefined, threads);
  expect(threads.count).toBe(1);
  if (found.type === 'lost') return found.why;
  await found.image.close();
  return found.machine;
}

/** Then gives up all old versions, which moves the others out of their blocks. */
function seen(machine: Machine | string): unknown {
  if (typeof machine === 'string') return machine;
  const values = (): string =>
    [...machine.liveVersions()]
      .map(({ key, valueBytes }) => `${key.slice(0, 9)} ${valueBytes.length} ${valueBytes.at(-1)}`)
      .join();
  const before = [machine.digest(), machine.sizeBytes, machine.leaseKeys(5n).length, values()];
  const feeder = new Feeder(machine);
  feeder.do({ type: 'compact', revision: machine.revision });
  const next = () => machine.compaction.next(500, 2 ** 20);
  for (let to = next(); to !== undefined; to = next()) feeder.do({ type: 'sweep', ...to });
  return [before, machine.digest(), values()];
}

test.each([
  ['the tables', 10],
  ['tables and version files', 3],
])('threads read parts of %s, and the state is the one that wrote them', async (_, rounds) => {
  const { directory, feeder } = await written(undefined, rounds);
  const wanted = seen(feeder.machine);
  const scan = vi.spyOn(DiskImage.prototype, 'scan');
  for (const count of [0, 1, 3]) {
    const threads = new ImageThreads(() => count);
    expect(seen(await read(directory, threads))).toEqual(wanted);
    // Each gets a job of either kind before the main thread takes any.
    expect(threads.helped).toBeGreaterThanOrEqual(2 * count);
  }
  expect(scan).not.toHaveBeenCalled();
  scan.mockRestore();
});

test.each([
  ['is missing', undefined],
  ['throws at its first job', 'throw new Error("no")'],
  ['throws at the check', 'if (name === "check") throw new Error("no"); port.postMessage(undefined)'],
  ['ends after the check', 'name === "read" ? process.exit() : port.postMessage(undefined)'],
])('the main thread does the jobs of one whose program %s', async (_, onJob) => {
  const { directory, feeder } = await written();
  const program = join(directory, '..', 'thread.cjs');
  const head = 'const port = require("node:worker_threads").parentPort;';
  if (onJob !== undefined) await writeFile(program, `${head} port.on("message", ([name]) => { ${onJob}; });`);
  const scan = vi.spyOn(DiskImage.prototype, 'scan');
  expect(seen(await read(directory, new ImageThreads(() => 2, pathToFileURL(program))))).toEqual(seen(feeder.machine));
  expect(scan).not.toHaveBeenCalled();
  scan.mockRestore();
});

test.each([
  ['leaves all jobs of a large image to several others', handedOverBytesMin, 2, undefined, true],
  ['shares those of a smaller image', handedOverBytesMin - 1, 2, undefined, false],
  ['shares those of a large image with a single other', handedOverBytesMin, 1, undefined, false],
  ['does those of a large image if the others fail', handedOverBytesMin, 2, pathToFileURL('missing.cjs'), false],
])('the main thread %s', async (_, imageBytes, count, program, isSpared) => {
  const parts = Array.from({ length: 20 }, () => ({ directory: '', names: [] }));
  const threads = new ImageThreads(() => count, program);
  threads.start(imageBytes);
  const good = vi.fn(() => true);
  await threads.all('check', parts, good).finally(() => threads.close());
  expect(good).toHaveBeenCalledTimes(parts.length);
  expect(threads.helped === parts.length).toBe(isSpared);
});

test('no job begins after a bad one', async () => {
  const parts = Array.from({ length: 20 }, () => ({ directory: '', names: [] }));
  const threads = new ImageThreads(() => 1);
  threads.start(0);
  expect((await threads.all('check', parts, () => true)).length).toBe(20);
  expect((await threads.all('check', parts, () => false)).length).toBe(2);
  expect(
    (
      await threads.all(
        'check',
        parts,
        () => true,
        async () => false,
      )
    ).length,
  ).toBe(1);
  await threads.close();
});

test('a flipped bit is found in whichever table it is', async () => {
  const { directory } = await written();
  const names = (await readdir(directory)).filter((name) => name.endsWith('.ldb')).sort();
  expect(names.length).toBeGreaterThan(8);
  for (const name of [names[0], names[5], names.at(-1)] as string[]) {
    const table = await readFile(join(directory, name));
    await writeFile(join(directory, name), Buffer.from(table).fill((table[99] as number) ^ 1, 99, 100));
    expect(await read(directory, new ImageThreads(() => 1))).toContain(`${name}: the checksum`);
    await writeFile(join(directory, name), table);
  }
});

test('a flipped bit is found in tables that are a small part of the image, with no wait for a thread', async () => {
  const { directory } = await written(undefined, 0);
  const name = (await readdir(directory)).find((each) => each.endsWith('.ldb')) as string;
  const table = await readFile(join(directory, name));
  await writeFile(join(directory, name), table.fill((table[9] as number) ^ 1, 9, 10));
  const threads = new ImageThreads(() => 1);
  expect(await read(directory, threads)).toContain(`${name}: the checksum`);
  expect(threads.helped).toBe(0);
});

test.each([
  [
    'is wrong',
    (value: Uint8Array) => Buffer.from(value).fill((value[9] as number) ^ 1, 9, 10),
    'checksum does not fit',
  ],
  ['is missing', () => undefined, 'digest of the records'],
])('a record that %s in a good table is damage, in the first part and in a later one', async (_, bent, damage) => {
  for (const index of [10, 5_000]) {
    let count = 0;
    const { directory } = await written((op) =>
      op.key[0] === 2 && ++count === index ? { key: op.key, value: bent(op.value as Uint8Array) } : op,
    );
    expect(await read(directory, new ImageThreads(() => 1))).toContain(damage);
  }
});
