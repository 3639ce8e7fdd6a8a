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
  /** The job has run by a cron expression, and an operator has removed its schedule. */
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
  const { period, lastRun } = record ?? {};
  // The last run was for the record's `period`. That serves both `every` and `cron`, but only `every` sets `calledMs`.
  const ranByCron = period?.calledMs === undefined && period?.startMs === Date.parse(lastRun?.occurrence ?? '');
  const isRemoved = ranByCron && scheduled === undefined;
  return { namespace, name, runs, schedule: scheduled, pauses, isRemoved, ...findFailure(record, runs) };
}

/**
 * Normally the last run that has ended decides. But if Tuesday's run has failed, and a backfill for Monday then
 * succeeds, Tuesday is still undone. So a failure of the latest time is reported despite later runs of earlier times.
 */
function findFailure(record: JobRecord | undefined, runs: readonly JobRun[]): Pick<JobInfo, 'latestMs' | 'failed'> {
  const { period, named = [], lastRun } = record ?? {};
  // Latest first. A time may be listed twice, by its name and as the period, and a success then comes first.
  const times = [
    ...named.map(({ occurrence, succeeded }) => ({ startMs: parseTimeMs(occurrence) ?? 0, succeeded })),
    ...(period === undefined ? [] : [period]),
  ].sort((a, b) => b.startMs - a.startMs || Number(b.succeeded) - Number(a.succeeded));
  const latestMs = times[0]?.startMs;
  // A first attempt in progress is recorded as not succeeded, but has not failed either.
  const runningMs =
    lastRun?.result === 'running' && lastRun.attempt === 1 ? parseTimeMs(lastRun.occurrence) : undefined;
  const latestEndedTime = times.find(({ startMs }) => startMs !== runningMs);
  const lastEndedRun = runs.find(({ result }) => result !== 'running');
  if (lastEndedRun === undefined) return { latestMs, failed: undefined };
  const lastMs = parseTimeMs(lastEndedRun.occurrence);
  // The latest time has failed, and the last run was a backfill.
  if (latestEndedTime?.succeeded === false && lastMs !== undefined && lastMs < latestEndedTime.startMs) {
    return { latestMs, failed: new Date(latestEndedTime.startMs).toISOString() };
  }
  return { latestMs, failed: lastEndedRun.result === 'succeeded' ? undefined : lastEndedRun.occurrence };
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
  return last?.isResumed !== true && nowMs < (last?.untilMs ?? Number.POSITIVE_INFINITY) ? last : undefined;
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

/** The job's last runs, latest first. The missed times are among them, unless a full record has only later runs. */
export function jobHistory({ runs, schedule }: JobInfo): readonly (JobRun | MissedTimes)[] {
  const missed = schedule?.missed;
  if (missed === undefined) return runs;
  const laterCount = runs.filter((run) => isAfterMissed(run, missed)).length;
  return laterCount > earlierRunsMax ? runs : [...runs.slice(0, laterCount), missed, ...runs.slice(laterCount)];
}

/** The cells are the name with its namespace, the status, next time and earlier results, and those of `runCells`. */
export function jobRow(job: JobInfo, nowMs: number, formatDuration: (ms: number) => string): readonly string[] {
  const [last, ...earlier] = jobHistory(job);
  const pause = activePause(job.pauses, nowMs);
  const expectsRun = pause === undefined || pause.untilMs !== undefined;
  const formatEarlier = (each: JobRun | MissedTimes): string =>
    'result' in each ? each.result.replace('succeeded', 'ok') : each.isUnknown ? 'unknown' : 'missed';
  const [status, cells] = [jobStatus(job, nowMs), runCells(last, formatDuration)];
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
