/** A disk that fails under the image is an error with a name, not a signal: tables are read before LevelDB maps them. */
import { readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { DiskImage } from '../../src/disk/disk-image.ts';
import { tablesInUse } from '../../src/disk/level-files/manifest.ts';
import { openSnapshotFile } from '../../src/disk/snapshot-file.ts';
import { ImageUnreadable, openSnapshot } from '../../src/disk/snapshot-read.ts';
import type { ImageBatch } from '../../src/store/image.ts';
import { scratchDirectory } from './scratch.ts';
import { machineAt } from './small-member.ts';

let image: DiskImage;
/** A table that LevelDB reads from. */
let table: string;

function write(batch: ImageBatch): Promise<void> {
  return new Promise((resolve, reject) =>
    image.write(batch, (error) => (error === undefined ? resolve() : reject(error))),
  );
}

beforeEach(async () => {
  image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  const batch = machineAt(600).takeImageBatch();
  if (batch === undefined) throw new Error('the machine holds nothing');
  await write(batch);
  // What was written is in LevelDB's log; merged, it is in tables.
  await image.compact();
  const [name] = (await tablesInUse(image.directory)).keys();
  if (name === undefined) throw new Error('the image has no table');
  table = join(image.directory, name);
});
afterEach(() => image.close());

async function expectRefused(what: RegExp): Promise<void> {
  for (const open of [openSnapshot, (of: DiskImage) => openSnapshotFile(of)]) {
    const error = await open(image).then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    expect(error).toBeInstanceOf(ImageUnreadable);
    expect((error as Error).message).toMatch(what);
    expect((error as Error).message).toContain(image.directory);
  }
}

test('the list of tables is that of the files, through many merges', { tags: ['slow'] }, async () => {
  for (let round = 0; round < 60; round++) {
    const ops = Array.from({ length: 200 }, (_, i) => ({
      key: Uint8Array.of(9, i, round % 3),
      value: new Uint8Array(500).fill(round),
    }));
    await write({ ops, appliedIndex: 600 });
    if (round % 4 === 0) await image.compact();
  }
  await image.compact();
  const sizes = new Map<string, number>();
  for (const name of await readdir(image.directory)) {
    if (name.endsWith('.ldb')) sizes.set(name, (await readFile(join(image.directory, name))).length);
  }
  const listed = new Map([...(await tablesInUse(image.directory))].map(([name, table]) => [name, table.sizeBytes]));
  expect(listed.size).toBeGreaterThan(0);
  for (const [name, bytes] of listed) expect(sizes.get(name), name).toBe(bytes);
});

test('a table cut short: refused by name, and the process lives', async () => {
  await truncate(table, 5_000);
  await expectRefused(/it has 5000 bytes instead of \d+/);
});

test('a table cut to nothing, or gone: refused by name', { tags: ['posix'] }, async () => {
  await truncate(table, 0);
  await expectRefused(/it has 0 bytes/);
  await rm(table);
  await expectRefused(/cannot be read \(ENOENT/);
});

test('a list of tables that is gone: refused', async () => {
  await rm(join(image.directory, 'CURRENT'));
  await expectRefused(/its list of tables: it cannot be read \(ENOENT/);
});

test('a flipped bit: refused by name', async () => {
  const bytes = await readFile(table);
  bytes[2_000] = (bytes[2_000] ?? 0) ^ 4;
  await writeFile(table, bytes);
  await expectRefused(/checksum of the block/);
});

test('a table that was merged away meanwhile is no damage', async () => {
  const opening = openSnapshot(image);
  await write({ ops: [{ key: Uint8Array.of(200, 1), value: Uint8Array.of(1) }], appliedIndex: 600 });
  await image.compact();
  await (await opening).close();
});
