/** The test suite of the `Backend` interface, shared by the on-disk and in-memory implementations. */
import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.ts';
import type { BackendBatch, BackendOp, BackendRecord } from '../../../src/core/store/backend.ts';

/** Drives one backend across restarts. */
export interface BackendHarness {
  /** Writes the batch, and resolves when `done` is called. */
  write(batch: BackendBatch): Promise<void>;
  /** Starts two writes without waiting. */
  writeTwiceAtOnce(batch: BackendBatch): void;
  scan(): Promise<BackendRecord[]>;
  /** Takes a snapshot, and returns a function that reads it. */
  snapshot(): Promise<() => Promise<BackendRecord[]>>;
  /** Closes and opens again. */
  reopen(): Promise<void>;
  /** Makes the next write fail with `error`. */
  failNextWrite(error: Error): void;
  close(): Promise<void>;
}

const text = (value: string): Uint8Array => Buffer.from(value, 'latin1');
const put = (key: string, value: string): BackendOp => ({ key: text(key), value: text(value) });
const remove = (key: string): BackendOp => ({ key: text(key), value: undefined });
const batch = (appliedIndex: number, ...ops: BackendOp[]): BackendBatch => ({ ops, appliedIndex });
const readable = (records: readonly BackendRecord[]): [string, string][] =>
  records.map(({ key, value }) => [Buffer.from(key).toString('latin1'), Buffer.from(value).toString('latin1')]);

export function backendContract(name: string, make: () => Promise<BackendHarness>): void {
  const withHarness = async (work: (harness: BackendHarness) => Promise<void>): Promise<void> => {
    const harness = await make();
    try {
      await work(harness);
    } finally {
      await harness.close();
    }
  };

  describe(`${name}: backend contract`, () => {
    test('a new backend is empty, also after reopening', () =>
      withHarness(async (harness) => {
        expect(await harness.scan()).toEqual([]);
        await harness.reopen();
        expect(await harness.scan()).toEqual([]);
      }));

    test('records survive reopening, in byte order', () =>
      withHarness(async (harness) => {
        await harness.write(batch(1, put('b', '2'), put('\xff\x00', 'last'), put('a', '1'), put('\x00', 'first')));
        const all = [
          ['\x00', 'first'],
          ['a', '1'],
          ['b', '2'],
          ['\xff\x00', 'last'],
        ];
        expect(readable(await harness.scan())).toEqual(all);
        await harness.reopen();
        expect(readable(await harness.scan())).toEqual(all);
      }));

    test('later operations in a batch win, and deleting a missing key is allowed', () =>
      withHarness(async (harness) => {
        await harness.write(batch(1, put('a', '1'), put('a', '2'), put('b', '1'), remove('b'), remove('never there')));
        await harness.write(batch(2, remove('c'), put('c', '3'), put('d', '')));
        expect(readable(await harness.scan())).toEqual([
          ['a', '2'],
          ['c', '3'],
          ['d', ''],
        ]);
      }));

    test('the caller may reuse its arrays after the write completes', () =>
      withHarness(async (harness) => {
        const value = Buffer.from('before');
        await harness.write(batch(1, { key: text('a'), value }));
        value.fill('x');
        expect(readable(await harness.scan())).toEqual([['a', 'before']]);
      }));

    test('a snapshot is not affected by later writes', () =>
      withHarness(async (harness) => {
        await harness.write(batch(1, put('a', '1'), put('b', '1')));
        const read = await harness.snapshot();
        await harness.write(batch(2, put('a', '2'), remove('b'), put('c', '2')));
        expect(readable(await read())).toEqual([
          ['a', '1'],
          ['b', '1'],
        ]);
        expect(readable(await harness.scan())).toEqual([
          ['a', '2'],
          ['c', '2'],
        ]);
      }));

    test('a second concurrent write fails an assertion', () =>
      withHarness(async (harness) => {
        expect(() => harness.writeTwiceAtOnce(batch(1, put('a', '1')))).toThrow('writes must not overlap');
      }));

    test('after an error, every later write fails with it (S4)', () =>
      withHarness(async (harness) => {
        await harness.write(batch(1, put('a', '1')));
        harness.failNextWrite(new Error('EIO: the disk is gone'));
        await expect(harness.write(batch(2, put('a', '2')))).rejects.toThrow('the disk is gone');
        await expect(harness.write(batch(3, put('a', '3')))).rejects.toThrow('the disk is gone');
        expect(readable(await harness.scan())).toEqual([['a', '1']]);
        await harness.reopen();
        await harness.write(batch(4, put('a', '4')));
        expect(readable(await harness.scan())).toEqual([['a', '4']]);
      }));

    test('agrees with a plain map over random batches and restarts', () =>
      withHarness(async (harness) => {
        const seed = Math.floor(Math.random() * 2 ** 32);
        const prng = new Prng(seed, 'image-contract');
        const model = new Map<string, string>();
        for (let index = 1; index <= 40; index++) {
          const ops = Array.from({ length: prng.between(0, 30) }, () => {
            const key = `key ${prng.below(60)}`;
            if (prng.chance(0.3)) {
              model.delete(key);
              return remove(key);
            }
            const value = 'v'.repeat(prng.below(2000)) + prng.uint32();
            model.set(key, value);
            return put(key, value);
          });
          await harness.write(batch(index, ...ops));
          if (prng.chance(0.2)) await harness.reopen();
        }
        const expected = [...model].sort(([a], [b]) => (a < b ? -1 : 1));
        expect(readable(await harness.scan()), `seed ${seed}`).toEqual(expected);
      }));
  });
}
