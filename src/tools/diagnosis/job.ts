/** Finds the job that a name stands for, and formats its runs as the rows that `leasectl why` prints. */

import { formatIdentity } from '../../client/listing/identity.ts';
import { decodeJobRecord, type JobRun, jobLockName, jobRecordKey, parseJobKey } from '../../client/listing/jobs.ts';
import { formatDuration, formatTimestamp, type Row } from './rows.ts';

/** Resolves to undefined if the key does not exist, or if the user may not read it. */
export type ValueReader = (key: string) => Promise<Uint8Array | undefined>;

/** Bounds the reads for a name with many slashes. */
const namespacesMax = 8;

/**
 * Returns the lock of the job with this name, if it has run. The name may be that of the lock, or begin with a
 * namespace that ends in a slash.
 */
export async function findJobLock(name: string, readValue: ValueReader): Promise<string | undefined> {
  if ((await readRuns(name, [], readValue)) !== undefined) return name;
  const starts = [0, ...[...name.matchAll(/\//g)].map(({ index }) => index + 1)].slice(0, namespacesMax);
  for (const start of starts) {
    const lock = name.slice(0, start) + jobLockName(name.slice(start));
    if ((await readRuns(lock, [], readValue)) !== undefined) return lock;
  }
  return undefined;
}

/** Returns no rows unless the lock is a job's. `tokens` are those of the lock's keys. */
export async function jobRows(
  lock: string,
  tokens: readonly bigint[],
  readValue: ValueReader,
  nowMs: number,
): Promise<readonly Row[]> {
  const job = await readRuns(lock, tokens, readValue);
  if (job === undefined) return [];
  return [
    [`job ${job.name}`, `runs under the lock ${lock}; its latest run is first`],
    ...job.runs.map((run): Row => ['  run', describeRun(run, nowMs)]),
  ];
}

async function readRuns(
  lock: string,
  tokens: readonly bigint[],
  readValue: ValueReader,
): Promise<{ readonly name: string; readonly runs: readonly JobRun[] } | undefined> {
  const key = lock + jobRecordKey('').slice(jobLockName('').length);
  const name = parseJobKey(key)?.name;
  if (name === undefined) return undefined;
  const value = await readValue(key);
  const record = value && decodeJobRecord(value, tokens);
  return record && { name, runs: [record.lastRun, ...record.earlier] };
}

function describeRun(run: JobRun, nowMs: number): string {
  const { occurrence, attempt, result, error, token, startedAt, duration } = run;
  const outcome =
    result === 'lost' && error === undefined ? 'lost: its lock ended before it recorded a result' : result;
  const details = [
    `${occurrence}${attempt > 1 ? ` (attempt ${attempt})` : ''}`,
    `started at ${formatTimestamp(startedAt, nowMs)} by ${formatIdentity(run)} with the token ${token}`,
    ...(duration === undefined ? [] : [`took ${formatDuration(duration)}`]),
  ];
  return `${details.join(', ')}; ${outcome}${error === undefined ? '' : `: ${error}`}`;
}
