/**
 * Finds the time at which a call of `once` with `every` was made, even if the caller's clock is wrong. The result, the
 * *job's time*, is the caller's clock plus a correction, and decides which period the call belongs to.
 *
 * - A leasehold cluster reports its members' clocks, and the correction is the difference from their median.
 * - etcd reports no clocks. There, each start records the job's time, and grants a lease that is never renewed. The
 *   recorded time plus the age of that lease is the job's time now, and a caller that is behind it adds whole periods.
 *   A run by a clock that is ahead therefore shifts the later occurrences, but does not suppress them.
 *
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped).
 */
import { elapsedMs, type Instant } from '../clock.ts';
import { invalidArgument } from '../errors.ts';
import type { LeaseParts } from '../lease/lease.ts';
import { clusterTimeMs, type PeriodRecord } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import { warn } from '../warnings.ts';
import { getHeader } from '../wire/codec.ts';
import { tolerance, toleranceMs } from './occurrences.ts';
import { clockPrecisionMs, type JobState } from './record.ts';

/** The lease that measures the time on etcd lasts this many periods, within these bounds. */
const leasePeriods = 100;
const leaseMsMin = 60_000;
const leaseMsMax = 1e12;

/** What a client remembers of a job that is timed by leases. */
export interface LeaseTiming {
  /** The leases that this client has granted. The record could name any lease, so the client revokes only these. */
  readonly leases: Set<string>;
  hasWarned: boolean;
}

export interface TimingParts extends LeaseParts {
  /** By the key of the record. */
  readonly leaseTimings: Map<string, LeaseTiming>;
}

/** The time of one call. */
export class JobTime {
  readonly everyMs: number;
  readonly #parts: TimingParts;
  readonly #job: { readonly subject: string; readonly keyText: string };
  readonly #called: Instant;
  /** The job's time minus the caller's clock, as found by `measure`. */
  #correctionMs = 0;
  #isFromCluster = false;

  constructor(
    parts: TimingParts,
    job: { readonly subject: string; readonly keyText: string },
    everyMs: number,
    called: Instant,
  ) {
    this.#parts = parts;
    this.#job = job;
    this.everyMs = everyMs;
    this.#called = called;
  }

  /** The job's time when the call was made. */
  get calledMs(): number {
    return this.#called.wallMs + this.#correctionMs;
  }

  /** How far the cluster's time is ahead of a caller's clock that is clearly wrong; otherwise 0. */
  get clusterOffsetMs(): number {
    return this.#isFromCluster ? this.#correctionMs : 0;
  }

  /** Whether the read took so long that the members' clocks say too little about the time of the call. */
  isImprecise({ clocksMs, readMs }: JobState): boolean {
    return clocksMs.length > 0 && readMs > this.#agreementMs();
  }

  /**
   * Sets the correction from a read of the job's keys. If the last period lies in the cluster's future, no period could
   * start until then, so this rejects with `invalid_argument`.
   */
  async measure(state: JobState, settings: CallSettings): Promise<void> {
    const { clocksMs, record, modRevision } = state;
    const { period } = record ?? {};
    const ownMs = this.#nowMs() - this.#correctionMs;
    this.#isFromCluster = clocksMs.length > 0;
    if (!this.#isFromCluster) {
      this.#correctionMs = period === undefined ? 0 : await this.#measureByLease(period, modRevision, settings);
      return;
    }
    const clusterMs = clusterTimeMs(clocksMs, ownMs);
    // The caller's scheduler, such as a timer, fires by the caller's clock. So a small difference is not corrected.
    this.#correctionMs = Math.abs(clusterMs - ownMs) <= this.#agreementMs() ? 0 : Math.floor(clusterMs - ownMs);
    if (period !== undefined && period.startMs > clusterMs + this.everyMs + 2 * this.#agreementMs()) {
      const [last, now] = [period.startMs, clusterMs].map((ms) => new Date(ms).toISOString());
      throw invalidArgument(
        `${this.#job.subject} last ran for ${last}, but the cluster's time is ${now}; correct the members' clocks or, ` +
          `if they are right, delete the key ${this.#job.keyText}`,
      );
    }
  }

