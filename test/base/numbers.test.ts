import fc from 'fast-check';
import { expect, test } from 'vitest';
import { NumberLists } from '../../src/base/number-lists.ts';
import { NumberQueue } from '../../src/base/number-queue.ts';

const number = fc.integer({ min: 0, max: 2 ** 32 - 1 });

test.each([
  ['', undefined],
  [', also when their size classes are full', 1],
])('lists of numbers do what arrays do, short and long ones side by side%s', (_, listsMax) => {
  const step = fc.oneof(
    fc.record({ type: fc.constant('push' as const), list: fc.nat(3), numbers: fc.array(number, { maxLength: 40 }) }),
    fc.record({
      type: fc.constant('drop' as const),
      list: fc.nat(3),
      share: fc.double({ min: 0, max: 1, noNaN: true }),
    }),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const lists = new NumberLists(listsMax);
      const known = [0, 0, 0, 0];
      const model: number[][] = [[], [], [], []];
      for (const next of steps) {
        const wanted = model[next.list] as number[];
        if (next.type === 'push') {
          for (const each of next.numbers) known[next.list] = lists.push(known[next.list] as number, each);
          wanted.push(...next.numbers);
        } else {
          const count = Math.round(next.share * wanted.length);
          known[next.list] = lists.dropFirst(known[next.list] as number, count);
          wanted.splice(0, count);
        }
        for (const [at, list] of known.entries())
          expect(Array.from({ length: lists.length(list) }, (_, i) => lists.at(list, i))).toEqual(model[at]);
      }
    }),
  );
});

test('a list grows beyond an array of the others, and its room is used again', () => {
  const lists = new NumberLists();
  for (let round = 0; round < 3; round++) {
    let list = 0;
    for (let i = 0; i < 100_000; i++) list = lists.push(list, i);
    lists.set(list, 99_999, 7);
    expect([lists.length(list), lists.at(list, 50_000), lists.at(list, 99_999)]).toEqual([100_000, 50_000, 7]);
    list = lists.dropFirst(list, 99_990);
    expect([lists.length(list), lists.at(list, 0), lists.at(list, 9)]).toEqual([10, 99_990, 7]);
    expect(lists.dropFirst(list, 10)).toBe(0);
  }
});

test('a row of numbers keeps the index of each while its start is dropped', () => {
  const row = new NumberQueue();
  for (let i = 0; i < 50_000; i++) {
    row.push(i * 3);
    if (i % 7 === 0) row.dropBelow(i - 9_000);
  }
  expect([row.end, row.start]).toEqual([50_000, 49_994 - 9_000]);
  row.set(45_000, 1);
  expect([row.at(row.start), row.at(45_000), row.at(49_999)]).toEqual([row.start * 3, 1, 149_997]);
});

test.each([
  [0, 0],
  [5, 4_096],
  [4_096, 8_193],
  [4_000, 20_000],
])('a slice from %i to %i stays as it is while the row changes, grows and is dropped', (from, to) => {
  const row = new NumberQueue();
  for (let i = 0; i < 20_000; i++) row.push(i);
  const slices = [0, 1, 2].map((round) => {
    const slice = row.slice(from, to);
    for (let i = 0; i < 20_000; i++) row.set(i, i + round + 1);
    row.push(7);
    return slice;
  });
  expect(row.at(from)).toBe(from + 3);
  row.dropBelow(row.end);
  for (const [round, slice] of slices.entries()) {
    expect(Array.from({ length: slice.length }, (_, at) => (slice.at(at) as number) - at - round)).toEqual(
      Array.from({ length: to - from }, () => from),
    );
    expect(slice.at(slice.length)).toBeUndefined();
  }
});

test.each([1, 2_114, 2_115, -1, 2 ** 31])('a row that goes in steps of %i, past 2^32, keeps every number', (step) => {
  const numbers = Array.from({ length: 20_000 }, (_, i) => (step * (i - 9_001)) >>> 0);
  const row = new NumberQueue();
  for (const number of numbers.slice(0, 5_000)) row.push(number);
  const early = row.slice(0, 5_000);
  for (const number of numbers.slice(5_000)) row.push(number);
  expect(numbers.findIndex((number, i) => row.at(i) !== number)).toBe(-1);
  expect(numbers.findIndex((number, i) => early.at(i) !== number)).toBe(5_000);
});

test.each([1, 1_000, 4_096, 4_097, 9_000, 30_000])(
  'numbers that are pushed %i at a time stand in their order',
  (count) => {
    const numbers = Uint32Array.from({ length: 30_000 }, (_, i) => (i < 14_000 || i > 18_000 ? 5 * i : i * 7_919_000));
    const row = new NumberQueue();
    for (let from = 0; from < numbers.length; from += count) {
      row.pushAll(numbers, from, Math.min(numbers.length, from + count), -70_000);
      row.dropBelow(Math.min(from, 5_000));
    }
    expect(row.end).toBe(numbers.length);
    expect(numbers.findIndex((each, i) => i >= row.start && row.at(i) !== (each - 70_000) >>> 0)).toBe(-1);
  },
);

test('a row that ascends in small steps takes little more than two bytes a number', () => {
  const row = new NumberQueue();
  const before = process.memoryUsage().arrayBuffers;
  for (let i = 0; i < 4_000_000; i++) row.push(17 * i);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(2.5 * row.end);
});

test('slices copy no numbers: each watcher of a long revision takes one', () => {
  const row = new NumberQueue();
  for (let i = 0; i < 1_000_000; i++) row.push(i);
  const before = process.memoryUsage().arrayBuffers;
  const slices = Array.from({ length: 100 }, (_, from) => row.slice(from, row.end));
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(4_000_000);
  expect(slices[99]?.at(999_900)).toBe(999_999);
});
