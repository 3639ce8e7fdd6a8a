/** @module-tag slow */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { imageOpsPerStepMax } from '../../src/base/limits.ts';
import { DiskImage } from '../../src/disk/disk-image.ts';
import { mergeTables } from '../../src/disk/level-files/table-merge.ts';
import { LevelImage } from '../../src/disk/level-image.ts';
import type { ImageOp, ImageOps, ImageRecord } from '../../src/store/image.ts';
import { type ImageSubject, imageContract } from '../store/image-contract.ts';
import { scratchDirectory } from './scratch.ts';

async function all(chunks: AsyncIterable<ImageRecord[]>): Promise<ImageRecord[]> {
  const records: ImageRecord[] = [];
  for await (const chunk of chunks) records.push(...chunk);
  return records;
}

imageContract('level', async (): Promise<ImageSubject> => {
  const directory = join(await scratchDirectory(), 'image');
  let failure: Error | undefined;
  const seam = {
    beforeWrite: () => {
      const error = failure;
      failure = undefined;
      if (error !== undefined) throw error;
    },
  };
  let image = new DiskImage(await LevelImage.create(directory, seam));
  return {
    write: (batch) =>
      new Promise((resolve, reject) => {
        let inTheSameStep = true;
        image.write(batch, (error) => {
          if (inTheSameStep) reject(new Error('done was called in the same step'));
          else if (error === undefined) resolve();
          else reject(error);
        });
        inTheSameStep = false;
      }),
    writeTwiceAtOnce: (batch) => {
      image.write(batch, () => undefined);
      image.write(batch, () => undefined);
    },
    scan: () => all(image.scan()),
    snapshot: async () => {
      const snapshot = image.level.snapshot();
      return async () => {
        const records = await all(snapshot.chunks());
        await snapshot.close();
        return records;
      };
    },
    reopen: async () => {
      await image.close();
      image = new DiskImage(await LevelImage.open(directory, seam));
    },
    failNextWrite: (error) => {
      failure = error;
    },
    close: () => image.close(),
  };
});

describe('the image on LevelDB', () => {
  test('a process that can open no file for a while writes its image a moment later', async () => {
    const directory = join(await scratchDirectory(), 'image');
    let refusals = 3;
    const text = 'IO error: 000004.log: Too many open files';
    const beforeWrite = (): void => {
      if (refusals-- > 0) throw Object.assign(new Error(text), { code: 'LEVEL_IO_ERROR' });
    };
    const image = new DiskImage(await LevelImage.create(directory, { beforeWrite }));
    const batch = { ops: [{ key: Buffer.from('a'), value: Buffer.from('1') }], appliedIndex: 1 };
    expect(await new Promise((resolve) => image.write(batch, resolve))).toBeUndefined();
    expect(refusals).toBe(-1);
    expect(await all(image.scan())).toHaveLength(1);
    await image.close();
  });

  test('opening what is not there fails and makes no store', async () => {
    const directory = join(await scratchDirectory(), 'image');
    await expect(DiskImage.open(directory)).rejects.toThrow();
    const names = await readdir(directory).catch(() => []);
    expect(names.filter((name) => name === 'CURRENT' || name.startsWith('MANIFEST'))).toEqual([]);
  });

  test('making one where one is fails and leaves it whole', async () => {
    const directory = join(await scratchDirectory(), 'image');
    const image = await DiskImage.create(directory);
    await new Promise<void>((resolve) =>
      image.write({ ops: [{ key: Buffer.from('a'), value: Buffer.from('1') }], appliedIndex: 1 }, () => resolve()),
    );
    await image.close();
    await expect(DiskImage.create(directory)).rejects.toThrow();
    const again = await DiskImage.open(directory);
    expect(await all(again.scan())).toHaveLength(1);
    await again.close();
  });

  test('a large image is read in bounded chunks that together are everything, in order', async () => {
    const image = await DiskImage.create(join(await scratchDirectory(), 'image'));
    const ops = Array.from({ length: 5000 }, (_, at) => {
      const key = Buffer.alloc(8);
      key.writeBigUInt64BE(BigInt(at * 7919));
      return { key, value: Buffer.alloc(40, at) };
    });
    await new Promise<void>((resolve) => image.write({ ops, appliedIndex: 1 }, () => resolve()));
    let count = 0;
    let last = -1n;
    for await (const chunk of image.scan()) {
      expect(chunk.length).toBeLessThanOrEqual(1000);
      for (const { key } of chunk) {
        const at = Buffer.from(key).readBigUInt64BE();
        expect(at > last).toBe(true);
        last = at;
        count++;
      }
    }
    expect(count).toBe(5000);
    await image.close();
  });
});

