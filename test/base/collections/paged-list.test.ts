/** Compares `PagedList` with an array. */
import { expect, test } from 'vitest';
import { PagedList } from '../../../src/base/collections/paged-list.ts';
import { Prng } from '../../../src/base/prng.ts';

test('behaves like an array under push, put and truncate', () => {
  const random = new Prng(7n);
  const pages = new PagedList<number>();
  const array: number[] = [];
  for (let step = 0; step < 300; step++) {
    for (let more = random.below(200); more > 0; more--) {
      array.push(step);
      pages.push(step);
    }
    const at = random.below(array.length + 1);
    array[at] = -step;
    pages.put(at, -step);
    if (random.below(10) > 0) continue;
    array.length = random.below(array.length + 1);
    pages.truncate(array.length);
    expect([...pages]).toEqual(array);
    expect(array.map((_, i) => pages.at(i))).toEqual(array);
    expect(pages.at(array.length)).toBeUndefined();
  }
  for (let at = 0; at < 10_000; at++) pages.push(at);
  expect(pages.length).toBe(array.length + 10_000);
});
