import { expect, test } from 'vitest';
import { PrimarySimulation } from './simulation.ts';

/** `PRIMARY_SEEDS=100000` runs more seeds, and `PRIMARY_SEED=17` runs a single one. */
const seeds = Number(process.env['PRIMARY_SEEDS'] ?? 4_000);
const only = process.env['PRIMARY_SEED'];

test(`L1, L2, L2-mirror, L4, L6: ${seeds} seeds of three primaries over one log`, { tags: ['slow'] }, () => {
  const coverage: Record<string, number> = {};
  for (let seed = only === undefined ? 1 : Number(only); seed <= (only === undefined ? seeds : Number(only)); seed++) {
    const sim = new PrimarySimulation(seed);
    try {
      sim.run(250);
    } catch (error) {
      throw new Error(`${error}\nPRIMARY_SEED=${seed} npx vitest run test/core/lessor/primary/simulation.test.ts`, {
        cause: error,
      });
    }
    for (const [event, count] of Object.entries(sim.coverage)) coverage[event] = (coverage[event] ?? 0) + count;
  }
  // Check that the seeds exercised every kind of event.
  if (only === undefined) {
    for (const count of Object.values(coverage)) expect(count, JSON.stringify(coverage)).toBeGreaterThan(50);
  }
});
