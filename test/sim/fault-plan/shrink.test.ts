/**
 * Shrinking, over a fault plan whose failure is known by construction.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { minimalNoise } from '../scenarios/fault-free.ts';
import type { FaultPlan } from './fault-plan.ts';
import { generateFaultPlan } from './generate.ts';
import { type FailureSummary, shrink } from './shrink.ts';

/** Fails with R1 if the first fault and a put remain, and with V1 if only a put remains. */
function fakeRunner(first: FaultPlan): (plan: FaultPlan) => FailureSummary | undefined {
  const [culprit] = first.faults;
  return ({ faults, ops }) => {
    const put = ops.find(({ op }) => op.type === 'put');
    if (put === undefined) return undefined;
    const hasCulprit = faults.some(({ atMs, kind }) => atMs === culprit?.atMs && kind === culprit.kind);
    return { invariant: hasCulprit ? 'R1' : 'V1', atMs: 30_000 };
  };
}

test('keeps only what is needed to reproduce the failure', () => {
  const plan = generateFaultPlan(7n);
  const attempt = fakeRunner(plan);
  const small = shrink(plan, { invariant: 'R1', atMs: 30_000 }, attempt, () => false);
  expect(small.failure.invariant).toBe('R1');
  expect(small.plan.faults).toHaveLength(1);
  expect(small.plan.ops).toHaveLength(1);
  expect(small.plan.members).toBeLessThanOrEqual(3);
  expect(small.plan.noise).toEqual(minimalNoise);
  expect(small.plan.faultsMs).toBeLessThanOrEqual(30_001);
  expect(small.timedOut).toBe(false);
});

test('returns the best fault plan so far when time runs out', () => {
  const plan = generateFaultPlan(7n);
  let tries = 0;
  const small = shrink(plan, { invariant: 'R1', atMs: 30_000 }, fakeRunner(plan), () => ++tries > 10);
  expect(small.timedOut).toBe(true);
  expect(small.tries).toBeLessThanOrEqual(10);
  expect(fakeRunner(plan)(small.plan)?.invariant).toBe('R1');
});
