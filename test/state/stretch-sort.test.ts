/** Keys that mostly ascend are sorted by a merge of their stretches; any others are left to the radix sort. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { itemsPerStep } from '../../src/base/passes.ts';
import { finish } from '../../src/base/steps.ts';
import { KeyMerge, placeIn } from '../../src/state/key-merge.ts';
import { KeyRanks, rankedBytesMax } from '../../src/state/key-rank.ts';
import { sortRoom } from '../../src/state/key-sort.ts';
import type { KeyVersion } from '../../src/state/key-version.ts';
import { StretchSort } from '../../src/state/stretch-sort.ts';
import { RunBuilder } from '../../src/state/version-run.ts';
import { wanted, written } from './written-keys.ts';

/** Indexes of the keys in their order, unless the sort gives up; and how often it has looked at a version. */
function sorted(keys: readonly string[]): { order: number[] | undefined; looks: number } {
  const { blocks, places } = written(keys);
  const blockAt = vi.spyOn(blocks, 'blockAt');
  const into = new Uint32Array(keys.length);
  const steps = new StretchSort(blocks, places).sorting(into);
  let step = steps.next();
  let looks = 0;
  for (; ; step = steps.next()) {
    expect(blockAt.mock.calls.length - looks, 'looks of a step').toBeLessThan(2.1 * itemsPerStep);
    looks = blockAt.mock.calls.length;
    if (step.done === true) break;
  }
  return { order: step.value ? Array.from(into, (place) => blocks.at(place).slot) : undefined, looks };
}

const numbered = (numberAt: (i: number) => number): string[] =>
  Array.from({ length: 8_192 }, (_, i) => `/shared/${String(numberAt(i)).padStart(5, '0')}`);

test('a merge gives byte order, and equal keys in the order of their lists', { tags: ['slow'] }, () => {
  const unit = fc.constantFrom('\0', 'a', '\x80', '\xff', 'pppp', 'p'.repeat(rankedBytesMax - 2));
  const key = fc.string({ unit, maxLength: 4 });
  const list = fc.array(key, { minLength: 1, maxLength: 60, size: 'max' }).map((keys) => keys.sort());
  const trial = fc.property(fc.array(list, { maxLength: 12 }), fc.integer({ min: 1, max: 70 }), (lists, countMax) => {
    const { blocks, places } = written(lists.flat());
    const merge = new KeyMerge(blocks);
    let from = 0;
    for (const { length } of lists) {
      merge.add({ sorted: places.slice(from, from + length).map((place) => place - length), base: length });
      from += length;
    }
    const order: number[] = [];
    while (merge.next(countMax)) {
      expect(merge.to > merge.from && merge.to - merge.from <= countMax).toBe(true);
      for (let at = merge.from; at < merge.to; at++) order.push(blocks.at(placeIn(merge.list, at)).slot);
    }
    expect(order).toEqual(wanted(lists.flat()));
  });
  fc.assert(trial, { numRuns: 300 });
});

test('a merge of lists that take turns looks at each key a few times, however many lists there are', () => {
  const keys = numbered((i) => (i * 7_919) % 100_000).map((key) => `/long/shared/beginning${key}`);
  const lists = Array.from({ length: 64 }, (_, n) => keys.slice(128 * n, 128 * (n + 1)).sort());
  const { blocks, places } = written(lists.flat());
  const merge = new KeyMerge(blocks);
  for (const n of lists.keys()) merge.add({ sorted: places.subarray(128 * n, 128 * (n + 1)), base: 0 });
  const blockAt = vi.spyOn(blocks, 'blockAt');
  let count = 0;
  while (merge.next(256)) count += merge.to - merge.from;
  expect(count).toBe(keys.length);
  // One look reads ahead and one ranks. To compare in a heap of 64 would take twenty.
  expect(blockAt.mock.calls.length).toBeLessThan(3 * keys.length);
});

