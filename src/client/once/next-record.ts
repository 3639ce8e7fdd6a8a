/**
 * Derives the job's record (../listing/jobs.ts) that shows the start of a run.
 *
 * An *occurrence* is what the job runs once for. It is either a name that the caller gives, or a *period*, which has a
 * `startMs`: an interval of the option `every`, or a time of a cron expression. A start changes the job's *record*,
 * here that of an hourly job which starts 11:00:
 *
 *     field     contains                 before           after
 *     lastRun   the latest run           10:00            11:00, running
 *     earlier   a few runs before it     09:00, 08:00     10:00, 09:00, 08:00
 *     period    the latest period        10:00            11:00, attempt 1
 *     past      the periods before it    08:00 to 09:00   08:00 to 10:00
 *     named     the recent names         unchanged; the start of a name changes this instead of `period` and `past`
 *
 * When `named` is full, its oldest name moves to a key of its own, in the job's *archive*.
 */
import { earlierRunsMax, type JobRecord, type JobRun, type NamedOccurrence } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Cron } from './cron.ts';
import { findStarted, runsOf, withLatestPeriod, withNamed } from './history.ts';
import type { JobTime } from './job-time.ts';
import { type Occurrence, periodHistory } from './occurrences.ts';
import type { JobState } from './record.ts';

/** Which of the options `every`, `cron` and `occurrence` the caller has given. */
export type Timing =
  | { readonly type: 'every'; readonly jobTime: JobTime }
  | { readonly type: 'cron'; readonly cron: Cron }
  | { readonly type: 'named' };

export interface Start {
  /** The job's keys before the start. */
  readonly state: JobState;
  readonly occurrence: Occurrence;
  readonly timing: Timing;
  readonly run: JobRun;
  /** The record's last run is a start whose job never ran, so it is not kept among the earlier runs. */
  readonly replacesLastRun: boolean;
}

/** Returns the record with the new run, and any named occurrence that no longer fits and must move to the archive. */
export async function nextRecord(
  start: Start,
  settings: CallSettings,
): Promise<{ readonly record: JobRecord; readonly evicted?: NamedOccurrence | undefined }> {
  const { state, occurrence, run, replacesLastRun } = start;
  const { period, past, named = [] } = state.record ?? {};
  const earlier = runsOf(state.record).slice(replacesLastRun ? 1 : 0);
  const record = { lastRun: run, earlier: earlier.slice(0, earlierRunsMax), period, past, named };
  if (occurrence.startMs !== undefined) {
    return { record: { ...record, ...(await nextPeriod(start, occurrence.startMs, settings)) } };
  }
  // An operator can force another run of an occurrence that has succeeded. That success must stay in the record.
  const hasSucceeded = findStarted(occurrence, state)?.succeeded === true;
  const names = withNamed(named, run, hasSucceeded);
  return { record: { ...record, named: names.named }, evicted: names.evicted };
}

async function nextPeriod(
  { state: { record }, timing, run }: Start,
  startMs: number,
  settings: CallSettings,
): Promise<Pick<JobRecord, 'period' | 'past'>> {
  const last = record?.period;
  const isNewPeriod = startMs !== last?.startMs;
  const started = { startMs, attempt: run.attempt, succeeded: false };
  if (timing.type === 'every') {
    // Later calls must find the job's time even if their clock is wrong, so every attempt records it. On etcd, which
    // reports no clocks, `stamp` also grants a lease whose remaining TTL shows how much time has passed (etcd-time.ts).
    const { jobTime } = timing;
    const stamp = await jobTime.stamp(run.host, settings);
    return {
      period: { ...started, ...stamp, ...periodHistory(startMs, jobTime, last) },
      past: isNewPeriod ? withLatestPeriod(record, jobTime.everyMs) : record?.past,
    };
  }
  if (timing.type === 'cron' && isNewPeriod) {
    const stampWithoutLease = { timeMs: run.startedAt, lease: '0', clockHost: run.host };
    return {
      period: { ...started, ...stampWithoutLease, ...periodHistory(startMs, undefined, last) },
      past: withLatestPeriod(record, timing.cron),
    };
  }
  // A further attempt at the latest period. An operator can force one after a success, so `succeeded` is kept.
  return { period: last && { ...last, attempt: run.attempt }, past: record?.past };
}
