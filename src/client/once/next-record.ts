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
import {
  earlierRunsMax,
  type JobRecord,
  type JobRun,
  type NamedOccurrence,
  type PeriodRecord,
} from '../listing/jobs.ts';
import type { Cron } from './cron.ts';
import { findStarted, runsOf, withLatestPeriod, withNamed } from './history.ts';
import type { JobState } from './job-keys.ts';
import { type Occurrence, periodHistory } from './occurrences.ts';

/** Which of the options `every`, `cron` and `occurrence` the caller has given. `calledMs` is by the job's time. */
export type Timing =
  | { readonly type: 'every'; readonly everyMs: number; readonly calledMs: number }
  | { readonly type: 'cron'; readonly cron: Cron }
  | { readonly type: 'named' };

/** The job's time at a start (job-time.ts). */
export type Stamp = Pick<PeriodRecord, 'timeMs' | 'lease' | 'clockHost'>;

interface NewRun {
  /** The job's keys before the start. */
  readonly state: JobState;
  readonly occurrence: Occurrence;
  readonly timing: Timing;
  readonly run: JobRun;
  /** By default, the time at which the run starts. */
  readonly stamp: Stamp | undefined;
  /** The record's last run is a start whose job never ran, so it is not kept among the earlier runs. */
  readonly replacesLastRun: boolean;
}

/** Returns the record with the new run, and any named occurrence that no longer fits and must move to the archive. */
export function nextRecord(start: NewRun): {
  readonly record: JobRecord;
  readonly evicted?: NamedOccurrence | undefined;
} {
  const { state, occurrence, run, replacesLastRun } = start;
  const { period, past, named = [] } = state.record ?? {};
  const earlier = runsOf(state.record).slice(replacesLastRun ? 1 : 0);
  const record = { lastRun: run, earlier: earlier.slice(0, earlierRunsMax), period, past, named };
  if (occurrence.startMs !== undefined) return { record: { ...record, ...nextPeriod(start, occurrence.startMs) } };
  // An operator can force another run of an occurrence that has succeeded. That success must stay in the record.
  const hasSucceeded = findStarted(occurrence, state)?.succeeded === true;
  const names = withNamed(named, run, hasSucceeded);
  return { record: { ...record, named: names.named }, evicted: names.evicted };
}

function nextPeriod(start: NewRun, startMs: number): Pick<JobRecord, 'period' | 'past'> {
  const { state, timing, run, stamp = { timeMs: run.startedAt, lease: '0', clockHost: run.host } } = start;
  const { record } = state;
  const last = record?.period;
  const isNewPeriod = startMs !== last?.startMs;
  const started = { startMs, attempt: run.attempt, succeeded: false, ...stamp };
  if (timing.type === 'every') {
    // Later calls must find the job's time even if their clock is wrong, so every attempt records its stamp.
    return {
      period: { ...started, ...periodHistory(startMs, timing, last) },
      past: isNewPeriod ? withLatestPeriod(record, timing.everyMs) : record?.past,
    };
  }
  if (timing.type === 'cron' && isNewPeriod) {
    return {
      period: { ...started, ...periodHistory(startMs, undefined, last) },
      past: withLatestPeriod(record, timing.cron),
    };
  }
  // A further attempt at the latest period. An operator can force one after a success, so `succeeded` is kept.
  return { period: last && { ...last, attempt: run.attempt }, past: record?.past };
}
