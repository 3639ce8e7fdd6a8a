import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { DiskBackend } from '../../../../src/storage/backend/backend.ts';
import { crc32c } from '../../../../src/storage/backend/leveldb/crc32c.ts';
import { checkTableInSteps } from '../../../../src/storage/backend/leveldb/table-check.ts';
import { checkTables } from '../../../../src/storage/backend/load.ts';
import { scratchDirectory } from '../../scratch.ts';

const checkTable = (file: Buffer): string | undefined => runToCompletion(checkTableInSteps(file));

test('CRC-32C gives the published values (RFC 3720 B.4)', () => {
  const checksum = (bytes: Buffer): number => crc32c(bytes, 0, bytes.length);
  expect(checksum(Buffer.from('123456789'))).toBe(0xe3069283);
  expect(checksum(Buffer.alloc(32))).toBe(0x8a9136aa);
  expect(checksum(Buffer.alloc(32, 0xff))).toBe(0x62a8ab43);
  expect(checksum(Buffer.from(Array.from({ length: 32 }, (_, i) => i)))).toBe(0x46dd794e);
  expect(crc32c(Buffer.from('xx123456789yyy'), 2, 11)).toBe(0xe3069283);
  expect(checksum(Buffer.alloc(0))).toBe(0);
});

/** A table as LevelDB writes it. */
async function createTable(valueBytes = 40): Promise<Buffer> {
  const directory = join(await scratchDirectory(), 'backend');
  const prng = new Prng(1);
  const backend = await DiskBackend.create(directory, new Scheduler());
  const ops = Array.from({ length: 300 }, (_, i) => ({
    key: Buffer.from(`key ${String(i).padStart(5, '0')}`),
    value: Buffer.from(Array.from({ length: valueBytes }, () => prng.below(256))),
  }));
  await new Promise<void>((resolve) => backend.write({ ops, appliedIndex: 1 }, () => resolve()));
  await backend.close();
  // Opening flushes the log to a table.
  await (await DiskBackend.open(directory, new Scheduler())).close();
  const names = (await readdir(directory)).filter((name) => /\.(ldb|sst)$/.test(name));
  expect(names).toHaveLength(1);
  expect(await checkTables(directory, new Scheduler())).toBeUndefined();
  return readFile(join(directory, names[0] ?? ''));
}

test('detects every flipped bit of a table outside its magic number', { tags: ['slow'] }, async () => {
  const file = await createTable();
  expect(checkTable(file)).toBeUndefined();
  const magic = file.length - 8;
  for (let i = 0; i < file.length; i++) {
    // All bits of the footer, one of each byte before it.
    for (let bit = i < magic - 40 ? i % 8 : 0; bit < 8; bit += i < magic - 40 ? 8 : 1) {
      file[i] = (file[i] ?? 0) ^ (1 << bit);
      const found = checkTable(file);
      // LevelDB rejects a table without its magic number cleanly.
      expect(found !== undefined, `bit ${bit} of byte ${i} of ${file.length}`).toBe(i < magic);
      file[i] = (file[i] ?? 0) ^ (1 << bit);
    }
  }
  expect(checkTable(file)).toBeUndefined();
});

test('checks a large table block by block', async () => {
  const file = await createTable(8_000);
  const steps = checkTableInSteps(file);
  let count = 0;
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) count++;
  expect(step.value).toBeUndefined();
  // A block is 64 KiB, and the table also has an index and a filter.
  expect(count).toBeGreaterThan(file.length / (2 * 64 * 1024));
  file[file.length >> 1] = (file[file.length >> 1] ?? 0) ^ 1;
  expect(checkTable(file)).toMatch(/checksum of the block/);
});

test('leaves a truncated table to LevelDB, and reports random bytes as damage', async () => {
  const file = await createTable();
  for (let length = 0; length < file.length; length += 101) {
    expect(checkTable(file.subarray(0, length))).toBeUndefined();
  }
  const magic = file.subarray(file.length - 8);
  for (let seed = 0; seed < 300; seed++) {
    const prng = new Prng(seed);
    const noise = Buffer.from(Array.from({ length: prng.between(48, 400) }, () => prng.below(256)));
    magic.copy(noise, noise.length - 8);
    expect(checkTable(noise), `seed ${seed}`).toBeDefined();
  }
});
