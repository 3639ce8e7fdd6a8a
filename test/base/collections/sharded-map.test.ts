/** Compares `ShardedMap` with a `Map`. */
import fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ShardedMap } from '../../../src/base/collections/sharded-map.ts';

test('behaves like a Map', () => {
  const key = fc.string({ unit: fc.constantFrom('a', 'b', '\0', '\xff'), maxLength: 3 });
  fc.assert(
    fc.property(fc.array(fc.tuple(key, fc.option(fc.integer())), { maxLength: 200 }), (changes) => {
      const [sharded, plain] = [new ShardedMap<number>(), new Map<string, number>()];
      for (const [each, value] of changes)
        for (const map of [sharded, plain]) value === null ? map.delete(each) : map.set(each, value);
      expect(changes.map(([each]) => sharded.get(each))).toEqual(changes.map(([each]) => plain.get(each)));
    }),
  );
});

test('no shard holds more than a twentieth of the keys of a lock', () => {
  const sharded = new ShardedMap<number>();
  const set = vi.spyOn(Map.prototype, 'set');
  onTestFinished(() => set.mockRestore());
  for (let n = 0; n < 2_000; n++) sharded.set(`lock/${(0x694d7f3e00 + n).toString(16)}`, n);
  const sizes = set.mock.contexts.map((shard) => (shard as Map<string, number>).size);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(100);
});
