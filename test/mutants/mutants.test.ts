/**
 * Checks that every mutant still applies to the source and that the five fastest are caught. `npm run mutants` runs all
 * of them.
 * @module-tag slow
 */
import { afterAll, expect, test } from 'vitest';
import { fastest, mutants } from './all.ts';
import { applyEdits, readSource } from './plant.ts';
import { MutantRunner } from './runner.ts';

const runner = new MutantRunner();
afterAll(() => runner.close());

test.each(mutants)('$id applies to the source', (mutant) => {
  const files = applyEdits(mutant, readSource);
  expect(files instanceof Error ? files.message : '').toBe('');
  expect(mutant.caughtBy.length).toBeGreaterThan(0);
});

test('ids are unique, and the pair of each equivalent mutant exists', () => {
  const ids = mutants.map(({ id }) => id);
  expect(new Set(ids).size).toBe(ids.length);
  for (const { equivalent } of mutants) if (equivalent !== undefined) expect(ids).toContain(equivalent.pair);
});

test.each(fastest)('%s is caught', async (id) => {
  const mutant = mutants.find((one) => one.id === id);
  if (mutant === undefined) throw new Error(`${id} is not a mutant`);
  const result = await runner.test(mutant, { firstSeed: 1, seeds: 200, seconds: 20 });
  expect(result).toMatchObject({ outcome: 'caught', good: true });
  expect(mutant.caughtBy).toContain(result.invariant);
});