test('the operations of a large batch are made a bounded number in a step, and others get the event loop in between', async () => {
  const image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  const length = 3 * imageOpsPerStepMax + 1;
  let step = 0;
  let counting = true;
  const count = (): void => {
    step++;
    if (counting) setImmediate(count);
  };
  const madeIn = new Map<number, number>();
  function* made(): Generator<ImageOp> {
    for (let n = 0; n < length; n++) {
      madeIn.set(step, (madeIn.get(step) ?? 0) + 1);
      yield { key: Buffer.from(String(n)), value: Buffer.from('x') };
    }
  }
  const ops: ImageOps = { length, [Symbol.iterator]: made };
  setImmediate(count);
  await new Promise<void>((resolve) => image.write({ ops, appliedIndex: 1 }, () => resolve()));
  counting = false;
  expect(await all(image.scan())).toHaveLength(length);
  expect([...madeIn.values()].reduce((sum, each) => sum + each, 0)).toBe(length);
  expect(Math.max(...madeIn.values())).toBe(imageOpsPerStepMax);
  await image.close();
});

describe('a batch whose new records are written ahead', () => {
  const newFrom = Buffer.from('n5');
  const old: ImageOp[] = ['a', 'n1', 'z'].map((key) => ({ key: Buffer.from(key), value: Buffer.from('old') }));
  const value = Buffer.alloc(64 * 1024, 7);
  const news = Array.from({ length: 40 }, (_, at) => ({
    key: Buffer.from(`n5${String.fromCharCode(65 + at)}`),
    value,
  }));
  const keysOf = (records: readonly ImageRecord[]): string[] => records.map(({ key }) => Buffer.from(key).toString());
  const write = (image: DiskImage, ops: ImageOps, from?: Uint8Array): Promise<Error | undefined> =>
    new Promise((resolve) => image.write({ ops, appliedIndex: 1, newFrom: from }, resolve));
  const oldKeys = ['a', 'n1', 'z'];

  test('readers see the image before it until all is there, and then all', async () => {
    const directory = join(await scratchDirectory(), 'image');
    const image = await DiskImage.create(directory);
    await write(image, old);
    const seen: Promise<ImageRecord[]>[] = [];
    function* made(): Generator<ImageOp> {
      yield { key: Buffer.from('a'), value: undefined };
      for (const op of news) {
        seen.push(all(image.scan()));
        yield op;
      }
      yield { key: Buffer.from('n1'), value: Buffer.from('new') };
    }
    expect(await write(image, { length: news.length + 2, [Symbol.iterator]: made }, newFrom)).toBeUndefined();
    expect(seen).toHaveLength(news.length);
    for (const records of await Promise.all(seen)) expect(keysOf(records)).toEqual(oldKeys);
    const whole = ['n1', ...keysOf(news), 'z'];
    expect(keysOf(await all(image.scan()))).toEqual(whole);
    await image.close();
    const again = await DiskImage.open(directory);
    expect(keysOf(await all(again.scan()))).toEqual(whole);
    await again.close();
  });

  test('readers see the image before it between two tries too', async () => {
    const image = await DiskImage.create(join(await scratchDirectory(), 'image'));
    await write(image, old);
    let tries = 0;
    let seen: Promise<ImageRecord[]> | undefined;
    function* made(): Generator<ImageOp> {
      yield* news;
      if (tries++ > 0) return;
      setImmediate(() => setImmediate(() => (seen = all(image.scan()))));
      throw Object.assign(new Error('IO error: 000009.log: Too many open files'), { code: 'LEVEL_IO_ERROR' });
    }
    expect(await write(image, { length: news.length, [Symbol.iterator]: made }, newFrom)).toBeUndefined();
    expect([tries, keysOf((await seen) ?? [])]).toEqual([2, oldKeys]);
    expect(await all(image.scan())).toHaveLength(old.length + news.length);
    await image.close();
  });

  test('one that does not end leaves nothing behind at the next start', async () => {
    const directory = join(await scratchDirectory(), 'image');
    const image = await DiskImage.create(directory);
    await write(image, old);
    function* broken(): Generator<ImageOp> {
      yield { key: Buffer.from('a'), value: undefined };
      yield* news;
      throw new Error('the end of the process');
    }
    expect(await write(image, { length: 100, [Symbol.iterator]: broken }, newFrom)).toBeInstanceOf(Error);
    expect((await all(image.scan())).length).toBeGreaterThan(oldKeys.length);
    await image.close();
    const again = await DiskImage.open(directory);
    expect(keysOf(await all(again.scan()))).toEqual(oldKeys);
    // The quick way of a start sees the same.
    const inTables: string[] = [];
    await again.level.readTables((tables) => mergeTables(tables, ({ key }) => inTables.push(key.toString()) > 0));
    expect(inTables).toEqual(oldKeys);
    await again.close();
  });
});

