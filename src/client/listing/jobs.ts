/**
 * The keys of a job, and the values in them (docs/reference/key-layout.md#jobs). A job has a lock, a *record* of what
 * has run (`JobRecord`), a *schedule* of what is to run (`ScheduleValue`), and an *archive* of older named occurrences.
 *
 * An *occurrence* is what the job runs once for: a period of `every`, a time of a cron expression, or a name that the
 * caller gives. Each run is one *attempt* at an occurrence. Periods and scheduled times start in increasing order, so
 * the record has the latest (`period`) and a summary of the rest (`past`). Names have no order, and are listed singly.
 * Below, a *time* is a period or a scheduled time, and an *instance* is a process that has called `client.schedule`.
 */

import { jobKeyPrefix } from '../../proto/coordination-key.ts';
import { escapeSlashes } from './escape.ts';
import { decodeUtf8 } from './text.ts';

/** One run of a job. */
export interface JobRun {
  /** The caller's `occurrence`, or the scheduled time in UTC, such as `2027-01-04T03:00:00.000Z`. */
  readonly occurrence: string;
  /** 1, or more if the occurrence was repeated. */
  readonly attempt: number;
  /** `lost`: the process crashed, or lost the job's lock, before it recorded a result. */
  readonly result: 'running' | 'succeeded' | 'failed' | 'lost';
  /** The start of the error's message, if the run recorded one. */
  readonly error: string | undefined;
  /** The end of a failed command's error output, or of the `stderr` of the job's error. */
  readonly stderr?: string | undefined;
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
  /** The number of the occurrence's latest attempt, from 1. */
  readonly attempt: number;
  readonly succeeded: boolean;
}

export interface NamedOccurrence extends StartedOccurrence {
  readonly occurrence: string;
}

/** The latest period or scheduled time that was started. */
export interface PeriodRecord extends StartedOccurrence {
  /** Milliseconds since 1970, like `timeMs`. */
  readonly startMs: number;
  /**
   * The *job's time*, which is the caller's clock with a correction (client/once/job-time.ts), when the start was
   * recorded. That was just before `lease` was granted.
   */
  readonly timeMs: number;
  /**
   * A lease ID in decimal, for a job with `every` on etcd; otherwise 0. The lease is never renewed, so its remaining
   * TTL shows how much time has passed since `timeMs`.
   */
  readonly lease: string;
  /** The host from whose clock `timeMs` derives. A warning about a wrong clock names it (client/once/etcd-time.ts). */
  readonly clockHost: string;
  /** With `every`, the job's time at the call that made this period's first attempt. */
  readonly calledMs?: number | undefined;
  /**
   * Whether `calledMs` is about a whole number of periods after that of the previous record, as a scheduler's calls
   * are. `periodOf` in client/once/occurrences.ts uses both fields to place a call near the boundary of two periods.
   */
  readonly isRegular?: boolean | undefined;
  /** The start of the latest earlier period that has succeeded. `stateOf` reports a late call for it as succeeded. */
  readonly succeededMs?: number | undefined;
}

/** The times of a job: those of an expression, or the multiples of a period. */
export type Timetable = { readonly cron: string; readonly timeZone: string } | { readonly everyMs: number };

/** The times that were started before the latest period. */
export interface PastTimes {
  /**
   * Oldest first. A span covers consecutive times, from `fromMs` to `toMs`, with the same `attempt` and `succeeded`.
   */
  readonly spans: readonly (Timetable & StartedOccurrence & { readonly fromMs: number; readonly toMs: number })[];
  /** Only the latest spans are kept, so they do not show whether the times up to this one have run. */
  readonly forgottenMs?: number | undefined;
}

export interface JobRecord {
  readonly lastRun: JobRun;
  /** The runs before it, latest first. */
  readonly earlier: readonly JobRun[];
  readonly period?: PeriodRecord | undefined;
  readonly past?: PastTimes | undefined;
  /** The latest named occurrences that were started, oldest first. Earlier ones are in the archive. */
  readonly named: readonly NamedOccurrence[];
}

/** What the cluster expects of a job that has a cron expression. Times are in milliseconds since 1970. */
export interface ScheduleRecord {
  readonly cron: string;
  readonly timeZone: string;
  /** Each time up to this one has been started or missed, or precedes the schedule. */
  readonly afterMs: number;
  /**
   * The zone's offset from UTC at `afterMs`, according to the writer's time zone data. An instance with other data uses
   * it to avoid running the same local time again (`Cron.lagMs`).
   */
  readonly zoneOffsetMs?: number | undefined;
  /** The expression's first time after `afterMs`, apart from those in a pause that has an end. */
  readonly nextMs: number;
  /** The `catchUp` of `client.schedule`, if it has one. */
  readonly catchUpMs?: number | undefined;
  /** The latest times that did not run, and for which it is now too late. */
  readonly missed?: MissedTimes | undefined;
  /** The `attempts` of the latest instance of `client.schedule`. Undefined if the job only runs by `once`. */
  readonly attempts?: number | undefined;
  /** The value of `afterMs` when the expression last changed. Earlier times belonged to another expression. */
  readonly changedMs?: number | undefined;
}

