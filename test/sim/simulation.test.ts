/**
 * Runs the full node under random faults, with all checks and every profile. To run other seeds, use `SEED=0x… SEEDS=n
 * PROFILE=… npx vitest run test/sim/simulation.test.ts`. A failure prints its seed.
 */
import { expect, test } from 'vitest';
import { decodeFaultPlan, encodeFaultPlan } from './fault-plan/fault-plan.ts';
import { generateFaultPlan } from './fault-plan/generate.ts';
import { profiles } from './fault-plan/profiles.ts';
import { runFaultPlan } from './run.ts';

const first = BigInt(process.env['SEED'] ?? 1);
const count = Number(process.env['SEEDS'] ?? 6);
const profile = process.env['PROFILE'] ?? 'usual';

test(`${count} seeds of ${profile} from 0x${first.toString(16)}`, { tags: ['slow'] }, () => {
  let faults = 0;
  let simulatedMs = 0;
  let calls = 0;
  let lockAcquisitions = 0;
  let fencedWrites = 0;
  for (let i = 0; i < count; i++) {
    const report = runFaultPlan(generateFaultPlan(first + BigInt(i), profile));
    if (profile === 'usual') {
      // Guard against runs that are too uneventful to find bugs.
      expect(report.callCount).toBeGreaterThanOrEqual(3_000);
      expect(report.faultCount).toBeGreaterThanOrEqual(20);
      expect(report.plan.faultsMs).toBeGreaterThanOrEqual(60_000);
    }
    faults += report.faultCount;
    simulatedMs += report.simulatedMs;
    calls += report.callCount;
    lockAcquisitions += report.lockAcquisitions;
    fencedWrites += report.fencedWrites;
  }
  console.log(
    `${count} seeds, ${simulatedMs / 1_000} s simulated, ${calls} calls, ${faults} faults, ${lockAcquisitions} locks`,
  );
  // Some holders must have written after losing their lock, or fencing was not tested.
  if (profile === 'usual' && count >= 4) {
    expect(lockAcquisitions).toBeGreaterThan(10 * count);
    expect(fencedWrites).toBeGreaterThan(0);
  }
});

// `scenarios/health.test.ts` runs the profile `degraded`.
test.each(Object.keys(profiles).filter((name) => name !== 'degraded'))(
  'profile %s runs',
  { tags: ['slow'] },
  (name) => {
    const report = runFaultPlan(generateFaultPlan(5n, name));
    expect(report.callCount).toBeGreaterThan(1_000);
    expect(report.faultCount > 0).toBe(name !== 'quiet');
    expect(report.faults.has('bump')).toBe(name === 'restored');
    expect(report.denied > 0).toBe(name === 'users');
  },
);

test.each(['usual', 'leases'])('a short run of profile %s violates no invariant', (name) => {
  expect(runFaultPlan({ ...generateFaultPlan(9n, name), faultsMs: 15_000 }).faultCount).toBeGreaterThan(0);
});

test('a fault plan runs deterministically, also after encoding and decoding', { tags: ['slow'] }, () => {
  const plan = { ...generateFaultPlan(77n), faultsMs: 15_000 };
  const { plan: _, ...report } = runFaultPlan(plan);
  const { plan: __, ...again } = runFaultPlan(decodeFaultPlan(encodeFaultPlan(plan)));
  expect(again).toEqual(report);
});
