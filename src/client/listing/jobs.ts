/**
 * The keys of a job, and the values in them (docs/reference/key-layout.md#jobs). The job `backup` has these:
 *
 * | Key                    | Name       | Value                                       |
 * |------------------------|------------|---------------------------------------------|
 * | `once:backup/…`        | lock       | The process that runs the job               |
 * | `once:backup:last`     | *record*   | What has run (`JobRecord`)                  |
 * | `once:backup%schedule` | *schedule* | What is to run (`ScheduleValue`)            |
 * | `once:backup%ran/…`    | *archive*  | A named occurrence, once the record is full |
 *
 * An *occurrence* is what the job runs once for, and each run is one *attempt* at an occurrence. There are three kinds:
 *
 * | Option       | Occurrence                                | Where the record has it                             |
 * |--------------|-------------------------------------------|-----------------------------------------------------|
 * | `every`      | A period, such as the hour from 03:00     | The latest in `period`, earlier ones in `past`      |
 * | `cron`       | A scheduled time, such as Monday's 02:30  | Likewise                                            |
 * | `occurrence` | A name, such as `invoice-17`              | Each singly in `named`, because names have no order |
 *
 * Below, the *times* of a job are its occurrences of the first two kinds, which start in increasing order. An
 * *instance* is a process that has called `client.schedule`.
 */

import { jobKeyPrefix } from '../../proto/coordination-key.ts';
import { escapeSlashes } from './escape.ts';
import { failedCommandText, withoutCommand } from './stored-error.ts';
import { decodeUtf8 } from './text.ts';

/** One run of a job. */
export interface JobRun {
  /** The caller's `occurrence`, or the scheduled time in UTC, such as `2027-01-04T03:00:00.000Z`. */
  readonly occurrence: string;
  /** 1, or more if the occurrence was repeated. */
  readonly attempt: number;
  /** `lost`: the process crashed, or lost the job's lock, before it recorded a result. */
  readonly result: 'running' | 'succeeded' | 'failed' | 'lost';
  /** The start of the error's message, or a command's exit status, if the run recorded one. */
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
  /** The number of the occurrence's latest attempt, from 1. */
  readonly attempt: number;
  readonly succeeded: boolean;
}

export interface NamedOccurrence extends StartedOccurrence {
  readonly occurrence: string;
}

/** The latest time that was started. Despite its name, it also serves a job with `cron`. */
export interface PeriodRecord extends StartedOccurrence {
  /** The start of the period, or the scheduled time. Like the other times here, it is in ms since 1970. */
  readonly startMs: number;

  // A caller whose clock is wrong would choose the wrong period. A leasehold cluster reports its clocks to correct
  // that, but etcd does not. There, each start leaves a clock for the next caller: the time is now `timeMs` plus the
  // age of `lease` (client/once/etcd-time.ts).
  /** The caller's corrected clock when the start was recorded, just before `lease` was granted. */
  readonly timeMs: number;
  /** A lease ID in decimal, or 0 except with `every` on etcd. It is never renewed, so its TTL shows its age. */
  readonly lease: string;
  /** The host from whose clock `timeMs` derives. A warning about a wrong clock names it. */
  readonly clockHost: string;

  // A scheduler may call just around the boundary of two periods, once a little before it and next a little after. By
  // the clock alone, a period would then get two calls or none. So `periodOf` in client/once/occurrences.ts also
  // compares each call with the previous one. Only `every` sets these two fields.
  /** The caller's corrected clock at the call that made this period's first attempt. */
  readonly calledMs?: number | undefined;
  /** Whether that call came about a whole number of periods after the one before, as a scheduler's calls do. */
  readonly isRegular?: boolean | undefined;

  /** The `startMs` of the latest earlier time that has succeeded. A late call for that time is told so. */
  readonly succeededMs?: number | undefined;
}

/** Whether the period is a time of a cron expression, and not an interval of `every`. */
export function isCronTime(period: PeriodRecord): boolean {
  return period.calledMs === undefined;
}

/** The times of a job: those of an expression, or the multiples of a period. */
export type Timetable = { readonly cron: string; readonly timeZone: string } | { readonly everyMs: number };

/** The times that were started before the one in `period`. */
export interface PastTimes {
  /**
   * Oldest first. A span covers consecutive times, from `fromMs` to `toMs`, with the same `attempt` and `succeeded`.
   */
  readonly spans: readonly (Timetable & StartedOccurrence & { readonly fromMs: number; readonly toMs: number })[];
  /** The last time that the spans no longer cover, as old ones are dropped. Times up to it may or may not have run. */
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
  /** An operator has removed the job from the list. The next start drops this. */
  readonly isRemoved?: true | undefined;
}

/** What the cluster expects of a job that has a cron expression. Times are in milliseconds since 1970. */
export interface CronProgress {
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
  readonly scheduled: CronProgress | undefined;
  /** Oldest first. Only the last can be in force; an ended pause is kept until `afterMs` has passed it. */
  readonly pauses: readonly Pause[];
  readonly request: RunRequest | undefined;
}

export const noSchedule: ScheduleValue = { scheduled: undefined, pauses: [], request: undefined };

