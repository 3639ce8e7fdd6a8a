/** Runs a short version of `npm run holders`, the regression seeds, and a naive holder. */
import { expect, test } from 'vitest';
import { runBusyRound } from './busy-round.ts';
import { generatePlan } from './plan.ts';
import { regressionSeeds } from './regression-seeds.ts';
import { Totals } from './results.ts';
import { runRound } from './round.ts';

async function run(first: bigint, count: number, naive: boolean, within = Number.POSITIVE_INFINITY): Promise<Totals> {
  const totals = new Totals();
  const endMs = performance.now() + within;
  for (let i = 0n; i < BigInt(count) && (totals.rounds === 0 || performance.now() < endMs); i++) {
    const plan = generatePlan(first + i, { naive });
    totals.add({ report: await runRound(plan), kind: plan.kind, cpuMs: 0 });
  }
  return totals;
}

test('a running client considers a lock held only while it owns it', { tags: ['slow'] }, async () => {
  const totals = await run(0x1000n, 150, false, 15_000);
  expect(totals.overlaps).toBe(0);
  expect(totals.holds).toBeGreaterThan(totals.rounds);
});

test.each(['semaphore', 'read-write'] as const)(
  '%s rounds have concurrent holders, within the rules',
  { tags: ['slow'] },
  async (kind) => {
    let sharedHolds = 0;
    for (const seed of [1n, 2n, 3n]) sharedHolds += (await runRound(generatePlan(seed, { kind }))).sharedHolds;
    expect(sharedHolds).toBeGreaterThan(0);
  },
);

test('calls and locks keep their results if batches are lost, late or answered in part', {
  tags: ['slow'],
}, async () => {
  const totals = { batches: 0, reused: 0, lost: 0, late: 0, partial: 0, acquisitions: 0, puts: 0 };
  for (let seed = 1n; seed <= 12n; seed++) {
    for (const [name, count] of Object.entries(await runBusyRound(seed))) totals[name] += count;
  }
  expect(Math.min(...Object.values(totals))).toBeGreaterThan(10);
});

test('the same seed produces the same round', async () => {
  const [one, other] = [await runRound(generatePlan(0x2an)), await runRound(generatePlan(0x2an))];
  expect(other.fingerprint).toBe(one.fingerprint);
});

test('detects a naive holder that outlives its lease', { tags: ['slow'] }, async () => {
  let [stale, overlaps] = [0, 0];
  for (let seed = 0x2000n; seed < 0x2060n && (stale === 0 || overlaps === 0); seed++) {
    const totals = await run(seed, 1, true);
    stale += totals.stale;
    overlaps += totals.overlaps;
  }
  expect(stale).toBeGreaterThan(0);
  expect(overlaps).toBeGreaterThan(0);
});

test.each(regressionSeeds)('the regression seed %s passes', async (seed) => {
  expect((await runRound(generatePlan(seed))).holds).toBeGreaterThan(0);
});
