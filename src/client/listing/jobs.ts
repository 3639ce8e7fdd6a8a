/**
 * The keys and the record of a job that runs once per occurrence (docs/develop/jobs.md#key-layout), and the table of
 * jobs that `leasectl jobs` and the console show.
 */

import { escapeControls } from './escape.ts';
import { formatIdentity } from './identity.ts';
import type { StoredKey } from './queues.ts';
import { decodeUtf8 } from './text.ts';

/** One run of a job. */
export interface JobRun {
  /** The caller's `occurrence`, or the start of the period in UTC, such as `2027-01-04T03:00:00.000Z`. */
  readonly occurrence: string;
  /** 1, or more if `retry` repeated the occurrence. */
  readonly attempt: number;
  /** `lost`: the process crashed, or lost the job's lock, before it recorded a result. */
  readonly result: 'running' | 'succeeded' | 'failed' | 'lost';
  /** The start of the error's message, if the run recorded one. */
  readonly error: string | undefined;
  /** Its fencing token. */
  readonly token: bigint;
  readonly host: string;
  readonly pid: number;
  readonly label: string | undefined;
  /** Milliseconds since 1970, on the clock of `host`. */
  readonly startedAt: number;
  /** In milliseconds. Undefined until the run has recorded its result. */
  readonly duration: number | undefined;
}

export interface StartedOccurrence {
  /** That of its latest run. */
  readonly attempt: number;
  readonly succeeded: boolean;
}

export interface NamedOccurrence extends StartedOccurrence {
  readonly occurrence: string;
}

/** The latest period that was started. */
export interface PeriodRecord extends StartedOccurrence {
  /** Milliseconds since 1970, like `timeMs`. */
  readonly startMs: number;
  /** The job's time (see client/once/job-time.ts) when the start was recorded, just before `lease` was granted. */
  readonly timeMs: number;
  /**
   * In decimal; 0 if the cluster has a time of its own. It is never renewed, so its remaining TTL shows how much time
   * has passed since `timeMs`.
   */
  readonly lease: string;
  /** The host from whose clock `timeMs` derives. */
  readonly clockHost: string;
  /** The job's time at the call that made the first attempt. */
  readonly calledMs?: number | undefined;
  /** That call came about one period after that of the period before. */
  readonly isRegular?: boolean | undefined;
  /** The start of the latest earlier period that has succeeded. */
  readonly succeededMs?: number | undefined;
}

export interface JobRecord {
  readonly lastRun: JobRun;
  readonly period?: PeriodRecord | undefined;
  /** The latest named occurrences that were started, oldest first. Each earlier one has a key of its own. */
  readonly named: readonly NamedOccurrence[];
}

export interface JobInfo {
  readonly name: string;
  readonly lastRun: JobRun;
}

/** The start of every job's keys. */
export const jobKeyPrefix = 'once:';
const recordSuffix = ':last';
const results: readonly unknown[] = ['running', 'succeeded', 'failed', 'lost'];

/** Slashes are escaped, so that the keys of the job `a/b` are not under the lock of `a`. */
export function jobLockName(name: string): string {
  return jobKeyPrefix + name.replaceAll('%', '%25').replaceAll('/', '%2F');
}

export function jobRecordKey(name: string): string {
  return jobLockName(name) + recordSuffix;
}

/** Precedes the names of the occurrences that have left the record. No escaped name contains `%r`. */
export function jobArchivePrefix(name: string): string {
  return `${jobLockName(name)}%ran/`;
}

export function encodeJobRecord({ lastRun, ...rest }: JobRecord): string {
  return JSON.stringify({ client: 'leasehold', lastRun: { ...lastRun, token: String(lastRun.token) }, ...rest });
}

/**
 * Returns undefined if the value is not a job's record. A run whose token is not among `lockTokens`, those of the keys
 * of the job's lock, is no longer running.
 */
export function decodeJobRecord(value: Uint8Array, lockTokens: readonly bigint[]): JobRecord | undefined {
  try {
    const { client, lastRun, period, named } = JSON.parse(decodeUtf8(value));
    const { occurrence, attempt, result, error = '', host, pid, label = '', startedAt, duration = 0 } = lastRun;
    const { startMs = 0, timeMs = 0, lease = '0', clockHost = '', calledMs = 0, succeededMs = 0 } = period ?? {};
    const isValid =
      client === 'leasehold' &&
      results.includes(result) &&
      [occurrence, error, host, label, clockHost].every((text) => typeof text === 'string') &&
      [attempt, pid, duration, calledMs, succeededMs].every(Number.isFinite) &&
      [startedAt, startMs, timeMs].every((ms) => Number.isFinite(ms) && !Number.isNaN(new Date(ms).getTime())) &&
      /^\d+$/.test(lease) &&
      named.every((each: { readonly occurrence: unknown }) => typeof each.occurrence === 'string');
    if (!isValid) return undefined;
    const token = BigInt(lastRun.token);
    const isLost = result === 'running' && !lockTokens.includes(token);
    return { lastRun: { ...lastRun, token, result: isLost ? 'lost' : result }, period: period ?? undefined, named };
  } catch {
    return undefined;
  }
}

/** Finds the jobs among the keys that begin with `namespace` and `jobKeyPrefix`, read at one revision. */
export function listJobs(keys: readonly StoredKey[], namespace: string): readonly JobInfo[] {
  const texts = keys.map(({ key, value, createRevision }) => ({
    value,
    createRevision,
    text: decodeUtf8(key).slice(namespace.length),
  }));
  const lockTokens = new Map<string, bigint[]>();
  for (const { text, createRevision } of texts) {
    const [lock = '', suffix] = text.split('/');
    if (suffix !== undefined && !lock.endsWith('%ran')) {
      lockTokens.set(lock, [...(lockTokens.get(lock) ?? []), createRevision]);
    }
  }
  return texts.flatMap(({ text, value }) => {
    const lock = text.slice(0, -recordSuffix.length);
    const record = text.endsWith(recordSuffix) ? decodeJobRecord(value, lockTokens.get(lock) ?? []) : undefined;
    const name = lock.slice(jobKeyPrefix.length).replaceAll('%2F', '/').replaceAll('%25', '%');
    return record === undefined ? [] : [{ name, lastRun: record.lastRun }];
  });
}

/** The cells are the name, occurrence, start in UTC, duration, process and result. */
export function jobRow({ name, lastRun }: JobInfo, formatDuration: (ms: number) => string): readonly string[] {
  const { occurrence, attempt, result, error, startedAt, duration } = lastRun;
  return [
    name,
    occurrence.replace(/\.000Z$/, 'Z') + (attempt > 1 ? ` (attempt ${attempt})` : ''),
    new Date(startedAt).toISOString().replace(/\.\d+Z$/, 'Z'),
    duration === undefined ? '-' : formatDuration(duration),
    formatIdentity(lastRun),
    error === undefined ? result : `${result}: ${error}`,
  ].map((cell) => escapeControls(cell));
}
