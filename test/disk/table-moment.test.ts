/**
 * Backups and snapshots read a large image from its tables, while it is written, and must find what LevelDB finds.
 * @module-tag slow
 */

import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.ts';
import { DiskImage } from '../../src/disk/disk-image.ts';
import * as levelBatch from '../../src/disk/level-batch.ts';
import * as levelChunks from '../../src/disk/level-chunks.ts';
import * as manifest from '../../src/disk/level-files/manifest.ts';
import * as tableMerge from '../../src/disk/level-files/table-merge.ts';
import type { ImageSnapshot } from '../../src/disk/level-image.ts';
import { openSnapshotFile } from '../../src/disk/snapshot-file.ts';
import { ImageUnreadable, openSnapshot } from '../../src/disk/snapshot-read.ts';
import * as space from '../../src/disk/space.ts';
import { unpacked } from '../../src/state/version-pack.ts';
import type { ImageOp, ImagePiece, ImageRecord } from '../../src/store/image.ts';
import { scratchDirectory } from './scratch.ts';
import { machineAt } from './small-member.ts';

const open: DiskImage[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  for (const image of open.splice(0)) await image.close();
});

async function create(): Promise<DiskImage> {
  open.push(await DiskImage.create(join(await scratchDirectory(), 'image')));
  return open.at(-1) as DiskImage;
}

function write(image: DiskImage, ops: Iterable<ImageOp>): Promise<unknown> {
  return image.level.commit({ ops: [...ops] });
}

/** Looks at the records only when all are read, as readers may keep them. */
async function textsOf(chunks: AsyncIterable<ImagePiece[]>): Promise<string[]> {
  const records: ImageRecord[] = [];
  for await (const chunk of chunks) records.push(...unpacked(chunk));
  return records.map(({ key, value }) => [key, value].map((bytes) => Buffer.from(bytes).toString('base64')).join(' '));
}

async function closed(snapshot: ImageSnapshot<ImagePiece>): Promise<string[]> {
  const texts = await textsOf(snapshot.chunks());
  await snapshot.close();
  return texts;
}

/** Puts and deletions, and a first record that tells the batch. */
function drawOps(prng: Prng, round: number): ImageOp[] {
  const ops = Array.from({ length: 600 }, () => ({
    key: Uint8Array.of(2, prng.below(8), prng.below(256)),
    value: prng.chance(0.3) ? undefined : Buffer.alloc(prng.chance(0.01) ? 100_000 : prng.pick([0, 5, 3_000]), round),
  }));
  return [...ops, { key: Uint8Array.of(0), value: Uint8Array.of(round) }];
}

test('moments between writes that never pause stay as they were, through merges, without the iterator', async () => {
  const prng = new Prng(1n, 'moments');
  const image = await create();
  const taken: Promise<ImageSnapshot<ImagePiece>>[] = [];
  const states: string[][] = [];
  for (let round = 0; round < 12; round++) {
    const writing = write(image, drawOps(prng, round));
    // Two at once, while a write is under way; the next one may come before them or wait.
    if (round % 3 === 0) taken.push(image.wholeSnapshot(0), image.wholeSnapshot(0));
    await writing;
    states.push(await closed(image.level.snapshot()));
  }
  await image.compact();
  const iterating = vi.spyOn(levelChunks, 'readChunks');
  for (const [at, snapshot] of taken.entries()) {
    const texts = await closed(await snapshot);
    const round = states.findIndex(([first]) => first === texts[0]);
    expect(round).toBeGreaterThanOrEqual(3 * Math.floor(at / 2));
    expect(texts).toEqual(states[round]);
  }
  expect(iterating).not.toHaveBeenCalled();
});

test('a write waits while the tables are listed', async () => {
  const image = await create();
  await write(image, [{ key: Uint8Array.of(0), value: Uint8Array.of(1) }]);
  const { tablesInUse } = manifest;
  const order: string[] = [];
  let writing: Promise<unknown> | undefined;
  vi.spyOn(manifest, 'tablesInUse').mockImplementationOnce(async (directory) => {
    writing = write(image, [{ key: Uint8Array.of(0), value: Uint8Array.of(2) }]).then(() => order.push('written'));
    // A write that is not held ends the wait early. One that is held gives no sign, so only time can show it.
    await Promise.race([writing, new Promise((resolve) => setTimeout(resolve, 100))]);
    order.push('listed');
    return tablesInUse(directory);
  });
  expect(await closed(await image.wholeSnapshot(0))).toEqual(['AA== AQ==']);
  await writing;
  expect(order).toEqual(['listed', 'written']);
});

