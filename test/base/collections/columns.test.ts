import { expect, it } from 'vitest';
import { Float64Column, Int32Column, Uint8Column } from '../../../src/base/collections/columns.ts';
import { Prng } from '../../../src/base/prng.ts';

/** Enough to span several chunks, with unwritten gaps. */
const slots = 200_000;

it.each([
  ['doubles', new Float64Column(), (prng: Prng) => prng.unit() * 1e15],
  ['integers', new Int32Column(), (prng: Prng) => prng.uint32() | 0],
  ['bytes', new Uint8Column(), (prng: Prng) => prng.below(256)],
] as const)(
  'a column of %s returns written values, and 0 for other slots',
  { tags: ['slow'] },
  (_name, column, generate) => {
    const prng = new Prng(7, 'columns');
    const model = new Map<number, number>();
    for (let i = 0; i < 20_000; i++) {
      const slot = prng.below(3) === 0 ? prng.below(slots) : prng.below(1_000);
      const value = generate(prng);
      column.set(slot, value);
      model.set(slot, value);
    }
    for (let slot = 0; slot < slots; slot += 7) expect(column.get(slot)).toBe(model.get(slot) ?? 0);
    for (const [slot, value] of model) expect(column.get(slot)).toBe(value);
  },
);

it('unwritten ranges read as 0 and use no memory', () => {
  const before = process.memoryUsage().arrayBuffers;
  const numbers = new Float64Column();
  numbers.set(100_000_000, 1);
  expect([numbers.get(0), numbers.get(100_000_000), numbers.get(2 ** 31), numbers.get(-1)]).toEqual([0, 1, 0, 0]);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(1024 * 1024);
});
