/**
 * Shrinking, over a schedule whose failure is known by construction.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { minimalNoise } from '../scenarios/fault-free.ts';
import { generateSchedule } from './generate.ts';
import type { Schedule } from './schedule.ts';
import { type FailureSummary, shrink } from './shrink.ts';

/** Fails with R1 if the first fault and a put remain, and with V1 if only a put remains. */
function fakeRunner(first: Schedule): (schedule: Schedule) => FailureSummary | undefined {
  const [culprit] = first.faults;
  return ({ faults, ops }) => {
    const put = ops.find(({ op }) => op.type === 'put');
    if (put === undefined) return undefined;
    const hasCulprit = faults.some(({ atMs, kind }) => atMs === culprit?.atMs && kind === culprit.kind);
    return { invariant: hasCulprit ? 'R1' : 'V1', atMs: 30_000 };
  };
}

test('keeps only what is needed to reproduce the failure', () => {
  const schedule = generateSchedule(7n);
  const attempt = fakeRunner(schedule);
  const small = shrink(schedule, { invariant: 'R1', atMs: 30_000 }, attempt, () => false);
  expect(small.failure.invariant).toBe('R1');
  expect(small.schedule.faults).toHaveLength(1);
  expect(small.schedule.ops).toHaveLength(1);
  expect(small.schedule.members).toBeLessThanOrEqual(3);
  expect(small.schedule.noise).toEqual(minimalNoise);
  expect(small.schedule.faultsMs).toBeLessThanOrEqual(30_001);
  expect(small.timedOut).toBe(false);
});

test('returns the best schedule so far when time runs out', () => {
  const schedule = generateSchedule(7n);
  let tries = 0;
  const small = shrink(schedule, { invariant: 'R1', atMs: 30_000 }, fakeRunner(schedule), () => ++tries > 10);
  expect(small.timedOut).toBe(true);
  expect(small.tries).toBeLessThanOrEqual(10);
  expect(fakeRunner(schedule)(small.schedule)?.invariant).toBe('R1');
});
