/** Tests the sorting of runs and their merge. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { runToCompletion } from '../../../src/base/steps.ts';
import { addressAt, KeyMerge, KeyRanks, rankedBytesMax } from '../../../src/store/load/key-merge.ts';
import { allocSortScratch } from '../../../src/store/load/key-sort.ts';
import { RunBuilder } from '../../../src/store/load/version-run.ts';
import type { KeyVersion } from '../../../src/store/mvcc/memory/key-version.ts';
import { expectedOrder, storeKeys } from './sort-fixture.ts';

const numbered = (numberAt: (i: number) => number): string[] =>
  Array.from({ length: 8_192 }, (_, i) => `/shared/${String(numberAt(i)).padStart(5, '0')}`);

test('the merge is stable and in byte order', { tags: ['slow'] }, () => {
  const unit = fc.constantFrom('\0', 'a', '\x80', '\xff', 'pppp', 'p'.repeat(rankedBytesMax - 2));
  const key = fc.string({ unit, maxLength: 4 });
  const list = fc.array(key, { minLength: 1, maxLength: 60, size: 'max' }).map((keys) => keys.sort());
  const trial = fc.property(fc.array(list, { maxLength: 12 }), fc.integer({ min: 1, max: 70 }), (lists, countMax) => {
    const { blocks, addresses } = storeKeys(lists.flat());
    const merge = new KeyMerge(blocks);
    let from = 0;
    for (const { length } of lists) {
      merge.add({ sorted: addresses.slice(from, from + length).map((address) => address - length), base: length });
      from += length;
    }
    const order: number[] = [];
    while (merge.next(countMax)) {
      expect(merge.to > merge.from && merge.to - merge.from <= countMax).toBe(true);
      for (let at = merge.from; at < merge.to; at++) order.push(blocks.at(addressAt(merge.list, at)).slot);
    }
    expect(order).toEqual(expectedOrder(lists.flat()));
  });
  fc.assert(trial, { numRuns: 300 });
});

test('merging many interleaved lists reads each key only a few times', () => {
  const keys = numbered((i) => (i * 7_919) % 100_000).map((key) => `/long/shared/beginning${key}`);
  const lists = Array.from({ length: 64 }, (_, n) => keys.slice(128 * n, 128 * (n + 1)).sort());
  const { blocks, addresses } = storeKeys(lists.flat());
  const merge = new KeyMerge(blocks);
  for (const n of lists.keys()) merge.add({ sorted: addresses.subarray(128 * n, 128 * (n + 1)), base: 0 });
  const blockAt = vi.spyOn(blocks, 'blockAt');
  let count = 0;
  while (merge.next(256)) count += merge.to - merge.from;
  expect(count).toBe(keys.length);
  // One read prefetches and one ranks. Full comparisons in a heap of 64 would need twenty.
  expect(blockAt.mock.calls.length).toBeLessThan(3 * keys.length);
});

test('a rank reads a bounded part of its key', () => {
  const long = storeKeys(['1', '2'].map((end) => 'p'.repeat(2 * rankedBytesMax) + end));
  const [one, two] = Array.from(long.addresses, (address) => long.blocks.at(address)) as [KeyVersion, KeyVersion];
  const ranks = new KeyRanks();
  ranks.setPivot(one.block, one.at);
  expect(ranks.rank(two.block, two.at)).toBe(ranks.rank(one.block, one.at));
});

test('a step ranks a bounded number of lists', () => {
  const { blocks, addresses } = storeKeys(numbered((i) => (i * 7_919) % 100_000).slice(0, 3_000));
  const merge = new KeyMerge(blocks);
  for (let at = 0; at < addresses.length; at++) merge.add({ sorted: addresses.subarray(at, at + 1), base: 0 });
  const blockAt = vi.spyOn(blocks, 'blockAt');
  for (; merge.next(256); blockAt.mockClear()) expect(blockAt.mock.calls.length).toBeLessThan(1_100);
});

test.each([
  [4_096, 3],
  [4_097, 1],
])('against a key of %i bytes, the merge takes %i versions at a time', (length, count) => {
  const { blocks, addresses } = storeKeys(['a', 'b', 'c', 'z'.repeat(length)]);
  const merge = new KeyMerge(blocks);
  for (const sorted of [addresses.subarray(0, 3), addresses.subarray(3)]) merge.add({ sorted, base: 0 });
  merge.next(256);
  expect(merge.to - merge.from).toBe(count);
});

test('the merge takes a range that precedes all other lists after one comparison', () => {
  const { blocks, addresses } = storeKeys(numbered((i) => i));
  const merge = new KeyMerge(blocks);
  for (const sorted of [addresses.subarray(0, 1_000), addresses.subarray(1_000)]) merge.add({ sorted, base: 0 });
  const blockAt = vi.spyOn(blocks, 'blockAt');
  merge.next(256);
  expect(merge.to - merge.from).toBe(256);
  expect(blockAt.mock.calls.length).toBeLessThan(12);
});

test.each([
  ['ascend', (i: number) => i],
  ['descend', (i: number) => 9_999 - i],
])('a run whose keys %s is sorted', (_, numberAt) => {
  const keys = numbered(numberAt);
  const { blocks, addresses } = storeKeys(keys);
  const [run, scratch] = [new RunBuilder(), allocSortScratch(keys.length)];
  for (const [at, address] of addresses.entries()) run.add(address, { modRevision: 2, sub: at });
  expect(Array.from(runToCompletion(run.build(blocks, scratch)).sorted, (address) => blocks.at(address).slot)).toEqual(
    expectedOrder(keys),
  );
});
