/**
 * Tells an operator how a job is doing: in `leasectl jobs`, in the console and in the members' metrics. `toJobInfo`
 * summarizes the job's record and schedule (jobs.ts explains them), `jobStatus` judges the summary, and the rest
 * formats it. Runs need not be in the order of their times: a *backfill* runs an earlier time by its name, such as
 * `2027-01-04T02:30:00Z`, and the record lists it as a named occurrence.
 */

import { escapeControls } from './escape.ts';
import { formatIdentity } from './identity.ts';
import {
  type CronProgress,
  earlierRunsMax,
  isCronTime,
  type JobRecord,
  type JobRun,
  type MissedTimes,
  type Pause,
  parseTimeMs,
  type ScheduleValue,
} from './jobs.ts';

export interface JobInfo {
  readonly namespace: string;
  readonly name: string;
  /** Latest first. Empty if the job has a schedule, but has not run yet. */
  readonly runs: readonly JobRun[];
  readonly schedule: CronProgress | undefined;
  readonly pauses: readonly Pause[];
  /** An operator has unscheduled the job, so lists leave it out. */
  readonly isRemoved: boolean;
  /** The latest time that was started, whether by a schedule or by its name. */
  readonly latestMs: number | undefined;
  /** The occurrence to report as failed, if any (`findFailure`). */
  readonly failed: string | undefined;
}

export function toJobInfo(
  { namespace, name }: Pick<JobInfo, 'namespace' | 'name'>,
  record: JobRecord | undefined,
  { scheduled, pauses }: ScheduleValue,
): JobInfo {
  const runs = record === undefined ? [] : [record.lastRun, ...record.earlier];
  const isRemoved = scheduled === undefined && record !== undefined && (record.isRemoved ?? wasLastRunByCron(record));
  const times = record === undefined ? [] : startedTimes(record);
  const failed = findFailure(times, runs);
  return { namespace, name, runs, schedule: scheduled, pauses, isRemoved, latestMs: times[0]?.startMs, failed };
}

/** A removal during a run leaves no mark in the record. But a run by `cron` stores a schedule, which is then gone. */
function wasLastRunByCron({ period, lastRun }: JobRecord): boolean {
  const isLastRunOfPeriod = period !== undefined && period.startMs === parseTimeMs(lastRun.occurrence);
  return isLastRunOfPeriod && isCronTime(period);
}

interface StartedTime {
  readonly startMs: number;
  /** `running` only during its first attempt. During a later one, it has already failed or succeeded. */
  readonly state: 'running' | 'succeeded' | 'failed';
}

/** Latest first. A time can be recorded both by its name and as the period, and has succeeded if either says so. */
function startedTimes({ lastRun, period, named }: JobRecord): readonly StartedTime[] {
  const entries = named.flatMap(({ occurrence, succeeded }) => {
    const startMs = parseTimeMs(occurrence);
    return startMs === undefined ? [] : [{ startMs, succeeded }];
  });
  if (period !== undefined) entries.push(period);
  const succeededMs = new Set(entries.filter(({ succeeded }) => succeeded).map(({ startMs }) => startMs));
  const isFirstAttemptRunning = lastRun.result === 'running' && lastRun.attempt === 1;
  const runningMs = isFirstAttemptRunning ? parseTimeMs(lastRun.occurrence) : undefined;
  const stateOf = (startMs: number): StartedTime['state'] => {
    if (startMs === runningMs) return 'running';
    return succeededMs.has(startMs) ? 'succeeded' : 'failed';
  };
  return entries.map(({ startMs }) => ({ startMs, state: stateOf(startMs) })).sort((a, b) => b.startMs - a.startMs);
}

/**
 * Returns the occurrence to report as failed. The last run that has ended decides, unless it was a backfill and the
 * latest time has failed:
 *
 * | Runs, in the order in which they were made | Reported |
 * |--------------------------------------------|----------|
 * | Monday fails, Tuesday succeeds             | nothing  |
 * | Tuesday succeeds, Monday's backfill fails  | Monday   |
 * | Tuesday fails, Monday's backfill succeeds  | Tuesday  |
 */
function findFailure(times: readonly StartedTime[], runs: readonly JobRun[]): string | undefined {
  const run = lastEndedRun(runs);
  if (run === undefined) return undefined;
  const latestEnded = times.find(({ state }) => state !== 'running');
  const followsFailedTime = latestEnded?.state === 'failed' && isBackfill(run, latestEnded);
  if (followsFailedTime) return new Date(latestEnded.startMs).toISOString();
  return run.result === 'succeeded' ? undefined : run.occurrence;
}

function lastEndedRun(runs: readonly JobRun[]): JobRun | undefined {
  return runs.find(({ result }) => result !== 'running');
}

function isBackfill({ occurrence }: JobRun, latest: StartedTime): boolean {
  const timeMs = parseTimeMs(occurrence);
  return timeMs !== undefined && timeMs < latest.startMs;
}

/**
 * - `paused`: an operator has paused it.
 * - `overdue`: a scheduled time has passed, and no instance has started it.
 * - `missed`: it is too late for the latest scheduled time, or a recovery has left its fate unknown.
 * - `failed`: the last run that has ended failed or was lost, or was a backfill after a later time that did.
 */
export type JobStatus = 'ok' | 'paused' | 'overdue' | 'missed' | 'failed';

