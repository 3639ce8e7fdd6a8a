import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { NumberLists } from '../../../src/base/collections/number-lists.ts';
import { NumberQueue } from '../../../src/base/collections/number-queue.ts';

const number = fc.integer({ min: 0, max: 2 ** 32 - 1 });

test.each([
  ['', undefined],
  [', also when their size classes are full', 1],
])('NumberLists behaves like arrays for mixed lengths%s', async (_, listsMax) => {
  const step = fc.oneof(
    fc.record({ type: fc.constant('push' as const), list: fc.nat(3), numbers: fc.array(number, { maxLength: 40 }) }),
    fc.record({
      type: fc.constant('drop' as const),
      list: fc.nat(3),
      share: fc.double({ min: 0, max: 1, noNaN: true }),
    }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const lists = new NumberLists(listsMax);
      const handles = [0, 0, 0, 0];
      const model: number[][] = [[], [], [], []];
      for (const next of steps) {
        const expected = model[next.list] as number[];
        if (next.type === 'push') {
          for (const each of next.numbers) handles[next.list] = lists.push(handles[next.list] as number, each);
          expected.push(...next.numbers);
        } else {
          const count = Math.round(next.share * expected.length);
          handles[next.list] = lists.dropFirst(handles[next.list] as number, count);
          expected.splice(0, count);
        }
        for (const [at, list] of handles.entries()) {
          expect(Array.from({ length: lists.length(list) }, (_, i) => lists.at(list, i))).toEqual(model[at]);
        }
      }
    }),
  );
});

test('a list can outgrow a chunk, and its space is reused', () => {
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

test('NumberQueue keeps indexes stable when its front is dropped', () => {
  const queue = new NumberQueue();
  for (let i = 0; i < 50_000; i++) {
    queue.push(i * 3);
    if (i % 7 === 0) queue.dropBelow(i - 9_000);
  }
  expect([queue.end, queue.start]).toEqual([50_000, 49_994 - 9_000]);
  queue.set(45_000, 1);
  expect([queue.at(queue.start), queue.at(45_000), queue.at(49_999)]).toEqual([queue.start * 3, 1, 149_997]);
});

test.each([
  [0, 0],
  [5, 4_096],
  [4_096, 8_193],
  [4_000, 20_000],
])('a slice from %i to %i is unaffected by later changes to the queue', (from, to) => {
  const queue = new NumberQueue();
  for (let i = 0; i < 20_000; i++) queue.push(i);
  const slices = [0, 1, 2].map((round) => {
    const slice = queue.slice(from, to);
    for (let i = 0; i < 20_000; i++) queue.set(i, i + round + 1);
    queue.push(7);
    return slice;
  });
  expect(queue.at(from)).toBe(from + 3);
  queue.dropBelow(queue.end);
  for (const [round, slice] of slices.entries()) {
    expect(Array.from({ length: slice.length }, (_, at) => (slice.at(at) as number) - at - round)).toEqual(
      Array.from({ length: to - from }, () => from),
    );
    expect(slice.at(slice.length)).toBeUndefined();
  }
});

test.each([1, 2_114, 2_115, -1, 2 ** 31])(
  'NumberQueue stores values with a stride of %i that wrap around 2^32',
  (step) => {
    const numbers = Array.from({ length: 20_000 }, (_, i) => (step * (i - 9_001)) >>> 0);
    const queue = new NumberQueue();
    for (const number of numbers.slice(0, 5_000)) queue.push(number);
    const early = queue.slice(0, 5_000);
    for (const number of numbers.slice(5_000)) queue.push(number);
    expect(numbers.findIndex((number, i) => queue.at(i) !== number)).toBe(-1);
    expect(numbers.findIndex((number, i) => early.at(i) !== number)).toBe(5_000);
  },
);

test('NumberQueue keeps the order when only some chunks can be packed', () => {
  const numbers = Uint32Array.from({ length: 30_000 }, (_, i) => (i < 14_000 || i > 18_000 ? 5 * i : i * 7_919_000));
  const queue = new NumberQueue();
  for (const number of numbers) queue.push(number);
  expect(numbers.findIndex((number, i) => queue.at(i) !== number)).toBe(-1);
});

test('slowly ascending values use little more than two bytes each', () => {
  const queue = new NumberQueue();
  const before = process.memoryUsage().arrayBuffers;
  for (let i = 0; i < 4_000_000; i++) queue.push(17 * i);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(2.5 * queue.end);
});

test('slices do not copy values', () => {
  const queue = new NumberQueue();
  for (let i = 0; i < 1_000_000; i++) queue.push(i);
  const before = process.memoryUsage().arrayBuffers;
  const slices = Array.from({ length: 100 }, (_, from) => queue.slice(from, queue.end));
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(4_000_000);
  expect(slices[99]?.at(999_900)).toBe(999_999);
});
