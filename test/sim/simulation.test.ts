/**
 * Runs the full node under random faults, with all checks and every profile. To run other seeds, use `SEED=0x… SEEDS=n
 * PROFILE=… npx vitest run test/sim/simulation.test.ts`. A failure prints its seed.
 */
import { expect, test } from 'vitest';
import { runSchedule } from './run.ts';
import { generateSchedule } from './schedule/generate.ts';
import { profiles } from './schedule/profiles.ts';
import { decodeSchedule, encodeSchedule } from './schedule/schedule.ts';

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
    const report = runSchedule(generateSchedule(first + BigInt(i), profile));
    if (profile === 'usual') {
      // Guard against runs that are too uneventful to find bugs.
      expect(report.callCount).toBeGreaterThanOrEqual(3_000);
      expect(report.faultCount).toBeGreaterThanOrEqual(20);
      expect(report.schedule.faultsMs).toBeGreaterThanOrEqual(60_000);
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
    const report = runSchedule(generateSchedule(5n, name));
    expect(report.callCount).toBeGreaterThan(1_000);
    expect(report.faultCount > 0).toBe(name !== 'quiet');
    expect(report.faults.has('bump')).toBe(name === 'restored');
    expect(report.denied > 0).toBe(name === 'users');
  },
);

test.each(['usual', 'leases'])('a short run of profile %s violates no invariant', (name) => {
  expect(runSchedule({ ...generateSchedule(9n, name), faultsMs: 15_000 }).faultCount).toBeGreaterThan(0);
});

test('a schedule runs deterministically, also after encoding and decoding', { tags: ['slow'] }, () => {
  const schedule = { ...generateSchedule(77n), faultsMs: 15_000 };
  const { schedule: _, ...report } = runSchedule(schedule);
  const { schedule: __, ...again } = runSchedule(decodeSchedule(encodeSchedule(schedule)));
  expect(again).toEqual(report);
});
