/** The arguments of `client.once` and `client.schedule`. */

import { usageError } from '../arguments/check.ts';
import { parseLengthMs } from '../lengths.ts';
import type { JobRun } from '../listing/jobs.ts';
import type { Held } from '../lock/held.ts';
import { type LockOptions, parseMaxHoldMs, parseTimeoutMs } from '../lock/locks.ts';
import { type Duration, durationMs } from '../values.ts';
import { type Cron, parseCron } from './cron.ts';
import { hostZoneUnlessUtc } from './host-zone.ts';

/** The options of `client.once` besides those that say what is to run once. */
export interface OnceSettings extends Omit<LockOptions, 'timeout'> {
  /**
   * Whether this call repeats a run of its occurrence that failed, crashed or is unknown. It then waits for the result
   * of a run in progress. By default it does not, so an occurrence starts at most once.
   */
  readonly retry?: boolean | undefined;
  /**
   * Maximum wait for another run of the job, or through an outage. With 0, the call does not wait. The default is one
   * period, or an hour for a named occurrence. It is cut to a minute while the client has never reached the cluster.
   * With `retry`, the default starts again whenever the call finds its own occurrence running.
   */
  readonly timeout?: Duration | undefined;
}

/** Options of `client.once`, with one of `cron`, `every` and `occurrence`. */
export type OnceOptions = OnceSettings &
  (
    | {
        /** The cron expression by which your scheduler calls. A call belongs to the latest of its times. */
        readonly cron: string;
        /** The time zone of `cron`. UTC by default, but required on a host that has another zone. */
        readonly timeZone?: string | undefined;
        readonly every?: undefined;
        readonly occurrence?: undefined;
      }
    | {
        /**
         * A period of up to an hour. Periods are counted from 1970, so `'1h'` means each hour of the clock. For
         * schedulers that are late and clocks that are wrong, see "Clocks of jobs" in docs/reference/lock-details.md.
         */
        readonly every: string;
        readonly cron?: undefined;
        readonly timeZone?: undefined;
        readonly occurrence?: undefined;
      }
    | {
        /**
         * Names what is to run once, such as a local date, in up to 100 characters. It is remembered for 400 days. An
         * ISO 8601 time with an offset names the same occurrence however it is spelled, and the same one as a scheduled
         * time at that instant. If the job also runs by `cron` or `every`, such a time must not lie in the future, and
         * it runs even during a pause.
         */
        readonly occurrence: string;
        readonly cron?: undefined;
        readonly timeZone?: undefined;
        readonly every?: undefined;
      }
  );

