/** The arguments of `client.once`. */

import { usageError } from '../arguments/check.ts';
import type { JobRun } from '../listing/jobs.ts';
import type { Held } from '../lock/held.ts';
import { type LockOptions, parseMaxHoldMs, parseTimeoutMs } from '../lock/locks.ts';
import { type Duration, durationMs } from '../values.ts';

/** The options of `client.once` besides `every` and `occurrence`. */
export interface OnceSettings extends Omit<LockOptions, 'timeout'> {
  /**
   * Whether this call repeats a run of its occurrence that failed or crashed. It then waits for the result of a run in
   * progress. By default it does not, so an occurrence starts at most once.
   */
  readonly retry?: boolean | undefined;
  /**
   * Maximum wait for another run of the job, or through an outage. By default one period, or an hour for a named
   * occurrence, and with `retry` for as long as its occurrence is running; but at most a minute if the client has never
   * reached the cluster. With 0, the call does not wait.
   */
  readonly timeout?: Duration | undefined;
}

/** Options of `client.once`, with either `every` or `occurrence`. */
export type OnceOptions = OnceSettings &
  (
    | {
        /** The length of a period. Periods are counted from 1970 in UTC, so `'1h'` means each hour of the clock. */
        readonly every: string;
        readonly occurrence?: undefined;
      }
    | {
        /** Names what is to run once, such as a local date, in up to 100 characters. It is remembered for 400 days. */
        readonly occurrence: string;
        readonly every?: undefined;
      }
  );

/** What a job receives: its occurrence, and the signal, token and guard of its lock. */
export interface JobContext
  extends Pick<Held, 'signal' | 'token' | 'guard' | 'held'>,
    Pick<JobRun, 'occurrence' | 'attempt'> {
  /** @internal For `leasectl once`. */
  readonly lock?: Held;
}

/** The function that `client.once` runs. */
export type Job<T> = (context: JobContext) => T | Promise<T>;

export const onceUsage =
  'await client.once(job, { every, occurrence, retry, maxHold, ttl, timeout, signal, session, label }, callback)';

export interface OnceRequest {
  readonly name: string;
  /** The length of a period in milliseconds, or the name of an occurrence. */
  readonly schedule: number | string;
  /** Names the job in messages. */
  readonly subject: string;
  readonly timeoutMs: number | undefined;
  readonly maxHoldMs: number | undefined;
  readonly options: OnceSettings;
}

const occurrenceLengthMax = 100;

/** Throws `invalid_argument`, also for options that only a call that runs the job would use. */
export function parseOnceRequest(name: string, options: OnceOptions): OnceRequest {
  const { every, occurrence, ttl, session } = options;
  const reject = (mistake: string): never => {
    throw usageError(
      mistake,
      "await client.once('report', { every: '1h' }, callback), or { occurrence: '2027-01-04' }",
    );
  };
  if (name === '') reject('the name of a job must not be empty');
  if ((every === undefined) === (occurrence === undefined)) reject('give either every or occurrence');
  if (occurrence === '' || (occurrence ?? '').length > occurrenceLengthMax) {
    reject(`occurrence must have 1 to ${occurrenceLengthMax} characters`);
  }
  if (/^[\d.]+$/.test(String(every))) reject(`every needs a unit; write '${every}s' or '${every}ms'`);
  if (/[ *]/.test(every ?? '')) {
    reject(`every ${JSON.stringify(every)} is not a duration; give a cron expression to your scheduler`);
  }
  const schedule = occurrence ?? Math.round(durationMs(every as Duration, 'every'));
  if (schedule === 0) reject('every must be at least 1 ms');
  if (ttl !== undefined && session !== undefined) reject('session and ttl cannot be combined');
  if (ttl !== undefined && durationMs(ttl, 'ttl') === 0) reject('ttl must be positive');
  const subject = `job ${JSON.stringify(name)}`;
  const [timeoutMs, maxHoldMs] = [parseTimeoutMs(options.timeout), parseMaxHoldMs(options.maxHold)];
  return { name, subject, schedule, timeoutMs, maxHoldMs, options };
}
