/** The results of `client.once`. */
import type { JobRun } from '../listing/jobs.ts';

/** The result of a call of `once` that did not run its job. */
export interface Skipped {
  readonly ran: false;
  readonly occurrence: string;
  /**
   * - `succeeded`, `failed`, `running`: the state of another call's run of this occurrence. `failed` includes a crash.
   * - `superseded`: a later period has been started, and this one is not known to have succeeded.
   * - `busy`: the job's lock was held until the timeout, usually by the run of another occurrence.
   * - `paused`: the job is paused, or was at the scheduled time.
   * - `unknown`: the time may have run, but the record cannot tell, as after a recovery from a backup.
   */
  readonly reason: 'succeeded' | 'failed' | 'running' | 'superseded' | 'busy' | 'paused' | 'unknown';
  /** The reason as a sentence. */
  readonly message: string;
  /** The job's latest run, of any occurrence. */
  readonly lastRun: JobRun | undefined;
}

/** The result of `client.once`. */
export type OnceResult<T> = { readonly ran: true; readonly occurrence: string; readonly value: T } | Skipped;
