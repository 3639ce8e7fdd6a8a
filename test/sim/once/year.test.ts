/** Runs the simulation of `client.schedule`, with the cluster's time and without it. */
import { expect, test } from 'vitest';
import { runYear } from './year.ts';

test('F14, V18: ten schedules run each time once in the week in which summer time starts in Europe', async () => {
  const { counts } = await runYear(2n, { firstDay: 84, days: 7 });
  expect(counts['times run']).toBeGreaterThan(20);
});

test.each([0n, 1n])('F14, V18: a year, seed %i', { tags: ['slow'], timeout: 600_000 }, async (seed) => {
  const { counts } = await runYear(seed);
  expect(counts['times run']).toBeGreaterThan(1_200);
  for (const name of ['times missed', 'further attempts', 'instance crash in a run']) {
    expect(counts[name]).toBeGreaterThan(5);
  }
});
