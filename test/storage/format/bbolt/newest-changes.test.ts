/**
 * The newest change of each key, for files with more keys than V8's heap holds.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { NewestChanges } from '../../../../src/storage/format/bbolt/newest-changes.ts';
import { collectGarbage } from '../../../support/collect-garbage.ts';

test('behaves like a Map with empty, short and huge keys', () => {
  const prng = new Prng(3, 'changes');
  const [newest, model] = [new NewestChanges(5), new Map<string, number>()];
  const rare = ['', '\xff'.repeat(700_000), '\xff'.repeat(700_001), 'x'.repeat(1_500_000)];
  for (let index = 0; index < 30_000; index++) {
    const key = rare[prng.below(4_000)] ?? `key ${prng.below(5_000)}`;
    const isDeletion = prng.below(3) === 0;
    newest.record(Buffer.from(key, 'latin1'), isDeletion ? 'deletion' : index);
    if (isDeletion) model.delete(key);
    else model.set(key, index);
  }
  expect(newest.keyCount).toBe(model.size);
  expect([...newest.indexes()].sort()).toEqual([...model.values()].sort());
});

test('stores keys outside the heap', () => {
  const heapBytes = (): number => {
    collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  const [newest, count, before] = [new NewestChanges(5), 500_000, heapBytes()];
  for (let index = 0; index < count; index++) newest.record(Buffer.from(`registry/pods/${index}`), index);
  expect((heapBytes() - before) / count).toBeLessThan(8);
  expect(newest.keyCount).toBe(count);
});