test('LevelDB reads on where a listed table is gone, and reads all if the list is of another moment', async () => {
  const image = await create();
  const lists = [];
  for (let round = 0; round < 2; round++) {
    const ops = Array.from({ length: 2_000 }, (_, n) => ({
      key: Uint8Array.of(2, round, n >> 8, n),
      value: Buffer.alloc(2_000, n),
    }));
    await write(image, [...ops, { key: Uint8Array.of(0), value: Uint8Array.of(round) }]);
    await image.compact();
    lists.push(await manifest.tablesInUse(image.directory));
  }
  const [older = new Map(), now = new Map()] = lists;
  const whole = await closed(image.level.snapshot());
  const gone = new Map([...now, ['999999.ldb', { sizeBytes: 1, lowest: Buffer.of(2, 1, 3), highest: Buffer.of(3) }]]);
  const iterating = vi.spyOn(levelChunks, 'readChunks');
  vi.spyOn(manifest, 'tablesInUse').mockResolvedValueOnce(gone).mockResolvedValueOnce(older);
  expect(await closed(await image.wholeSnapshot(0))).toEqual(whole);
  expect(iterating.mock.lastCall?.[2]?.gt?.[0]).toBe(2);
  expect(await closed(await image.wholeSnapshot(0))).toEqual(whole);
  expect(iterating.mock.lastCall?.[2]?.gt).toBeUndefined();
});

test('tables of an older moment are not believed', async () => {
  const image = await create();
  await write(image, [{ key: Uint8Array.of(0), value: Uint8Array.of(1) }]);
  const first = await image.wholeSnapshot(0);
  const older = await manifest.tablesInUse(image.directory);
  await write(image, [{ key: Uint8Array.of(0), value: Uint8Array.of(2) }]);
  vi.spyOn(manifest, 'tablesInUse').mockResolvedValueOnce(older);
  expect(await closed(await image.wholeSnapshot(0))).toEqual(['AA== Ag==']);
  await first.close();
});

test('no table is made of a small image, or on a disk that is low', async () => {
  const image = await create();
  await write(image, [{ key: Uint8Array.of(0), value: Uint8Array.of(1) }]);
  await closed(await image.wholeSnapshot());
  vi.spyOn(space, 'measureSpace').mockResolvedValue({ freeBytes: 1, reserveBytes: 2 });
  expect(await closed(await image.wholeSnapshot(0))).toEqual(['AA== AQ==']);
  expect((await manifest.tablesInUse(image.directory)).size).toBe(0);
});

test('during a defragmentation LevelDB reads, so that no write waits for the merge', async () => {
  const image = await create();
  await write(image, drawOps(new Prng(2n, 'moments'), 0));
  let goOn = (): void => {};
  const stalled = new Promise<void>((resolve) => (goOn = resolve));
  vi.spyOn(levelBatch, 'nativeOf').mockReturnValueOnce({
    getProperty: () => '',
    compactRange: () => stalled,
    approximateSize: async () => 0,
  });
  const compacting = image.level.compact();
  const listing = vi.spyOn(manifest, 'tablesInUse');
  await closed(await image.wholeSnapshot(0));
  expect(listing).not.toHaveBeenCalled();
  goOn();
  await compacting;
  await closed(await image.wholeSnapshot(0));
  expect(listing).toHaveBeenCalledOnce();
});

test('a read fails once the image is closed', async () => {
  const image = await create();
  await write(image, drawOps(new Prng(2n, 'moments'), 0));
  const chunks = (await image.wholeSnapshot(0)).chunks()[Symbol.asyncIterator]();
  await chunks.next();
  await open.pop()?.close();
  await expect(chunks.next()).rejects.toThrow(/closed/);
});

async function imageOfState(): Promise<DiskImage> {
  const image = await create();
  await write(image, machineAt(600).takeImageBatch()?.ops ?? []);
  return image;
}

async function fileOf(image: DiskImage, tableBytesMin?: number): Promise<Buffer> {
  const file = await openSnapshotFile(image, undefined, tableBytesMin);
  const pieces: Buffer[] = [];
  for await (const piece of file.pieces()) pieces.push(piece);
  await file.close();
  return Buffer.concat(pieces);
}

/** The merge leaves out a record. */
function loseRecord(): void {
  const { merging } = tableMerge;
  vi.spyOn(tableMerge, 'merging').mockImplementation((range, take) => {
    let count = 0;
    return merging(range, (record) => ++count === 20 || take(record));
  });
}

test('a backup has the same bytes either way, also if the tables do not verify', async () => {
  const image = await imageOfState();
  const plain = await fileOf(image);
  expect((await fileOf(image, 0)).equals(plain)).toBe(true);
  loseRecord();
  expect((await fileOf(image, 0)).equals(plain)).toBe(true);
});

test('a snapshot whose tables do not verify fails without a verdict, and the next one goes through LevelDB', async () => {
  const image = await imageOfState();
  loseRecord();
  const first = await openSnapshot(image, 0);
  await expect(textsOf(first.chunks)).rejects.toThrow(/next try/);
  expect(first.damage).toBeUndefined();
  await first.close();
  const second = await openSnapshot(image, 0);
  expect(await textsOf(second.chunks)).toEqual(await closed(image.level.snapshot()));
  await second.close();
});

test('an image that lacks a record is still called damaged', async () => {
  const image = await imageOfState();
  const { value } = await image.scan()[Symbol.asyncIterator]().next();
  await write(image, [{ key: (value as ImageRecord[])[20]?.key as Uint8Array, value: undefined }]);
  await expect(fileOf(image, 0)).rejects.toBeInstanceOf(ImageUnreadable);
});
