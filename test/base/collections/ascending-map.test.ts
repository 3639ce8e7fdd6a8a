import { expect, test } from 'vitest';
import { AscendingMap } from '../../../src/base/collections/ascending-map.ts';
import { Prng } from '../../../src/base/prng.ts';

test('behaves like a Map under random insertions and deletions', () => {
  const prng = new Prng(1n, 'map');
  const [subject, model] = [new AscendingMap<object>(), new Map<number, object>()];
  let last = 0;
  for (const count of [1, 3, 40, 6_000, 2, 300, 0, 0, 50]) {
    for (let n = 0; n < count; n++) {
      last += prng.between(1, 3);
      const value = { last };
      subject.add(last, value);
      model.set(last, value);
    }
    const keys = [...model.keys()].flatMap((key) => [prng.chance(0.9) ? key : key + 1, prng.below(last + 3)]);
    const [actual, expected] = [subject, model].map((map) =>
      keys.map((key) => [map.get(key), map.delete(key), map.size]),
    );
    expect(actual).toEqual(expected);
    expect(subject.values()).toEqual([...model.values()]);
  }
});

test('asserts that keys ascend', () => {
  const map = new AscendingMap<object>();
  map.add(2, {});
  expect(() => map.add(2, {})).toThrow('keys must ascend');
});
