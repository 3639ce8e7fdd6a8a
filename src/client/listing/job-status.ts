/**
 * Tells an operator how a job is doing: in `leasectl jobs`, in the console and in the members' metrics. `toJobInfo`
 * summarizes the job's record and schedule (jobs.ts explains them), `jobStatus` judges the summary, and the rest
 * formats it. A *time* is an occurrence that stands for an instant, such as Monday's 02:30. Runs need not be in the
 * order of their times: a *backfill* runs an earlier time, and the record lists it as a named occurrence.
 */

import { escapeControls } from './escape.ts';
import { formatIdentity } from './identity.ts';
import {
  earlierRunsMax,
  type JobRecord,
  type JobRun,
  type MissedTimes,
  type Pause,
  parseTimeMs,
  type ScheduleRecord,
  type ScheduleValue,
} from './jobs.ts';

export interface JobInfo {
  readonly namespace: string;
  readonly name: string;
  /** Latest first. Empty if the job has a schedule, but has not run yet. */
  readonly runs: readonly JobRun[];
  readonly schedule: ScheduleRecord | undefined;
  readonly pauses: readonly Pause[];
  /** The job's last run was by a cron expression, and an operator has removed its schedule. */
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
  const isRemoved = record !== undefined && wasLastRunByCron(record) && scheduled === undefined;
  const times = startedTimes(record);
  const failed = findFailure(times, runs);
  return { namespace, name, runs, schedule: scheduled, pauses, isRemoved, latestMs: times[0]?.startMs, failed };
}

/** `period` has the latest time of either `every` or `cron`. Only `every` sets its `calledMs`. */
function wasLastRunByCron({ period, lastRun }: JobRecord): boolean {
  return period !== undefined && period.calledMs === undefined && period.startMs === Date.parse(lastRun.occurrence);
}

interface StartedTime {
  readonly startMs: number;
  readonly succeeded: boolean;
}

/**
 * Latest first. A time may be listed twice, by its name and as the period, and a success then comes first. A name that
 * is no time gets 0, so that no run counts as a backfill before it.
 */
function startedTimes(record: JobRecord | undefined): readonly StartedTime[] {
  const { period, named = [] } = record ?? {};
  return [
    ...named.map(({ occurrence, succeeded }) => ({ startMs: parseTimeMs(occurrence) ?? 0, succeeded })),
    ...(period === undefined ? [] : [period]),
  ].sort((a, b) => b.startMs - a.startMs || Number(b.succeeded) - Number(a.succeeded));
}

/**
 * Returns the occurrence to report as failed. The last run that has ended decides, unless it was a backfill and the
 * latest time is still undone:
 *
 * | Runs, in the order in which they were made | Reported |
 * |--------------------------------------------|----------|
 * | Monday fails, Tuesday succeeds             | nothing  |
 * | Tuesday succeeds, Monday's backfill fails  | Monday   |
 * | Tuesday fails, Monday's backfill succeeds  | Tuesday  |
 */
function findFailure(times: readonly StartedTime[], runs: readonly JobRun[]): string | undefined {
  const ended = runs.find(({ result }) => result !== 'running');
  if (ended === undefined) return undefined;
  const undoneMs = latestTimeIfFailed(times, runs[0]);
  const endedForMs = parseTimeMs(ended.occurrence);
  if (undoneMs !== undefined && endedForMs !== undefined && endedForMs < undoneMs) {
    return new Date(undoneMs).toISOString();
  }
  return ended.result === 'succeeded' ? undefined : ended.occurrence;
}

/** A time whose first attempt is in progress is passed over. It is recorded as not succeeded, but has not failed. */
function latestTimeIfFailed(times: readonly StartedTime[], lastRun: JobRun | undefined): number | undefined {
  const isFirstAttemptRunning = lastRun?.result === 'running' && lastRun.attempt === 1;
  const runningMs = isFirstAttemptRunning ? parseTimeMs(lastRun.occurrence) : undefined;
  const latest = times.find(({ startMs }) => startMs !== runningMs);
  return latest?.succeeded === false ? latest.startMs : undefined;
}

/**
 * - `paused`: an operator has paused it.
 * - `overdue`: a scheduled time has passed, and no instance has started it.
 * - `missed`: it is too late for the latest scheduled time, or a recovery has left its fate unknown.
 * - `failed`: the last run that has ended failed or was lost, or was a backfill after a later time that did.
 */
export type JobStatus = 'ok' | 'paused' | 'overdue' | 'missed' | 'failed';

export const jobStatuses: readonly JobStatus[] = ['ok', 'paused', 'overdue', 'missed', 'failed'];
/** A scheduled time is overdue after this long. */
export const overdueMs = 60_000;
/** A job without a schedule may never run again, so its failure counts only this long. */
const failureMsMax = 86_400_000;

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
  const last = runs.find(({ result }) => result !== 'running');
  if (last === undefined || failed === undefined || isRemoved) return 'ok';
  return schedule !== undefined || nowMs < last.startedAt + (last.duration ?? 0) + failureMsMax ? 'failed' : 'ok';
}

/** Whether the run is listed as later than the missed times: it is for a later time, or a backfill made after them. */
function isAfterMissed(run: JobRun | undefined, { toMs }: MissedTimes): boolean {
  return run !== undefined && (Date.parse(run.occurrence) >= toMs || run.startedAt > toMs);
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
  return laterCount > earlierRunsMax ? runs : [...runs.slice(0, laterCount), missed, ...runs.slice(laterCount)];
}

/**
 * Returns the name, status, next time and earlier results, followed by `runCells` of the last run. For example:
 * `shop/backup`, `ok`, `2027-01-05T02:30:00Z`, `ok failed ok`, …
 */
export function jobRow(job: JobInfo, nowMs: number, formatDuration: (ms: number) => string): readonly string[] {
  const [last, ...earlier] = jobHistory(job);
  const pause = activePause(job.pauses, nowMs);
  const expectsRun = pause === undefined || pause.untilMs !== undefined;
  const formatEarlier = (each: JobRun | MissedTimes): string =>
    'result' in each ? each.result.replace('succeeded', 'ok') : each.isUnknown ? 'unknown' : 'missed';
  const status = jobStatus(job, nowMs);
  const cells = runCells(last, formatDuration);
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