export const jobStatuses: readonly JobStatus[] = ['ok', 'paused', 'overdue', 'missed', 'failed'];
export const overdueMs = 60_000;
/** A job without a schedule may never run again, so its failure counts only this long. */
const failureMsMax = 86_400_000;
const runsMax = 1 + earlierRunsMax;

export function activePause(pauses: readonly Pause[], nowMs: number): Pause | undefined {
  const last = pauses.at(-1);
  if (last === undefined || last.isResumed === true) return undefined;
  return nowMs < (last.untilMs ?? Number.POSITIVE_INFINITY) ? last : undefined;
}

export function needsAttention(status: JobStatus): boolean {
  return status !== 'ok' && status !== 'paused';
}

export function jobStatus(
  { runs, schedule, pauses, isRemoved, latestMs = 0, failed }: JobInfo,
  nowMs: number,
): JobStatus {
  if (activePause(pauses, nowMs) !== undefined) return 'paused';
  if (schedule !== undefined && nowMs > schedule.nextMs + overdueMs) return 'overdue';
  if (schedule?.missed !== undefined && latestMs < schedule.missed.toMs) return 'missed';
  if (failed === undefined || isRemoved) return 'ok';
  return schedule !== undefined || hasEndedRecently(lastEndedRun(runs), nowMs) ? 'failed' : 'ok';
}

function hasEndedRecently(run: JobRun | undefined, nowMs: number): boolean {
  return run !== undefined && nowMs < run.startedAt + (run.duration ?? 0) + failureMsMax;
}

/** Whether the run is listed as later than the missed times: it is for a later time, or a backfill made after them. */
function isAfterMissed(run: JobRun | undefined, { toMs }: MissedTimes): boolean {
  return run !== undefined && ((parseTimeMs(run.occurrence) ?? 0) >= toMs || run.startedAt > toMs);
}

export function formatMissed({ fromMs, toMs, isUnknown }: MissedTimes): string {
  return `${isUnknown ? 'may or may not have run for' : 'missed'} ${formatTime(fromMs)}${toMs > fromMs ? ` to ${formatTime(toMs)}` : ''}`;
}

/**
 * The job's last runs, latest first, with the missed times in their place. If the record is full and has only later
 * runs, it may have dropped others in between. That place is then unknown, and the missed times are left out.
 */
export function jobHistory({ runs, schedule }: JobInfo): readonly (JobRun | MissedTimes)[] {
  const missed = schedule?.missed;
  if (missed === undefined) return runs;
  const laterCount = runs.filter((run) => isAfterMissed(run, missed)).length;
  const isFullOfLaterRuns = laterCount >= runsMax;
  return isFullOfLaterRuns ? runs : [...runs.slice(0, laterCount), missed, ...runs.slice(laterCount)];
}

/**
 * Returns the name, status, next time and earlier results, followed by `runCells` of the last run. For example:
 * `shop/backup`, `ok`, `2027-01-05T02:30:00Z`, `ok failed ok`, …
 */
export function jobRow(job: JobInfo, nowMs: number, formatDuration: (ms: number) => string): readonly string[] {
  const [shown, ...earlier] = jobHistory(job);
  const pause = activePause(job.pauses, nowMs);
  const expectsRun = pause === undefined || pause.untilMs !== undefined;
  const formatEarlier = (each: JobRun | MissedTimes): string =>
    'result' in each ? each.result.replace('succeeded', 'ok') : each.isUnknown ? 'unknown' : 'missed';
  const status = jobStatus(job, nowMs);
  const cells = runCells(shown, formatDuration);
  // The cells show only the last run. If the status is due to another occurrence, the result names that too.
  const isOtherFailed = status === 'failed' && job.failed !== job.runs[0]?.occurrence;
  return [
    escapeControls(job.namespace + job.name),
    status,
    job.schedule === undefined || !expectsRun ? '-' : formatTime(job.schedule.nextMs),
    earlier.map(formatEarlier).join(' ') || '-',
    ...(isOtherFailed ? cells.with(-1, `${cells.at(-1)}, but ${formatOccurrence(job.failed)} has failed`) : cells),
  ];
}

/** The cells are the occurrence, start in UTC, duration, process and result. */
export function runCells(
  run: JobRun | MissedTimes | undefined,
  formatDuration: (ms: number) => string,
): readonly string[] {
  if (run === undefined) return ['-', '-', '-', '-', 'not run yet'];
  if (!('result' in run)) return [formatTime(run.toMs), '-', '-', '-', formatMissed(run)];
  const { occurrence, attempt, startedAt, duration } = run;
  return [
    formatOccurrence(occurrence) + (attempt > 1 ? ` (attempt ${attempt})` : ''),
    formatTime(startedAt),
    duration === undefined ? '-' : formatDuration(duration),
    escapeControls(formatIdentity(run)),
    escapeControls(formatResult(run)),
  ];
}

/** The result with any error, whose lines are joined. */
export function formatResult({ result, error }: JobRun): string {
  return error === undefined ? result : `${result}: ${error.trim().replace(/\s*[\r\n\t]\s*/g, ' ')}`;
}

export function formatOccurrence(occurrence = ''): string {
  return escapeControls(occurrence.replace(/\.000Z$/, 'Z'));
}

function formatTime(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z');
}
