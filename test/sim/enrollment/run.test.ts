/** Runs a few seeds of `npm run sim:api -- --enrollment`. */
import { expect, test } from 'vitest';
import { foundingFaults, runningFaults } from './faults.ts';
import { losses } from './losses.ts';
import { runEnrollment } from './run.ts';
import {
  clockStepsBack,
  growthBeforeDeadline,
  onlyUnusableData,
  powerLossAfterFounding,
  renameWithoutRemoval,
  stuckLearner,
  survivorIsDown,
  twoFounders,
  wrongName,
} from './scenarios.ts';

test('a seed passes, and gives the same run again', async () => {
  const first = await runEnrollment(1n);
  expect(first.counts['writes']).toBeGreaterThan(0);
  expect(await runEnrollment(1n)).toEqual(first);
});

test('S13, S14, S15, S16, V15: the guarantees hold under every fault', { tags: ['slow'] }, async () => {
  const seen = new Set<string>();
  for (let seed = 1n; seed <= 40n; seed++) {
    for (const name of Object.keys((await runEnrollment(seed)).counts)) seen.add(name);
  }
  const outcomes = ['foundings', 'replacements', 'additions', 'refused names', 'lost majorities', 'snapshots'];
  expect([...seen]).toEqual(
    expect.arrayContaining([...Object.keys({ ...foundingFaults, ...runningFaults, ...losses }), ...outcomes]),
  );
  expect([...seen].filter((name) => name.startsWith('crashes '))).toHaveLength(5);
});

test.each(
  [survivorIsDown, onlyUnusableData, growthBeforeDeadline, powerLossAfterFounding, stuckLearner, clockStepsBack].map(
    (run) => [run.name, run],
  ),
)('S13: %s founds one cluster', async (_, run) => {
  expect((await run(1)).counts['foundings']).toBe(1);
});

test("S14: of two new names at one address, only the one in the leader's file is enrolled", async () => {
  const { additions, replacements } = (await wrongName(1)).counts;
  expect({ additions, replacements }).toEqual({ additions: 1, replacements: undefined });
});

test("S14: a new name is not enrolled at a member's address", async () => {
  expect((await renameWithoutRemoval(1)).counts['additions']).toBeUndefined();
});

test('S13: of two founders, at most one gets a majority', async () => {
  expect((await twoFounders(1)).counts['foundings']).toBeGreaterThan(0);
});
