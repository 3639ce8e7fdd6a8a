/** Tests the sorting of runs and their merge. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { KeyMerge } from '../../../../src/core/store/load/key-merge.ts';
import { allocSortScratch } from '../../../../src/core/store/load/key-sort.ts';
import { RunBuilder } from '../../../../src/core/store/load/version-run.ts';
import { expectedOrder, storeKeys } from './sort-fixture.ts';

const numbered = (numberAt: (i: number) => number): string[] =>
  Array.from({ length: 8_192 }, (_, i) => `/shared/${String(numberAt(i)).padStart(5, '0')}`);

test('the merge is stable and in byte order', { tags: ['slow'] }, async () => {
  const unit = fc.constantFrom('\0', 'a', '\x80', '\xff', 'pppp', 'p'.repeat(1_022));
  const key = fc.string({ unit, maxLength: 4 });
  const list = fc.array(key, { minLength: 1, maxLength: 60, size: 'max' }).map((keys) => keys.sort());
  const trial = fc.property(fc.array(list, { maxLength: 12 }), (lists) => {
    const { blocks, addresses } = storeKeys(lists.flat());
    let end = 0;
    const runs = lists.map(({ length }) => {
      end += length;
      return addresses.slice(end - length, end);
    });
    const merge = new KeyMerge(blocks, runs);
    const order = Array.from(addresses, () => blocks.at(merge.next()).slot);
    expect(order).toEqual(expectedOrder(lists.flat()));
  });
  await fc.assert(trial, { numRuns: 300 });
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
