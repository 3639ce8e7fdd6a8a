/**
 * The sum of what an image will take of the memory, and the refusal to load more than there is.
 * @module-tag slow
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { DiskImage } from '../../src/disk/disk-image.ts';
import { memoryReserve } from '../../src/ops/memory.ts';
import { refuseTooLarge, threadsFor, weighImage } from '../../src/server/image-weight.ts';
import { Machine } from '../../src/state/machine.ts';
import type { ImageRecord } from '../../src/store/image.ts';
import { scratchDirectory } from '../disk/scratch.ts';
import { commandEntry } from '../node/lone-node.ts';
import { put } from '../state/commands.ts';

const mebibyte = 2 ** 20;

/** The image of a state with `count` versions of `size` bytes, on as many keys as `keyOf` names. */
function imageOf(count: number, size: number, keyOf: (i: number) => string) {
  const machine = new Machine();
  for (let i = 0; i < count; i++) machine.apply(commandEntry(i + 1, 1, put(keyOf(i), 'v'.repeat(size)), 1n, i + 1));
  const records: ImageRecord[] = [];
  for (const { key, value } of machine.takeImageBatch()?.ops ?? [])
    if (value !== undefined) records.push({ key, value });
  let scans = 0;
  const scan = async function* (): AsyncIterable<ImageRecord[]> {
    scans += 1;
    yield records;
  };
  return {
    records,
    scan,
    level: { readTables: async () => undefined },
    scans: () => scans,
    quotaBytes: machine.sizeBytes,
  };
}

test('what is weighed is what the quota counts of such a state', async () => {
  for (const image of [
    imageOf(1_000, 1, (i) => `k/${i}`),
    imageOf(1_000, 1, () => 'k'),
    imageOf(3, 1_100_000, () => 'k'),
  ])
    expect(await weighImage(image)).toBe(image.quotaBytes);
});

test('an image that was just opened is weighed from its tables', async () => {
  const { records, quotaBytes } = imageOf(300, 1_000, (i) => `k${i % 7}`);
  const written = await DiskImage.create(join(await scratchDirectory(), 'image'));
  await new Promise((done) => written.write({ ops: records, appliedIndex: 300 }, done));
  await written.close();
  const image = await DiskImage.open(written.directory);
  const scan = vi.spyOn(image, 'scan');
  expect([await weighImage(image), scan.mock.calls.length]).toEqual([quotaBytes, 0]);
  await image.close();
});

test('an image that is too large is refused with what it needs; a small one is not even read', async () => {
  const directory = await scratchDirectory();
  const image = { directory, ...imageOf(60, 1_000_000, (i) => `k${i % 10}`) };
  const reserve = memoryReserve();
  await refuseTooLarge(image, reserve + mebibyte);
  expect(image.scans()).toBe(0);
  await writeFile(join(directory, '000005.ldb'), Buffer.alloc(60_000_000));
  await refuseTooLarge(image, reserve + 60 * mebibyte);
  expect(image.scans()).toBe(1);
  // Growth is refused long before, and the member must start again.
  await refuseTooLarge(image, 60 * mebibyte);
  const refusal = await refuseTooLarge(image, 50 * mebibyte).catch((error: unknown) => error);
  expect(refusal).toMatchObject({ name: 'StartFailure', message: expect.stringContaining(directory) });
  expect((refusal as Error).message).toContain('takes 58 MB of memory');
});

test('threads help with a large image, if there are cores and memory for them', () => {
  const [large, plenty] = [1_000 * mebibyte, 2 ** 40];
  expect([1, 2, 4, 64].map((cores) => threadsFor(large, cores, plenty))).toEqual([0, 1, 3, 3]);
  expect([1, 2, 4, 64].map((cores) => threadsFor(2_048 * mebibyte, cores, plenty))).toEqual([0, 2, 4, 4]);
  expect([0, 63, 64, 128].map((size) => threadsFor(size * mebibyte, 4, plenty))).toEqual([0, 0, 1, 2]);
  expect([-1, 63, 64, 128].map((left) => threadsFor(large, 4, large + memoryReserve() + left * mebibyte))).toEqual([
    0, 0, 1, 2,
  ]);
});