  /**
   * The job's time now. The wall clock may be set forward during the call, and that jump would be added to a correction
   * that already makes up for it. So only monotonic time is counted since the call.
   */
  #nowMs(): number {
    return this.calledMs + Math.floor(this.#parts.context.clock.monotonicMs() - this.#called.monotonicMs);
  }

  /** How far the caller's clock may differ from the cluster's and still count as right. */
  #agreementMs(): number {
    return Math.max(clockPrecisionMs, toleranceMs(this.everyMs));
  }

  /** Returns the whole periods by which the caller's clock is behind the job's time, in milliseconds. */
  async #measureByLease(period: PeriodRecord, modRevision: bigint, settings: CallSettings): Promise<number> {
    const everyMs = this.everyMs;
    if (period.lease === '0') return 0;
    const ageMs = await this.#readAgeMs(period.lease, modRevision, settings);
    // How far the caller's clock is behind the recorded time. A wall clock that was set back during the call would seem
    // further behind than it was at the call, so this uses `elapsedMs`, which ignores a backward jump.
    const behindMs = period.timeMs - this.#called.wallMs - elapsedMs(this.#parts.context.clock, this.#called);
    // If the lease is gone, the time since the last start is unknown. A caller that is clearly behind would skip the
    // job until its clock passes the recorded time, which could take years. So it assumes that one period has passed.
    const passedMs = ageMs ?? (behindMs > everyMs * (1 - tolerance) ? everyMs : 0);
    const periods = Math.max(0, Math.floor((behindMs + passedMs) / everyMs + tolerance));
    if (periods > 0) this.#warnOfClock(periods, period);
    return periods * everyMs;
  }

  /** Returns a lower bound of the time since the lease was granted; undefined if the lease is gone. */
  async #readAgeMs(lease: string, modRevision: bigint, settings: CallSettings): Promise<number | undefined> {
    const request = { ID: BigInt(lease) };
    const response = await this.#parts.context.calls.call('leaseTimeToLive', request, { kind: 'read' }, settings);
    // The remaining TTL is rounded down, and a change of leader can only raise it.
    if (response.TTL >= 0n) return Math.max(0, Number(response.grantedTTL - response.TTL - 1n) * 1_000);
    // A member that has not applied the record may not know its lease either, so the lease does not count as gone.
    return getHeader(response).revision < modRevision ? 0 : undefined;
  }

  /** Returns the time fields of a new period's record. On etcd, it also grants the lease that they name. */
  async stamp(
    host: string,
    last: PeriodRecord | undefined,
    settings: CallSettings,
  ): Promise<Pick<PeriodRecord, 'timeMs' | 'lease' | 'clockHost'>> {
    const timeMs = this.#nowMs();
    if (this.#isFromCluster) return { timeMs, lease: '0', clockHost: host };
    const ttlMs = Math.min(leaseMsMax, Math.max(leaseMsMin, leasePeriods * this.everyMs));
    const lease = String((await this.#parts.calls.grant(ttlMs, settings)).id);
    this.#timing().leases.add(lease);
    return { timeMs, lease, clockHost: this.#correctionMs > 0 ? (last?.clockHost ?? host) : host };
  }

  /** Revokes the client's leases for this job that `isUnused` selects. Never rejects: they expire if this fails. */
  async revokeLeases(isUnused: (lease: string) => boolean): Promise<void> {
    const leases = this.#parts.leaseTimings.get(this.#job.keyText)?.leases ?? new Set();
    const unused = [...leases].filter(isUnused);
    for (const lease of unused) leases.delete(lease);
    await Promise.allSettled(unused.map((lease) => this.#parts.calls.revoke(lease)));
  }

  #timing(): LeaseTiming {
    return this.#parts.leaseTimings.getOrInsert(this.#job.keyText, { leases: new Set(), hasWarned: false });
  }

  #warnOfClock(periods: number, { clockHost }: PeriodRecord): void {
    const timing = this.#timing();
    if (timing.hasWarned) return;
    timing.hasWarned = true;
    warn(
      `${this.#job.subject}: this host's clock is ${periods} ${periods === 1 ? 'period' : 'periods'} behind the clock that ` +
        `${clockHost} had when it ran the job. The job still runs once per period, and its occurrences follow the ` +
        `later clock. Correct the wrong clock; if it was ahead, also delete the key ${this.#job.keyText}`,
    );
  }
}