test('a rank reads a bounded part of its key', () => {
  const long = written(['1', '2'].map((end) => 'p'.repeat(2 * rankedBytesMax) + end));
  const [one, two] = Array.from(long.places, (place) => long.blocks.at(place)) as [KeyVersion, KeyVersion];
  const ranks = new KeyRanks();
  ranks.pivotOn(one.block, one.at);
  expect(ranks.of(two.block, two.at)).toBe(ranks.of(one.block, one.at));
});

test('a step ranks a bounded number of lists', () => {
  const { blocks, places } = written(numbered((i) => (i * 7_919) % 100_000).slice(0, 3_000));
  const merge = new KeyMerge(blocks);
  for (let at = 0; at < places.length; at++) merge.add({ sorted: places.subarray(at, at + 1), base: 0 });
  const blockAt = vi.spyOn(blocks, 'blockAt');
  for (; merge.next(256); blockAt.mockClear()) expect(blockAt.mock.calls.length).toBeLessThan(1_100);
});

test.each([
  [4_096, 3],
  [4_097, 1],
])('beside a key of %i bytes a merge takes %i versions at a time', (length, count) => {
  const { blocks, places } = written(['a', 'b', 'c', 'z'.repeat(length)]);
  const merge = new KeyMerge(blocks);
  for (const sorted of [places.subarray(0, 3), places.subarray(3)]) merge.add({ sorted, base: 0 });
  merge.next(256);
  expect(merge.to - merge.from).toBe(count);
});

test.each([
  ['ascend', (i: number) => i],
  ['are all one', () => 7],
  ['ascend in batches that overtake each other', (i: number) => (((i >> 6) * 37) % 128) * 64 + (i % 64)],
  ['ascend twice, each many times in a row', (i: number) => (i % 4_096) >> 7],
])('keys that %s are sorted with about one comparison each', (_, numberAt) => {
  const keys = numbered(numberAt);
  const { order, looks } = sorted(keys);
  expect(order).toEqual(wanted(keys));
  expect(looks).toBeLessThan(4 * keys.length);
});

test('a merge takes a stretch that is wholly before the other lists after one comparison', () => {
  const { blocks, places } = written(numbered((i) => i));
  const merge = new KeyMerge(blocks);
  for (const sorted of [places.subarray(0, 1_000), places.subarray(1_000)]) merge.add({ sorted, base: 0 });
  const blockAt = vi.spyOn(blocks, 'blockAt');
  merge.next(256);
  expect(merge.to - merge.from).toBe(256);
  expect(blockAt.mock.calls.length).toBeLessThan(12);
});

test.each([
  ['are scattered', numbered((i) => (i * 7_919) % 3_000), 0.1],
  ['descend', numbered((i) => 9_999 - i), 0.1],
  ['are too long for a step', ['a', 'b'.repeat(256)], 2],
  ['ascend in stretches that alternate at each key', numbered((i) => i % 1_024), 3],
])('the sort soon gives up on keys that %s', (_, keys, looksPerKeyMax) => {
  const { order, looks } = sorted(keys);
  expect(order).toBeUndefined();
  expect(looks).toBeLessThan(looksPerKeyMax * keys.length);
});

test.each([
  ['ascend', (i: number) => i, false],
  ['descend', (i: number) => 9_999 - i, true],
])('a run whose keys %s comes sorted, and only the radix sort writes into its room', (_, numberAt, usesRoom) => {
  const keys = numbered(numberAt);
  const { blocks, places } = written(keys);
  const [run, room] = [new RunBuilder(), sortRoom(keys.length)];
  for (const [at, place] of places.entries()) run.add(place, { modRevision: 2, sub: at });
  expect(Array.from(finish(run.sorting(blocks, room)).sorted, (place) => blocks.at(place).slot)).toEqual(wanted(keys));
  expect(new Uint8Array(room).some((byte) => byte !== 0)).toBe(usesRoom);
});
