import { expect, test } from 'vitest';
import { jobHistory, toJobInfo } from '../../src/client/listing/job-status.ts';
import { type JobRun, noSchedule } from '../../src/client/listing/jobs.ts';

const job = { namespace: '', name: 'billing' };
const newYearMs = Date.UTC(2027, 0, 1);

function runOf(occurrence: string, startedAt: number): JobRun {
  const origin = { token: 1n, host: 'a', pid: 1, label: undefined };
  return { occurrence, attempt: 1, result: 'succeeded', error: undefined, startedAt, duration: 1, ...origin };
}

test('a run before the missed times is listed as earlier, even if its name ends in a later year', () => {
  const lastRun = runOf('invoice-2030', newYearMs - 1_000);
  const missed = { fromMs: newYearMs, toMs: newYearMs };
  const scheduled = { cron: '@yearly', timeZone: 'UTC', afterMs: newYearMs, nextMs: Date.UTC(2028, 0, 1), missed };
  const info = toJobInfo(job, { lastRun, earlier: [], named: [] }, { ...noSchedule, scheduled });
  expect(jobHistory(info)).toEqual([missed, lastRun]);
});

test('a run that is named after a date is not taken for a run of a removed schedule', () => {
  const period = { startMs: newYearMs, attempt: 1, succeeded: true, timeMs: newYearMs, lease: '0', clockHost: 'a' };
  const isRemovedAfter = (occurrence: string): boolean =>
    toJobInfo(job, { lastRun: runOf(occurrence, newYearMs), earlier: [], named: [], period }, noSchedule).isRemoved;
  expect(['2027-01-01', '2027-01-01T00:00:00.000Z'].map(isRemovedAfter)).toEqual([false, true]);
});
