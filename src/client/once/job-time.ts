/**
 * Finds the time at which a call of `once` was made, whatever the caller's clock says. A leasehold cluster reports its
 * members' clocks. etcd does not, so there the job's time is that of its last run, plus the age of a lease that this
 * run has granted. A run by a clock that is ahead then shifts the later occurrences, but does not suppress them.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped).
 */
import { elapsedMs, type Instant } from '../clock.ts';
import { invalidArgument } from '../errors.ts';
import type { LeaseContext } from '../lease/lease.ts';
import { clusterTimeMs, type PeriodRecord } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import { warn } from '../warnings.ts';
import { getHeader } from '../wire/codec.ts';
import { tolerance, toleranceMs } from './occurrences.ts';
import { clockPrecisionMs, type JobState } from './record.ts';

/** The lease lasts this many periods, within these bounds. */
const leasePeriods = 100;
const leaseMsMin = 60_000;
const leaseMsMax = 1e12;

/** What a client remembers of a job that is timed by leases. */
export interface LeaseTiming {
  /** The leases that it has granted. It revokes no others, because the record's writer could name any lease. */
  readonly leases: Set<string>;
  hasWarned: boolean;
}

export interface TimingContext extends LeaseContext {
  /** By the key of the record. */
  readonly leaseTimings: Map<string, LeaseTiming>;
}

/** The time of one call. */
export class JobTime {
  readonly everyMs: number;
  readonly #context: TimingContext;
  readonly #job: { readonly subject: string; readonly keyText: string };
  readonly #called: Instant;
  #correctionMs = 0;
  #isFromCluster = false;

  constructor(
    context: TimingContext,
    job: { readonly subject: string; readonly keyText: string },
    everyMs: number,
    called: Instant,
  ) {
    this.#context = context;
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

  /** Rejects with `invalid_argument` if the last period lies in the cluster's future, because none could start. */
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
    // The scheduler fires by the caller's clock, so that is preferred if it is about right.
    this.#correctionMs = Math.abs(clusterMs - ownMs) <= this.#agreementMs() ? 0 : Math.floor(clusterMs - ownMs);
    if (period !== undefined && period.startMs > clusterMs + this.everyMs + 2 * this.#agreementMs()) {
      const [last, now] = [period.startMs, clusterMs].map((ms) => new Date(ms).toISOString());
      throw invalidArgument(
        `${this.#job.subject} last ran for ${last}, but the cluster's time is ${now}; correct the members' clocks or, ` +
          `if they are right, delete the key ${this.#job.keyText}`,
      );
    }
  }

  /** A lower bound, so that a step forward during the call is not added to a correction that was measured before it. */
  #nowMs(): number {
    return this.calledMs + Math.floor(this.#context.core.clock.monotonicMs() - this.#called.monotonicMs);
  }

  #agreementMs(): number {
    return Math.max(clockPrecisionMs, toleranceMs(this.everyMs));
  }

  /** Returns the whole periods by which the caller's clock is behind the job's time, in milliseconds. */
  async #measureByLease(period: PeriodRecord, modRevision: bigint, settings: CallSettings): Promise<number> {
    const everyMs = this.everyMs;
    if (period.lease === '0') return 0;
    const ageMs = await this.#readAgeMs(period.lease, modRevision, settings);
    // An upper bound, so that a step back during the call does not count as being behind.
    const behindMs = period.timeMs - this.#called.wallMs - elapsedMs(this.#context.core.clock, this.#called);
    // Without the lease, only a clock that is clearly behind assumes that a period has passed. It could wait for years.
    const passedMs = ageMs ?? (behindMs > everyMs * (1 - tolerance) ? everyMs : 0);
    const periods = Math.max(0, Math.floor((behindMs + passedMs) / everyMs + tolerance));
    if (periods > 0) this.#warnOfClock(periods, period);
    return periods * everyMs;
  }

  /** Returns a lower bound; undefined if the lease does not exist. */
  async #readAgeMs(lease: string, modRevision: bigint, settings: CallSettings): Promise<number | undefined> {
    const request = { ID: BigInt(lease) };
    const response = await this.#context.core.calls.call('leaseTimeToLive', request, { kind: 'read' }, settings);
    // The remaining TTL is rounded down, and a change of leader can only raise it.
    if (response.TTL >= 0n) return Math.max(0, Number(response.grantedTTL - response.TTL - 1n) * 1_000);
    // A member that has not applied the record may not know its lease either.
    return getHeader(response).revision < modRevision ? 0 : undefined;
  }

  /** Returns the fields with which a new period's record tells the time. */
  async stamp(
    host: string,
    last: PeriodRecord | undefined,
    settings: CallSettings,
  ): Promise<Pick<PeriodRecord, 'timeMs' | 'lease' | 'clockHost'>> {
    const timeMs = this.#nowMs();
    if (this.#isFromCluster) return { timeMs, lease: '0', clockHost: host };
    const ttlMs = Math.min(leaseMsMax, Math.max(leaseMsMin, leasePeriods * this.everyMs));
    const lease = String((await this.#context.calls.grant(ttlMs, settings)).id);
    this.#timing().leases.add(lease);
    return { timeMs, lease, clockHost: this.#correctionMs > 0 ? (last?.clockHost ?? host) : host };
  }

  /** Revokes the client's leases for this job that `isUnused` selects. Never rejects: they expire if this fails. */
  async revokeLeases(isUnused: (lease: string) => boolean): Promise<void> {
    const leases = this.#context.leaseTimings.get(this.#job.keyText)?.leases ?? new Set();
    const unused = [...leases].filter(isUnused);
    for (const lease of unused) leases.delete(lease);
    await Promise.allSettled(unused.map((lease) => this.#context.calls.revoke(lease)));
  }

  #timing(): LeaseTiming {
    return this.#context.leaseTimings.getOrInsert(this.#job.keyText, { leases: new Set(), hasWarned: false });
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
