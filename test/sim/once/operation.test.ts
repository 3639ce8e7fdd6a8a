/** Runs the simulation of schedules with sick instances and an operator, with the cluster's time and without it. */
import { expect, test } from 'vitest';
import { runOperation } from './operation.ts';

test.each([0n, 1n])('F14, F17, V18, V21: two hours, seed %i', { tags: ['slow'], timeout: 300_000 }, async (seed) => {
  const { counts } = await runOperation(seed, { minutes: 120 });
  const names = ['crashes in a loop', 'lost responses', 'times paused', 'times reported', 'requests that succeeded'];
  for (const name of names) expect(counts[name], name).toBeGreaterThan(5);
});
