/**
 * A start reads an image's tables without LevelDB, and must find what LevelDB finds.
 * @module-tag slow
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { DiskImage } from '../../src/disk/disk-image.ts';
import * as manifest from '../../src/disk/level-files/manifest.ts';
import { MalformedTable, TableCursor } from '../../src/disk/level-files/table.ts';
import { mergeTables, type TableRange } from '../../src/disk/level-files/table-merge.ts';
import { TimeSlice } from '../../src/disk/time-slice.ts';
import type { ImageOp, ImageRecord } from '../../src/store/image.ts';
import { scratchDirectory } from './scratch.ts';

const textOf = ({ key, value }: ImageRecord): string =>
  [key, value].map((bytes) => Buffer.from(bytes).toString('base64')).join(' ');

function write(image: DiskImage, ops: readonly ImageOp[]): Promise<unknown> {
  return new Promise((done) => image.write({ ops, appliedIndex: 1 }, done));
}

async function textsOf(range: TableRange): Promise<string[]> {
  const texts: string[] = [];
  expect(await mergeTables(range, (record) => texts.push(textOf(record)) > 0)).toBe(true);
  return texts;
}

/** Each opening makes a table. */
async function reopened(image: DiskImage): Promise<DiskImage> {
  await image.close();
  return DiskImage.open(image.directory);
}

/** Puts and deletions of few keys, some of which begin with others. */
function drawOps(prng: Prng, count: number): ImageOp[] {
  const lowest = prng.below(30);
  return Array.from({ length: count }, () => ({
    key: Buffer.alloc(prng.pick([1, 2, 13, 200]), 10 + lowest + prng.below(30)),
    value: prng.chance(0.3) ? undefined : Buffer.alloc(prng.pick([0, 5, 300, 20_000]), prng.below(256)),
  }));
}

test('tables that overlap, with replaced and deleted records, give what LevelDB gives, whole and in parts', async () => {
  const prng = new Prng(1n, 'tables');
  let image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  for (let round = 1; round <= 12; round++) {
    await write(image, drawOps(prng, 150));
    // Before LevelDB merges by itself, at a moment of its own.
    if (round % 4 === 0) await image.compact();
    image = await reopened(image);
    const its: string[] = [];
    for await (const chunk of image.scan()) its.push(...chunk.map(textOf));
    expect(await image.level.readTables(textsOf)).toEqual(its);
    const [a, b] = drawOps(prng, 2)
      .map(({ key }) => key)
      .sort(Buffer.compare);
    const inParts = async (all: TableRange): Promise<string[][]> => [
      await textsOf({ ...all, to: a }),
      await textsOf({ ...all, from: a, to: b }),
      await textsOf({ ...all, from: b }),
    ];
    expect((await image.level.readTables(inParts))?.flat()).toEqual(its);
  }
  await image.close();
});

test('a merge pauses among entries that are deleted, replaced or before its range', async () => {
  let image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  const records = Array.from({ length: 200 }, (_, n) => ({ key: Uint8Array.of(9, n), value: Uint8Array.of(n) }));
  await write(image, records);
  await write(
    image,
    records.slice(100, -1).map(({ key }) => ({ key, value: undefined })),
  );
  image = await reopened(image);
  const isOver = vi.spyOn(TimeSlice.prototype, 'isOver').mockReturnValue(true);
  const next = vi.spyOn(TimeSlice.prototype, 'next');
  onTestFinished(() => void [isOver, next].map((spy) => spy.mockRestore()));
  const texts = await image.level.readTables((all) => textsOf({ ...all, from: Uint8Array.of(9, 100) }));
  expect(texts).toEqual(records.slice(-1).map(textOf));
  expect(next.mock.calls.length).toBeGreaterThanOrEqual(100 + 2 * 99);
  await image.close();
});

test('the tables that are listed stay, however LevelDB merges before and after it lists them', async () => {
  const prng = new Prng(2n, 'tables');
  let image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  await write(image, drawOps(prng, 50));
  image = await reopened(image);
  const its = await image.level.readTables(textsOf);
  const listed = manifest.tablesInUse;
  const merge = async (): Promise<void> => {
    // The deletion of a key that is not there makes all tables overlap another one, and changes no record.
    await write(
      image,
      [1, 255].map((byte) => ({ key: Uint8Array.of(byte), value: undefined })),
    );
    await image.compact();
  };
  const late = vi.spyOn(manifest, 'tablesInUse').mockImplementationOnce(async (directory, named) => {
    await merge();
    const tables = await listed(directory, named);
    await merge();
    return tables;
  });
  expect(await image.level.readTables(textsOf)).toEqual(its);
  expect([late.mock.calls.length, its?.length]).not.toContain(0);
  late.mockRestore();
  await image.close();
});

test('tables do not count once the image is written to, or if a record is not taken', async () => {
  let image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  await write(image, [{ key: Uint8Array.of(0), value: Uint8Array.of(1) }]);
  image = await reopened(image);
  const takes = (answer: boolean) => image.level.readTables((all) => mergeTables(all, () => answer));
  expect([await takes(true), await takes(false)]).toEqual([true, false]);
  await write(image, [{ key: Uint8Array.of(9), value: Uint8Array.of(2) }]);
  expect(await takes(true)).toBeUndefined();
  await image.close();
});

test('a table with any byte changed, or cut off anywhere, is read to an end or called malformed', async () => {
  const image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  await write(
    image,
    Array.from({ length: 20 }, (_, n) => ({ key: Uint8Array.of(9, n), value: Buffer.alloc(n) })),
  );
  await (await reopened(image)).close();
  const [name = ''] = (await manifest.tablesInUse(image.directory)).keys();
  const table = await readFile(join(image.directory, name));
  const endOf = (file: Buffer): unknown => {
    try {
      const cursor = new TableCursor(file);
      for (let left = file.length; left > 0; left--, cursor.record()) if (!cursor.next()) return 'read';
      return 'endless';
    } catch (error) {
      return error instanceof MalformedTable ? 'malformed' : error;
    }
  };
  const bent = [...table.keys()].flatMap((at) => [
    Buffer.from(table.subarray(0, at)),
    Buffer.from(table).fill(0xff, at, at + 1),
  ]);
  expect(new Set(bent.map(endOf))).toEqual(new Set(['read', 'malformed']));
});