/** Consecutive times, from the first to the last. */
export interface MissedTimes {
  readonly fromMs: number;
  readonly toMs: number;
  /** The cluster has lost history in a recovery, so these times may have run although the record lacks them. */
  readonly isUnknown?: boolean | undefined;
}

/** The times from `fromMs` and before `untilMs` do not run. */
export interface Pause {
  readonly fromMs: number;
  readonly untilMs?: number | undefined;
  /** The pause was ended by a resume. It is over even for a caller whose clock has not reached `untilMs`. */
  readonly isResumed?: boolean | undefined;
  /** The process that has paused the job. */
  readonly by: string;
  readonly why?: string | undefined;
}

/** An operator's request for one attempt, as from `leasectl job run`. The start of that attempt removes it. */
export interface RunRequest extends Pick<JobRun, 'occurrence' | 'attempt'> {
  /** When the request expires. */
  readonly untilMs: number;
}

/** The value of the schedule's key. A job without an expression has the key only for a pause. */
export interface ScheduleValue {
  readonly scheduled: ScheduleRecord | undefined;
  /** Oldest first. Only the last can be in force; the others have times that the schedule has yet to pass. */
  readonly pauses: readonly Pause[];
  readonly request: RunRequest | undefined;
}

export const noSchedule: ScheduleValue = { scheduled: undefined, pauses: [], request: undefined };

export const earlierRunsMax = 4;
const recordSuffix = ':last';
/** No escaped name contains `%s`, so this key cannot be mistaken for another job's. */
const scheduleSuffix = '%schedule';
const results: readonly unknown[] = ['running', 'succeeded', 'failed', 'lost'];
const timePattern = /^(\d{4}-\d\d-(\d\d))[T ]\d\d:\d\d(:\d\d(\.\d{1,3}0*)?)?(Z|[+-]\d\d:?\d\d)$/i;

/** The time that a name in ISO 8601 stands for, if it has an offset. */
export function parseTimeMs(name: string): number | undefined {
  const [, date, day] = timePattern.exec(name) ?? [];
  // `Date` reads 30 February as a day in March.
  if (date === undefined || new Date(date).getUTCDate() !== Number(day)) return undefined;
  const timeMs = Date.parse(name);
  return Number.isNaN(timeMs) ? undefined : timeMs;
}

/** Slashes are escaped, so that the keys of the job `a/b` are not under the lock of `a`. */
export function jobLockName(name: string): string {
  return jobKeyPrefix + escapeSlashes(name);
}

export function jobRecordKey(name: string): string {
  return jobLockName(name) + recordSuffix;
}

export function jobScheduleKey(name: string): string {
  return jobLockName(name) + scheduleSuffix;
}

/** The parts of the key of a job's record or schedule. */
export interface JobKey {
  readonly namespace: string;
  /** The job's lock, with the namespace. */
  readonly lock: string;
  readonly name: string;
  readonly isSchedule: boolean;
}

/**
 * Returns undefined unless the key has the form of a job's record or schedule. Any text may be a namespace, so other
 * keys can have that form too. Only the value shows that the key is a job's.
 */
export function parseJobKey(key: string): JobKey | undefined {
  const isSchedule = key.endsWith(scheduleSuffix);
  if (!isSchedule && !key.endsWith(recordSuffix)) return undefined;
  const lock = key.slice(0, -(isSchedule ? scheduleSuffix : recordSuffix).length);
  const start = lock.indexOf(jobKeyPrefix, lock.lastIndexOf('/') + 1);
  if (start < 0) return undefined;
  const name = lock
    .slice(start + jobKeyPrefix.length)
    .replaceAll('%2F', '/')
    .replaceAll('%25', '%');
  return { namespace: lock.slice(0, start), lock, name, isSchedule };
}

/** The prefix of the archive's keys. No escaped name contains `%r`, so they cannot be mistaken for another job's. */
export function jobArchivePrefix(name: string): string {
  return `${jobLockName(name)}%ran/`;
}

export function encodeJobRecord({ lastRun, earlier, ...rest }: JobRecord): string {
  const stored = (run: JobRun): object => ({ ...run, token: String(run.token) });
  return JSON.stringify({ client: 'leasehold', lastRun: stored(lastRun), ...rest, earlier: earlier.map(stored) });
}

