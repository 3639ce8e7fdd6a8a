/** Finds the job that a name stands for, and formats its schedule and runs as the rows that `leasectl why` prints. */

import { formatIdentity } from '../../client/listing/identity.ts';
import {
  activePause,
  formatOccurrence,
  formatResult,
  type JobInfo,
  jobStatus,
  toJobInfo,
} from '../../client/listing/job-status.ts';
import {
  decodeJobRecord,
  decodeScheduleValue,
  type JobRecord,
  type JobRun,
  jobLockName,
  jobRecordKey,
  jobScheduleKey,
  noSchedule,
  parseJobKey,
} from '../../client/listing/jobs.ts';
import { formatDuration, formatTimestamp, type Row } from './rows.ts';

/** Resolves to undefined if the key does not exist, or if the user may not read it. */
export type ValueReader = (key: string) => Promise<Uint8Array | undefined>;

interface StoredJob {
  readonly lock: string;
  readonly record: JobRecord | undefined;
  readonly info: JobInfo;
}

/** Bounds the reads for a name with many slashes. */
const namespacesMax = 8;

/**
 * Returns the job with this name, if it has run or has a schedule. The name may be that of its lock, or begin with a
 * namespace that ends in a slash.
 */
export async function findJob(name: string, readValue: ValueReader): Promise<StoredJob | undefined> {
  const starts = [0, ...[...name.matchAll(/\//g)].map(({ index }) => index + 1)].slice(0, namespacesMax);
  for (const lock of [name, ...starts.map((start) => name.slice(0, start) + jobLockName(name.slice(start)))]) {
    const job = await readJob(lock, readValue);
    if (job !== undefined) return job;
  }
  return undefined;
}

/** Returns undefined unless the lock is a job's. `tokens` are those of the lock's keys, and show if a run is lost. */
export async function readJob(
  lock: string,
  readValue: ValueReader,
  tokens?: readonly bigint[],
): Promise<StoredJob | undefined> {
  const key = parseJobKey(lock + jobRecordKey('').slice(jobLockName('').length));
  if (key === undefined) return undefined;
  const [recordValue, scheduleValue] = await Promise.all(
    [jobRecordKey, jobScheduleKey].map((keyOf) => readValue(key.namespace + keyOf(key.name))),
  );
  const record = recordValue && decodeJobRecord(recordValue, tokens);
  const schedule = scheduleValue && decodeScheduleValue(scheduleValue);
  return (record ?? schedule) && { lock, record, info: toJobInfo(key, record, schedule ?? noSchedule) };
}

/** `suggest` returns the given command of leasectl for this job. */
export function jobRows(
  { lock, info }: StoredJob,
  nowMs: number,
  suggest: (command: string) => string,
): readonly Row[] {
  const { name, schedule, pauses, runs } = info;
  const rows: Row[] = [
    [
      `job ${name}`,
      `runs under the lock ${lock}; ${runs.length > 0 ? 'its latest run is first' : 'it has not run yet'}`,
    ],
    ['  status', describeStatus(info, nowMs, suggest)],
  ];
  if (schedule !== undefined) {
    const pause = activePause(pauses, nowMs);
    const isExpected = pause === undefined || pause.untilMs !== undefined;
    const [time, leftMs] = [formatTimestamp(schedule.nextMs, nowMs), schedule.nextMs - nowMs];
    const distance = leftMs > 0 ? `in ${formatDuration(leftMs)}` : `${formatDuration(-leftMs)} ago`;
    rows.push(['  expression', `${schedule.cron} in ${schedule.timeZone}`]);
    if (isExpected) rows.push([leftMs > 0 ? '  next' : '  due', `at ${time} (${distance})`]);
  }
  return [...rows, ...runs.map((run): Row => ['  run', describeRun(run, nowMs)])];
}

function describeStatus(job: JobInfo, nowMs: number, suggest: (command: string) => string): string {
  const pause = activePause(job.pauses, nowMs);
  if (pause !== undefined) {
    const until = pause.untilMs === undefined ? '' : ` until ${formatTimestamp(pause.untilMs, nowMs)}`;
    const why = pause.why === undefined ? '' : ` (${pause.why})`;
    return `paused${until} by ${pause.by}${why}; ${suggest('job resume')} ends the pause`;
  }
  const status = jobStatus(job, nowMs);
  if (status === 'failed') {
    return `failed for ${formatOccurrence(job.failed)}; ${suggest('job show')} has its runs`;
  }
  if (status === 'missed') return 'missed: its latest time was given up, or may not have run';
  if (status !== 'overdue') return status;
  const [last] = job.runs;
  if (last?.result === 'running') return 'overdue: its latest run has not ended, and the next one waits for it';
  const hung = last?.result === 'lost' ? `, or restart ${formatIdentity(last)} if its lost run still hangs` : '';
  return `overdue: no instance has started it; start one${hung}. If the job was removed, run ${suggest('unschedule')}`;
}

function describeRun(run: JobRun, nowMs: number): string {
  const { occurrence, attempt, result, error, token, startedAt, duration } = run;
  const outcome =
    result === 'lost' && error === undefined ? 'lost: its lock ended before it recorded a result' : formatResult(run);
  const details = [
    `${occurrence}${attempt > 1 ? ` (attempt ${attempt})` : ''}`,
    `started at ${formatTimestamp(startedAt, nowMs)} by ${formatIdentity(run)} with the token ${token}`,
    ...(duration === undefined ? [] : [`took ${formatDuration(duration)}`]),
  ];
  return `${details.join(', ')}; ${outcome}`;
}
