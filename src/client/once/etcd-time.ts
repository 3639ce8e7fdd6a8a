/**
 * Finds the job's time (job-time.ts) on etcd, which reports no clocks. Each start records the job's time, and grants a
 * lease that is never renewed. The recorded time plus the age of that lease is the job's time now, and a caller whose
 * clock is behind it adds whole periods. For example, an hourly job has recorded 10:00, and the lease is an hour old. A
 * caller whose clock shows 08:00 adds three periods, and runs 11:00.
 *
 * A run by a clock that is ahead therefore shifts the later occurrences, but does not suppress them.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped).
 */
import { elapsedMs } from '../clock.ts';
import type { LeaseParts } from '../lease/lease.ts';
import type { PeriodRecord } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import { warn } from '../warnings.ts';
import { getHeader } from '../wire/codec.ts';
import type { JobState } from './job-keys.ts';
import { callerTimeMs, type JobTime, type TimedCall } from './job-time.ts';
import { tolerance } from './occurrences.ts';

/** The lease lasts this many periods, within these bounds. */
const leasePeriods = 100;
const leaseMsMin = 60_000;
const leaseMsMax = 1e12;

/** What a client remembers of a job that is timed by leases. */
interface LeaseTiming {
  /** The leases that this client has granted. The record could name any lease, so the client revokes only these. */
  readonly leases: Set<string>;
  hasWarned: boolean;
}

export interface TimingParts extends LeaseParts {
  /** By the key of the record. */
  readonly leaseTimings: Map<string, LeaseTiming>;
}

type EtcdCall = TimedCall & { readonly parts: TimingParts };

export async function measureByLease(call: EtcdCall, state: JobState, settings: CallSettings): Promise<JobTime> {
  const { parts, everyMs } = call;
  const last = state.record?.period;
  let correctionMs = 0;
  if (last !== undefined && last.lease !== '0') {
    const periods = periodsBehind(call, last, await readAgeMs(parts, last.lease, state.modRevision, settings));
    if (periods > 0) warnOfClock(call, periods, last);
    correctionMs = periods * everyMs;
  }
  return {
    calledMs: call.called.wallMs + correctionMs,
    clusterOffsetMs: 0,
    async stamp(host, grantSettings) {
      const timeMs = callerTimeMs(call) + correctionMs;
      const ttlMs = Math.min(leaseMsMax, Math.max(leaseMsMin, leasePeriods * everyMs));
      const lease = String((await parts.calls.grant(ttlMs, grantSettings)).id);
      timingOf(call).leases.add(lease);
      return { timeMs, lease, clockHost: correctionMs > 0 ? (last?.clockHost ?? host) : host };
    },
    async revokeLeases(isUnused) {
      const { leases } = timingOf(call);
      const unused = [...leases].filter(isUnused);
      for (const lease of unused) leases.delete(lease);
      await Promise.allSettled(unused.map((lease) => parts.calls.revoke(lease)));
    },
  };
}

/** Returns a lower bound of the time since the lease was granted; undefined if the lease is gone. */
async function readAgeMs(
  { context }: LeaseParts,
  lease: string,
  recordRevision: bigint,
  settings: CallSettings,
): Promise<number | undefined> {
  const response = await context.calls.call('leaseTimeToLive', { ID: BigInt(lease) }, { kind: 'read' }, settings);
  // The remaining TTL is rounded down, and a change of leader can only raise it.
  if (response.TTL >= 0n) return Math.max(0, Number(response.grantedTTL - response.TTL - 1n) * 1_000);
  // A member that has not applied the record may not know its lease either, so the lease does not count as gone.
  return getHeader(response).revision < recordRevision ? 0 : undefined;
}

/** Returns the whole periods by which the caller's clock is behind the job's time. */
function periodsBehind({ parts, called, everyMs }: EtcdCall, last: PeriodRecord, ageMs: number | undefined): number {
  // How far the caller's clock is behind the recorded time. A wall clock that was set back during the call would seem
  // further behind than it was at the call, so this uses `elapsedMs`, which ignores a backward jump.
  const behindMs = last.timeMs - called.wallMs - elapsedMs(parts.context.clock, called);
  // If the lease is gone, the time since the last start is unknown. A caller that is clearly behind would skip the
  // job until its clock passes the recorded time, which could take years. So it assumes that one period has passed.
  const passedMs = ageMs ?? (behindMs > everyMs * (1 - tolerance) ? everyMs : 0);
  return Math.max(0, Math.floor((behindMs + passedMs) / everyMs + tolerance));
}

function timingOf({ parts, store }: EtcdCall): LeaseTiming {
  return parts.leaseTimings.getOrInsert(store.keyText, { leases: new Set(), hasWarned: false });
}

function warnOfClock(call: EtcdCall, periods: number, { clockHost }: PeriodRecord): void {
  const timing = timingOf(call);
  if (timing.hasWarned) return;
  timing.hasWarned = true;
  warn(
    `${call.subject}: this host's clock is ${periods} ${periods === 1 ? 'period' : 'periods'} behind the clock that ` +
      `${clockHost} had when it ran the job. The job still runs once per period, and its occurrences follow the ` +
      `later clock. Correct the wrong clock; if it was ahead, also delete the key ${call.store.keyText}`,
  );
}
