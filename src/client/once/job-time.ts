/**
 * Finds the time at which a call of `once` with `every` was made, even if the caller's clock is wrong. The result, the
 * *job's time*, is the caller's clock plus a correction, and decides which period the call belongs to. A leasehold
 * cluster reports its members' clocks, and the correction is the difference from their median. etcd reports no clocks,
 * so etcd-time.ts finds the correction in another way.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped).
 */
import type { Instant } from '../clock.ts';
import { invalidArgument } from '../errors.ts';
import type { LeaseParts } from '../lease/lease.ts';
import { clusterTimeMs } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { JobState } from './job-keys.ts';
import type { Stamp } from './next-record.ts';
import { toleranceMs } from './occurrences.ts';
import { clockPrecisionMs, type RecordStore } from './record.ts';

export interface TimedCall {
  readonly parts: LeaseParts;
  readonly subject: string;
  readonly store: RecordStore;
  readonly called: Instant;
  readonly everyMs: number;
}

/** The job's time for one call. */
export interface JobTime {
  /** The job's time when the call was made. */
  readonly calledMs: number;
  /** How far the cluster's time is ahead of a caller's clock that is clearly wrong; otherwise 0. */
  readonly clusterOffsetMs: number;
  /** Returns the time fields of a new period's record. On etcd, it also grants the lease that they name. */
  stamp(host: string, settings: CallSettings): Promise<Stamp>;
  /** On etcd, revokes the client's leases for this job that `isUnused` selects. Never rejects: they also expire. */
  revokeLeases?(isUnused: (lease: string) => boolean): Promise<void>;
}

/** If the last period lies in the cluster's future, no period could start until then, so this throws. */
export function measureByClocks(call: TimedCall, { clocksMs, record }: JobState): JobTime {
  const { everyMs } = call;
  const agreementMs = agreementMsOfPeriod(everyMs);
  const ownMs = callerTimeMs(call);
  const clusterMs = clusterTimeMs(clocksMs, ownMs);
  if (record?.period !== undefined && record.period.startMs > clusterMs + everyMs + 2 * agreementMs) {
    const [last, now] = [record.period.startMs, clusterMs].map((ms) => new Date(ms).toISOString());
    throw invalidArgument(
      `${call.subject} last ran for ${last}, but the cluster's time is ${now}; correct the members' clocks or, ` +
        `if they are right, delete the key ${call.store.keyText}`,
    );
  }
  // The caller's scheduler, such as a timer, fires by the caller's clock. So a small difference is not corrected.
  const correctionMs = Math.abs(clusterMs - ownMs) <= agreementMs ? 0 : Math.floor(clusterMs - ownMs);
  return {
    calledMs: call.called.wallMs + correctionMs,
    clusterOffsetMs: correctionMs,
    stamp: async (host) => ({ timeMs: callerTimeMs(call) + correctionMs, lease: '0', clockHost: host }),
  };
}

/** How far the caller's clock may differ from the cluster's and still count as right. */
export function agreementMsOfPeriod(everyMs: number): number {
  return Math.max(clockPrecisionMs, toleranceMs(everyMs));
}

/**
 * The caller's clock now. The wall clock may be set forward during the call, and that jump would be added to a
 * correction that already makes up for it. So only monotonic time is counted since the call.
 */
export function callerTimeMs({ parts, called }: TimedCall): number {
  return called.wallMs + Math.floor(parts.context.clock.monotonicMs() - called.monotonicMs);
}
