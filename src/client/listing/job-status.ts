/** Tells an operator how a job is doing: in `leasectl jobs`, in the console and in the members' metrics. */

import { escapeControls } from './escape.ts';
import { formatIdentity } from './identity.ts';
import { earlierRunsMax, type JobRun, type ScheduleRecord } from './jobs.ts';

export interface JobInfo {
  readonly namespace: string;
  readonly name: string;
  /** Latest first. Empty if the job has a schedule, but has not run yet. */
  readonly runs: readonly JobRun[];
  readonly schedule: ScheduleRecord | undefined;
}

/**
 * - `overdue`: a scheduled time has passed, and no instance has started it.
 * - `missed`: it is too late for the latest scheduled time.
 * - `failed`: the last run that has ended failed or was lost. A job that always fails therefore keeps this status.
 */
export type JobStatus = 'ok' | 'overdue' | 'missed' | 'failed';

export const jobStatuses: readonly JobStatus[] = ['ok', 'overdue', 'missed', 'failed'];
/** A scheduled time is overdue after this long. */
export const overdueMs = 60_000;
/** A job without a schedule may never run again, so its failure counts only this long. */
const failureMsMax = 86_400_000;

export function jobStatus({ runs, schedule }: Pick<JobInfo, 'runs' | 'schedule'>, nowMs: number): JobStatus {
  if (schedule !== undefined && nowMs > schedule.nextMs + overdueMs) return 'overdue';
  if (schedule?.missed !== undefined && !isAfterMissed(runs[0], schedule.missed)) return 'missed';
  const last = runs.find(({ result }) => result !== 'running');
  if (last === undefined || last.result === 'succeeded') return 'ok';
  return schedule !== undefined || nowMs < last.startedAt + (last.duration ?? 0) + failureMsMax ? 'failed' : 'ok';
}

type Missed = NonNullable<ScheduleRecord['missed']>;

function isAfterMissed(run: JobRun | undefined, { toMs }: Missed): boolean {
  return run !== undefined && Date.parse(run.occurrence) >= toMs;
}

export function formatMissed({ fromMs, toMs }: Missed): string {
  return `missed ${formatTime(fromMs)}${toMs > fromMs ? ` to ${formatTime(toMs)}` : ''}`;
}

/** The job's last runs, latest first, with the missed times among them. */
export function jobHistory({ runs, schedule }: JobInfo): readonly (JobRun | Missed)[] {
  const missed = schedule?.missed;
  if (missed === undefined) return runs;
  const laterCount = runs.filter((run) => isAfterMissed(run, missed)).length;
  return laterCount > earlierRunsMax ? runs : [...runs.slice(0, laterCount), missed, ...runs.slice(laterCount)];
}

/** The cells are the name with its namespace, the status, next time and earlier results, and those of `runCells`. */
export function jobRow(job: JobInfo, nowMs: number, formatDuration: (ms: number) => string): readonly string[] {
  const [last, ...earlier] = jobHistory(job);
  return [
    escapeControls(job.namespace + job.name),
    jobStatus(job, nowMs),
    job.schedule === undefined ? '-' : formatTime(job.schedule.nextMs),
    earlier.map((each) => ('result' in each ? each.result.replace('succeeded', 'ok') : 'missed')).join(' ') || '-',
    ...runCells(last, formatDuration),
  ];
}

/** The cells are the occurrence, start in UTC, duration, process and result. */
export function runCells(run: JobRun | Missed | undefined, formatDuration: (ms: number) => string): readonly string[] {
  if (run === undefined) return ['-', '-', '-', '-', 'not run yet'];
  if (!('result' in run)) return [formatTime(run.toMs), '-', '-', '-', formatMissed(run)];
  const { occurrence, attempt, result, error, startedAt, duration } = run;
  return [
    occurrence.replace(/\.000Z$/, 'Z') + (attempt > 1 ? ` (attempt ${attempt})` : ''),
    formatTime(startedAt),
    duration === undefined ? '-' : formatDuration(duration),
    formatIdentity(run),
    error === undefined ? result : `${result}: ${error}`,
  ].map((cell) => escapeControls(cell));
}

function formatTime(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z');
}
