/**
 * Reports a schedule's failed and missed runs to its `onError`, or as warnings without one.
 * Invariants: V18 (no scheduled time is lost unnoticed).
 */
import { inspect } from 'node:util';
import { LeaseError } from '../errors.ts';
import { formatIdentity } from '../listing/identity.ts';
import { formatMissed } from '../listing/job-status.ts';
import type { JobRun, MissedTimes } from '../listing/jobs.ts';
import { warn } from '../warnings.ts';
import { occurrenceAt } from './occurrences.ts';
import type { ScheduleFailure, ScheduleRequest } from './options.ts';

export class ScheduleReporter {
  readonly #request: ScheduleRequest;
  /** The last failure that `#reportOnce` was given. */
  #reported: string | undefined;

  constructor(request: ScheduleRequest) {
    this.#request = request;
  }

  reportMissed(missed: MissedTimes): void {
    const cause = missed.isUnknown
      ? 'the cluster was recovered from older data; find out, and use "leasectl job run" if need be'
      : 'no instance was able to use the cluster, an earlier run had not ended, or a pause began before the run; to make up such runs, give a longer catchUp';
    const error = new LeaseError('timeout', `${this.#request.subject} ${formatMissed(missed)}: ${cause}`);
    this.#reportOnce(error, {
      kind: missed.isUnknown ? 'unknown' : 'missed',
      occurrence: occurrenceAt(missed.toMs).name,
    });
  }

  reportLost(run: JobRun): void {
    const message = `the run on ${formatIdentity(run)} was lost: its process crashed or was cut off, perhaps before the job began`;
    const error = new LeaseError('lease_lost', message, { mayHaveApplied: true });
    this.#reportOnce(error, { kind: 'failed', occurrence: run.occurrence, attempt: run.attempt });
  }

  /** These reports precede a write. If that fails, the next try comes to the same report, which is left out. */
  #reportOnce(error: LeaseError, failure: ScheduleFailure): void {
    const report = JSON.stringify(failure);
    if (report !== this.#reported) this.report(error, failure);
    this.#reported = report;
  }

  report(error: unknown, failure: ScheduleFailure): void {
    const { subject, attempts, options } = this.#request;
    const warnOfFailure = (): void => {
      if (failure.kind === 'failed') {
        const attempt = `attempt ${failure.attempt} of ${Math.max(attempts, failure.attempt)}`;
        warn(`${subject} failed for ${failure.occurrence}, ${attempt}`, inspect(error));
      } else warn((error as Error).message);
    };
    Promise.try(options.onError ?? warnOfFailure, error, failure).catch((thrown) => {
      warnOfFailure();
      warn(`the onError of ${subject} has thrown`, inspect(thrown));
    });
  }
}