/** Options of `client.schedule`. */
export interface ScheduleOptions extends Omit<LockOptions, 'timeout' | 'signal' | 'session'> {
  /** `[second] minute hour day month weekday`, such as `'30 2 * * *'`, or a name such as `'@daily'`. */
  readonly cron: string;
  /** A name such as `'Europe/Berlin'`; UTC by default. */
  readonly timeZone?: string | undefined;
  /**
   * How late a run may start. All times that were missed for less than this are made up, oldest first. By default, a
   * run may start until the next is due, so only the latest is made up.
   */
  readonly catchUp?: Duration | undefined;
  /**
   * How often an occurrence starts, on all instances together, until it succeeds; 1 by default. The delay between
   * attempts doubles from a second to five minutes. A host that has failed the occurrence goes last.
   */
  readonly attempts?: number | undefined;
  /** Receives the errors of this instance's runs and of the schedule. By default, each is a process warning. */
  readonly onError?: ((error: unknown, failure: ScheduleFailure) => unknown) | undefined;
  /**
   * Maximum wait until the cluster has the schedule. By default the wait is unlimited, but fails if the client has
   * never reached the cluster and there is no `signal`. `Infinity` waits then too.
   */
  readonly timeout?: Duration | undefined;
  /** Cancels that wait. Afterwards, it has the effect of `close`. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * What an error of a schedule is about.
 * - `failed`: the job has thrown, or has lost its lock. Another instance reports a run whose process has crashed.
 * - `missed`: it is too late for one or more times, of which `occurrence` is the last.
 * - `unknown`: the same, but they may have run before the cluster was recovered from older data.
 * - `stuck`: nothing can run until an operator acts, for example on a permission. The schedule keeps trying.
 */
export type ScheduleFailure =
  | { readonly kind: 'failed'; readonly occurrence: string; readonly attempt: number }
  | { readonly kind: 'missed' | 'unknown'; readonly occurrence: string }
  | { readonly kind: 'stuck' };

/** What a job receives: its occurrence, and the signal, token and guard of its lock. */
export interface JobContext
  extends Pick<Held, 'signal' | 'token' | 'guard' | 'held'>,
    Pick<JobRun, 'occurrence' | 'attempt'> {
  /** @internal For `leasectl once`. */
  readonly lock?: Held;
}

/** The function that `client.once` or `client.schedule` runs. */
export type Job<T> = (context: JobContext) => T | Promise<T>;

export const onceUsage =
  'await client.once(job, { cron, timeZone, every, occurrence, retry, maxHold, ttl, timeout, signal, session, label }, callback)';
export const scheduleUsage =
  'await client.schedule(job, { cron, timeZone, catchUp, attempts, onError, maxHold, ttl, label, timeout, signal }, callback)';

/** The checked arguments that `once` and `schedule` have in common. */
export interface JobRequest {
  readonly name: string;
  /** Names the job in messages. */
  readonly subject: string;
  readonly maxHoldMs: number | undefined;
  readonly options: LockOptions;
}

/** Which of the options `every`, `cron` and `occurrence` a call of `once` has given. */
export type OnceKind =
  | { readonly type: 'every'; readonly everyMs: number }
  | { readonly type: 'cron'; readonly cron: Cron }
  | { readonly type: 'named'; readonly name: string };

export interface OnceRequest extends JobRequest {
  readonly kind: OnceKind;
  readonly timeoutMs: number | undefined;
  readonly options: OnceSettings;
}

export interface ScheduleRequest extends JobRequest {
  readonly cron: Cron;
  readonly catchUpMs: number | undefined;
  readonly attempts: number;
  readonly timeoutMs: number | undefined;
  readonly options: ScheduleOptions;
}

/** Throws an error that states the mistake, followed by an example of a correct call. */
type Reject = (mistake: string) => never;

const occurrenceLengthMax = 100;
/**
 * A day is shorter when summer time starts, so two daily calls of a scheduler in local time could fall into one period
 * of 24 hours, and the second would be skipped. Longer periods than this need a cron expression.
 */
const everyMsMax = 3_600_000;

/** Throws `invalid_argument`. It checks all options, so a mistake also shows in a call that would skip the job. */
export function parseOnceRequest(name: string, options: OnceOptions): OnceRequest {
  const reject: Reject = (mistake) => {
    throw usageError(
      mistake,
      "await client.once('report', { cron: '30 2 * * *', timeZone: 'Europe/Berlin' }, callback), " +
        "or { every: '1h' }, or { occurrence: '2027-01-04' }",
    );
  };
  const kind = parseOnceKind(options, reject);
  return { ...parseJob(name, options, reject), kind, timeoutMs: parseTimeoutMs(options.timeout), options };
}

/** Parses the options that say what is to run once. */
export function parseOnceKind(options: OnceOptions, reject: Reject): OnceKind {
  const { cron, timeZone, every, occurrence } = options;
  if ([cron, every, occurrence].filter((each) => each !== undefined).length !== 1) {
    reject('give one of cron, every and occurrence');
  }
  if (cron !== undefined) {
    const hostZone = timeZone === undefined ? hostZoneUnlessUtc(Date.now()) : undefined;
    if (hostZone !== undefined) {
      reject(`this host's time is not UTC, so give the time zone of its scheduler: ${hostZone} or UTC`);
    }
    return { type: 'cron', cron: parseCron(cron, timeZone ?? 'UTC', reject) };
  }
  if (timeZone !== undefined) reject('a time zone needs a cron expression');
  if (occurrence === undefined) return { type: 'every', everyMs: parseEveryMs(every as string, reject) };
  if (occurrence === '' || occurrence.length > occurrenceLengthMax) {
    reject(`occurrence must have 1 to ${occurrenceLengthMax} characters`);
  }
  return { type: 'named', name: occurrence };
}

function parseEveryMs(every: string, reject: Reject): number {
  if (/^[\d.]+$/.test(String(every))) reject(`every needs a unit; write '${every}s' or '${every}ms'`);
  const lengthMs = parseLengthMs(String(every));
  if (lengthMs === undefined) {
    reject(`every ${JSON.stringify(every)} is not a duration such as 15m; for days, weeks and months, use cron`);
  }
  const everyMs = Math.round(lengthMs);
  if (everyMs === 0) reject('every must be at least 1 ms');
  if (everyMs > everyMsMax) {
    reject(
      'every must be at most 1h: days and months differ in length, so a longer period would lose runs; ' +
        "give your scheduler's cron expression and time zone instead",
    );
  }
  return everyMs;
}

/** Throws `invalid_argument`. */
export function parseScheduleRequest(name: string, options: ScheduleOptions): ScheduleRequest {
  const reject: Reject = (mistake) => {
    throw usageError(
      mistake,
      "await client.schedule('nightly', { cron: '30 2 * * *', timeZone: 'Europe/Berlin' }, callback)",
    );
  };
  const { cron, timeZone = 'UTC', catchUp, attempts = 1 } = options;
  if (cron === undefined) reject('the option cron is missing');
  if (!(attempts >= 1 && Math.floor(attempts) === attempts)) {
    reject(`attempts is ${attempts}, not a whole number from 1`);
  }
  // JSON cannot store Infinity, so `catchUp` and `attempts` are stored as the largest safe integer instead.
  const catchUpMs =
    catchUp === undefined ? undefined : catchUp === Infinity ? Number.MAX_SAFE_INTEGER : durationMs(catchUp, 'catchUp');
  const job = parseJob(name, options, reject);
  const timeoutMs = parseTimeoutMs(options.timeout);
  if (timeoutMs === 0) reject('timeout must be positive');
  const rules = { catchUpMs, attempts: Math.min(attempts, Number.MAX_SAFE_INTEGER) };
  return { ...job, ...rules, cron: parseCron(cron, timeZone, reject), timeoutMs, options };
}

function parseJob(name: string, options: LockOptions, reject: Reject): Omit<JobRequest, 'options'> {
  const { ttl, session, maxHold } = options;
  if (name === '') reject('the name of a job must not be empty');
  if (ttl !== undefined && session !== undefined) reject('session and ttl cannot be combined');
  if (ttl !== undefined && durationMs(ttl, 'ttl') === 0) reject('ttl must be positive');
  return { name, subject: `job ${JSON.stringify(name)}`, maxHoldMs: parseMaxHoldMs(maxHold) };
}
