import { expect, test } from 'vitest';
import { AscendingMap } from '../../src/base/ascending-map.ts';
import { Prng } from '../../src/base/prng.ts';

test('it does what a Map does, while it fills and empties in any order', () => {
  const prng = new Prng(1n, 'map');
  const [ours, model] = [new AscendingMap<object>(), new Map<number, object>()];
  let last = 0;
  for (const count of [1, 3, 40, 6_000, 2, 300, 0, 0, 50]) {
    for (let n = 0; n < count; n++) {
      last += prng.between(1, 3);
      const value = { last };
      ours.add(last, value);
      model.set(last, value);
    }
    const asked = [...model.keys()].flatMap((key) => [prng.chance(0.9) ? key : key + 1, prng.below(last + 3)]);
    const [seen, wanted] = [ours, model].map((map) => asked.map((key) => [map.get(key), map.delete(key), map.size]));
    expect(seen).toEqual(wanted);
    expect(ours.values()).toEqual([...model.values()]);
  }
});

test('a key that does not ascend is a bug', () => {
  const map = new AscendingMap<object>();
  map.add(2, {});
  expect(() => map.add(2, {})).toThrow('keys ascend');
});
