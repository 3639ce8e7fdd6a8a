/**
 * Checks that every stored regression input is paired with a planted bug, and still catches it.
 * @module-tag slow
 */
import { afterAll, expect, test } from 'vitest';
import { regressionMutants } from './catalog/regressions.ts';
import { regressionInputs } from './regression-inputs.ts';
import { MutantRunner } from './runner.ts';

const runner = new MutantRunner();
afterAll(() => runner.close());

test('the stored inputs are exactly those that catalog/regressions.ts pairs with a bug', () => {
  const stored = [...regressionInputs().keys()].map((name) => `regression:${name}`);
  expect(new Set(stored)).toEqual(new Set(regressionMutants.flatMap(({ searches }) => searches)));
});

test.each(regressionMutants)('$searches.0 fails with $id, and passes without it', async (mutant) => {
  const result = await runner.test(mutant, { firstSeed: 1, seeds: 1, seconds: 60 });
  expect(result.outcome, result.line || 'the input is stale; see test/sim/regress/README.md').toBe('caught');
  expect(mutant.caughtBy).toContain(result.invariant);
});
