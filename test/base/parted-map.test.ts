/** The map in parts, beside a plain one. */
import fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PartedMap } from '../../src/base/parted-map.ts';

test('it holds what a Map holds', () => {
  const key = fc.string({ unit: fc.constantFrom('a', 'b', '\0', '\xff'), maxLength: 3 });
  fc.assert(
    fc.property(fc.array(fc.tuple(key, fc.option(fc.integer())), { maxLength: 200 }), (changes) => {
      const [parted, plain] = [new PartedMap<number>(), new Map<string, number>()];
      for (const [each, value] of changes)
        for (const map of [parted, plain]) value === null ? map.delete(each) : map.set(each, value);
      expect(changes.map(([each]) => parted.get(each))).toEqual(changes.map(([each]) => plain.get(each)));
    }),
  );
});

test('no part has more than a twentieth of the keys of a lock', () => {
  const parted = new PartedMap<number>();
  const set = vi.spyOn(Map.prototype, 'set');
  onTestFinished(() => set.mockRestore());
  for (let n = 0; n < 2_000; n++) parted.set(`lock/${(0x694d7f3e00 + n).toString(16)}`, n);
  const sizes = set.mock.contexts.map((part) => (part as Map<string, number>).size);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(100);
});