/**
 * Returns undefined if the value is not a job's record. A process that crashes leaves its run recorded as `running`. So
 * if `lockTokens`, the tokens of the keys of the job's lock, is given, such a run is `lost` unless its token is there.
 */
export function decodeJobRecord(value: Uint8Array, lockTokens?: readonly bigint[]): JobRecord | undefined {
  try {
    const { client, lastRun, earlier = [], period, past, named } = JSON.parse(decodeUtf8(value));
    const { startMs = 0, timeMs = 0, lease = '0', clockHost = '', calledMs = 0, succeededMs = 0 } = period ?? {};
    const isValid =
      client === 'leasehold' &&
      [lastRun, ...earlier].every(isRun) &&
      typeof clockHost === 'string' &&
      [calledMs, succeededMs].every(Number.isFinite) &&
      [startMs, timeMs].every(isTime) &&
      /^\d+$/.test(lease) &&
      (past === undefined || (past.spans.every(isSpan) && isTime(past.forgottenMs ?? 0))) &&
      named.every((each: { readonly occurrence: unknown }) => typeof each.occurrence === 'string');
    if (!isValid) return undefined;
    const decodeRun = (run: JobRun): JobRun => {
      const token = BigInt(run.token);
      const isLost = run.result === 'running' && lockTokens?.includes(token) === false;
      return { ...run, token, result: isLost ? 'lost' : run.result };
    };
    return { lastRun: decodeRun(lastRun), earlier: earlier.map(decodeRun), period: period ?? undefined, past, named };
  } catch {
    return undefined;
  }
}

function isRun(run: Readonly<Record<string, unknown>>): boolean {
  const { occurrence, attempt, result, error = '', stderr = '', host, pid, label = '', startedAt, duration = 0 } = run;
  return (
    results.includes(result) &&
    [occurrence, error, stderr, host, label].every(isText) &&
    [attempt, pid, duration].every(Number.isFinite) &&
    isTime(startedAt)
  );
}

function isSpan({ fromMs, toMs, attempt, cron, timeZone, everyMs }: Readonly<Record<string, unknown>>): boolean {
  const hasTimes = everyMs === undefined ? [cron, timeZone].every(isText) : Number(everyMs) > 0;
  return hasTimes && Number.isFinite(attempt) && [fromMs, toMs].every(isTime);
}

function isText(value: unknown): boolean {
  return typeof value === 'string';
}

function isTime(ms: unknown): boolean {
  return typeof ms === 'number' && !Number.isNaN(new Date(ms).getTime());
}

export function encodeScheduleValue({ scheduled, pauses, request }: ScheduleValue): string {
  return JSON.stringify({ client: 'leasehold', ...scheduled, pauses: pauses.length > 0 ? pauses : undefined, request });
}

/** Returns undefined if the value is not a job's schedule. */
export function decodeScheduleValue(value: Uint8Array): ScheduleValue | undefined {
  try {
    const { client, pauses = [], request, ...fields } = JSON.parse(decodeUtf8(value));
    const { cron, timeZone, afterMs, zoneOffsetMs, nextMs, catchUpMs, missed, attempts, changedMs } = fields;
    const hasExpression =
      [cron, timeZone].every(isText) &&
      (catchUpMs === undefined || catchUpMs >= 0) &&
      Math.abs(zoneOffsetMs ?? 0) < 86_400_000 &&
      (attempts === undefined || attempts >= 1) &&
      [afterMs, nextMs, changedMs ?? 0, ...(missed === undefined ? [] : [missed.fromMs, missed.toMs])].every(isTime);
    const isValid =
      client === 'leasehold' &&
      (hasExpression || (cron === undefined && pauses.length > 0)) &&
      pauses.every(isPause) &&
      (request === undefined || (isText(request.occurrence) && [request.attempt, request.untilMs].every(isTime)));
    const scheduled = { cron, timeZone, afterMs, zoneOffsetMs, nextMs, catchUpMs, missed, attempts, changedMs };
    return isValid ? { scheduled: hasExpression ? scheduled : undefined, pauses, request } : undefined;
  } catch {
    return undefined;
  }
}

function isPause({ fromMs, untilMs = 0, by, why = '' }: Readonly<Record<string, unknown>>): boolean {
  return [fromMs, untilMs].every(isTime) && [by, why].every(isText);
}

/** The median of the members' clocks. If their number is even or 0, the caller's clock is added to make it odd. */
export function clusterTimeMs(clocksMs: readonly number[], ownMs: number): number {
  const all = clocksMs.length % 2 === 0 ? [...clocksMs, ownMs] : clocksMs;
  return all.toSorted((a, b) => a - b)[all.length >> 1] as number;
}
