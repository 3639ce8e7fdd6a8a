/**
 * Remembers for which jobs a client's clock is behind, and by how much. A change of leader can set back the cluster's
 * measurement of time, and the client would then miss a period.
 */
import type { Instant } from '../clock.ts';

export interface Correction {
  /** A whole number of periods. */
  readonly periods: number;
  readonly everyMs: number;
  /** Of the job's record. An operator deletes the record to reset the job's time. */
  readonly createRevision: bigint;
  readonly measured: Instant;
}

/** A wall clock that has moved by more than this against the monotonic clock has been set. */
const stepMsMin = 100;

export class Corrections {
  readonly #byJob = new Map<string, Correction | undefined>();

  /** Notes that the clock is behind for this job. Returns whether that is new. */
  markBehind(job: string): boolean {
    const isNew = !this.#byJob.has(job);
    if (isNew) this.#byJob.set(job, undefined);
    return isNew;
  }

  /** Takes a new measurement, and returns its periods or those of the last, if that still applies and is greater. */
  update(job: string, correction: Correction): number {
    const last = this.#byJob.get(job);
    const offsetMs = ({ measured }: Correction): number => measured.wallMs - measured.monotonicMs;
    const applies =
      last?.everyMs === correction.everyMs &&
      last.createRevision === correction.createRevision &&
      Math.abs(offsetMs(last) - offsetMs(correction)) < stepMsMin;
    const periods = Math.max(correction.periods, applies ? last.periods : 0);
    if (periods > 0 || last !== undefined) this.#byJob.set(job, { ...correction, periods });
    return periods;
  }
}