test('whoever stops reading early leaves no memory behind', async () => {
  const image = await DiskImage.create(join(await scratchDirectory(), 'image'));
  const value = Buffer.alloc(4 * 1024, 7);
  const ops = Array.from({ length: 250 }, (_, n) => ({ key: Buffer.from(String(n)), value }));
  await new Promise<void>((resolve) => image.write({ ops, appliedIndex: 1 }, () => resolve()));
  const beginning = async (): Promise<void> => {
    const snapshot = image.level.snapshot();
    for await (const chunk of snapshot.chunks()) {
      expect(chunk.length * value.length).toBeGreaterThan(500 * 1024);
      break;
    }
    await snapshot.close();
  };
  for (let i = 0; i < 50; i++) await beginning();
  const before = process.memoryUsage();
  for (let i = 0; i < 250; i++) await beginning();
  const now = process.memoryUsage();
  // Each read a mebibyte: native memory, which shows in no other figure.
  const grown = now.rss - before.rss - (now.heapTotal - before.heapTotal) - (now.external - before.external);
  expect(grown).toBeLessThan(120 * 1024 * 1024);
  await image.close();
});

test('a reader who takes his time hears of damage when he comes to it, and nobody before', async () => {
  const directory = join(await scratchDirectory(), 'image');
  const filled = await DiskImage.create(directory);
  const ops = Array.from({ length: 4_000 }, (_, at) => ({
    key: Buffer.from(`k${10_000 + at}`),
    value: Buffer.alloc(500),
  }));
  await new Promise<void>((resolve) => filled.write({ ops, appliedIndex: 1, newFrom: undefined }, () => resolve()));
  await filled.compact();
  await filled.close();
  const [table = ''] = (await readdir(directory)).filter((name) => name.endsWith('.ldb'));
  const file = await open(join(directory, table), 'r+');
  await file.write(Buffer.alloc(65_536, 0xff), 0, 65_536, 1_000_000);
  await file.close();

  const early: unknown[] = [];
  const hear = (reason: unknown): void => void early.push(reason);
  process.on('unhandledRejection', hear);
  const image = await DiskImage.open(directory);
  let records = 0;
  const reading = async (): Promise<void> => {
    for await (const chunk of image.scan()) {
      records += chunk.length;
      // Longer than the next read takes.
      await pause(50);
    }
  };
  await expect(reading()).rejects.toThrow();
  process.off('unhandledRejection', hear);
  await image.close();
  expect(records).toBeGreaterThan(500);
  expect(early).toEqual([]);
});
