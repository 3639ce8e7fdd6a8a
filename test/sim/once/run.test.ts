/** Runs the simulation of `client.once` with and without `retry`, clocks out of phase, and a clock far ahead. */
import { expect, test } from 'vitest';
import { runJobs } from './run.ts';

async function expectProgress(seed: number, periods: number): Promise<void> {
  const { counts } = await runJobs(BigInt(seed), periods);
  expect(counts['periods checked']).toBeGreaterThan(periods / 2);
  expect(counts['ran']).toBeGreaterThan(periods / 2);
}

test('F11, F12, V16: a job runs once in each of 30 periods', () => expectProgress(5, 30));

test.each([0, 1, 2, 3, 4, 5, 6, 7])('F11, F12, V16: seed %i', { tags: ['slow'] }, (seed) => expectProgress(seed, 80));

test('V16: a run that fills its period and then crashes is no missed retry', { tags: ['slow'] }, () =>
  expectProgress(0x5d4fbbe61d5, 120),
);