export const earlierRunsMax = 4;
/** A lock's keys have a slash after the name, so even the job `backup:last` has no key like the record of `backup`. */
const recordSuffix = ':last';
/** No escaped name contains `%s`, so this key cannot be mistaken for another job's. */
const scheduleSuffix = '%schedule';
const dateMsMax = 8.64e15;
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
    const { client, lastRun, earlier = [], period, past, named, isRemoved } = JSON.parse(decodeUtf8(value));
    const isValid =
      client === 'leasehold' &&
      [lastRun, ...earlier].every(isRun) &&
      (period === undefined || period === null || isPeriod(period)) &&
      (past === undefined || (past.spans.every(isSpan) && fitsDate(past.forgottenMs ?? 0))) &&
      named.every((each: { readonly occurrence: unknown }) => typeof each.occurrence === 'string');
    if (!isValid) return undefined;
    const decodeRun = (run: StoredRun): JobRun => {
      const { occurrence, attempt, host, pid, label, startedAt, duration } = run;
      const token = BigInt(run.token);
      const isLost = run.result === 'running' && lockTokens?.includes(token) === false;
      const [result, error] = [isLost ? 'lost' : run.result, withoutErrorOutput(run)] as const;
      return { occurrence, attempt, result, error, token, host, pid, label, startedAt, duration };
    };
    const runs = { lastRun: decodeRun(lastRun), earlier: earlier.map(decodeRun) };
    return { ...runs, period: period ?? undefined, past, named, isRemoved: isRemoved === true || undefined };
  } catch {
    return undefined;
  }
}

type StoredRun = Omit<JobRun, 'token'> & { readonly token: string; readonly stderr?: unknown };

/**
 * Earlier releases stored a command's error output, which may have passwords: as `stderr`, and within the message of an
 * error of `child_process` or a similar library. Neither is decoded, so the record's next write removes both.
 */
function withoutErrorOutput({ error, stderr }: StoredRun): string | undefined {
  if (error === undefined) return undefined;
  return stderr !== undefined && error.includes('\n') ? failedCommandText : withoutCommand(error);
}

function isRun(run: Readonly<Record<string, unknown>>): boolean {
  const { occurrence, attempt, result, error = '', host, pid, label = '', startedAt, duration = 0 } = run;
  return (
    results.includes(result) &&
    [occurrence, error, host, label].every(isText) &&
    [attempt, pid, duration].every(Number.isFinite) &&
    fitsDate(startedAt)
  );
}

/** Rejects only values on which a reader would throw or miscalculate a time. It does not check for absent fields. */
function isPeriod(period: Readonly<Record<string, unknown>>): boolean {
  const { startMs = 0, timeMs = 0, lease = '0', clockHost = '', calledMs = 0, succeededMs = 0 } = period;
  return (
    isText(clockHost) &&
    [calledMs, succeededMs].every(Number.isFinite) &&
    [startMs, timeMs].every(fitsDate) &&
    /^\d+$/.test(String(lease))
  );
}

function isSpan({ fromMs, toMs, attempt, cron, timeZone, everyMs }: Readonly<Record<string, unknown>>): boolean {
  const hasTimes = everyMs === undefined ? [cron, timeZone].every(isText) : Number(everyMs) > 0;
  return hasTimes && Number.isFinite(attempt) && [fromMs, toMs].every(fitsDate);
}

function isText(value: unknown): boolean {
  return typeof value === 'string';
}

function fitsDate(ms: unknown): boolean {
  return typeof ms === 'number' && Math.abs(ms) <= dateMsMax;
}

export function encodeScheduleValue({ scheduled, pauses, request }: ScheduleValue): string {
  return JSON.stringify({ client: 'leasehold', ...scheduled, pauses: pauses.length > 0 ? pauses : undefined, request });
}

/** Returns undefined if the value is not a job's schedule. */
export function decodeScheduleValue(value: Uint8Array): ScheduleValue | undefined {
  try {
    const { client, pauses = [], request, ...fields } = JSON.parse(decodeUtf8(value));
    const { cron, timeZone, afterMs, zoneOffsetMs, nextMs, catchUpMs, missed, attempts, changedMs } = fields;
    const progress = { cron, timeZone, afterMs, zoneOffsetMs, nextMs, catchUpMs, missed, attempts, changedMs };
    const scheduled = cron === undefined ? undefined : progress;
    const isValid =
      client === 'leasehold' &&
      (scheduled === undefined ? pauses.length > 0 : isCronProgress(scheduled)) &&
      pauses.every(isPause) &&
      (request === undefined || isRunRequest(request));
    return isValid ? { scheduled, pauses, request } : undefined;
  } catch {
    return undefined;
  }
}

function isCronProgress(progress: CronProgress): boolean {
  const { cron, timeZone, afterMs, zoneOffsetMs, nextMs, catchUpMs, missed, attempts, changedMs } = progress;
  return (
    [cron, timeZone].every(isText) &&
    (catchUpMs === undefined || catchUpMs >= 0) &&
    Math.abs(zoneOffsetMs ?? 0) < 86_400_000 &&
    (attempts === undefined || attempts >= 1) &&
    [afterMs, nextMs, changedMs ?? 0, ...(missed === undefined ? [] : [missed.fromMs, missed.toMs])].every(fitsDate)
  );
}

function isRunRequest({ occurrence, attempt, untilMs }: Readonly<Record<string, unknown>>): boolean {
  return isText(occurrence) && Number.isFinite(attempt) && fitsDate(untilMs);
}

function isPause({ fromMs, untilMs = 0, by, why = '' }: Readonly<Record<string, unknown>>): boolean {
  return [fromMs, untilMs].every(fitsDate) && [by, why].every(isText);
}

/**
 * The clock with which a schedule's fields are compared: the median of the members' clocks. If their number is even or
 * 0, the caller's clock is added to make it odd.
 */
export function clusterTimeMs(clocksMs: readonly number[], ownMs: number): number {
  const all = clocksMs.length % 2 === 0 ? [...clocksMs, ownMs] : clocksMs;
  return all.toSorted((a, b) => a - b)[all.length >> 1] as number;
}
