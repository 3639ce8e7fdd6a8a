/**
 * Reads the keys of a job with a cron expression together with the cluster's time. A time that is far ahead would give
 * up every run before it, so one wrong clock must not decide, even while a member is down or has just started.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { withAnySignal } from '../abort.ts';
import { type Clock, elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { invalidArgument, LeaseError } from '../errors.ts';
import { clusterTimeMs } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { JobState } from './job-keys.ts';
import type { Observation } from './mirror.ts';
import type { RecordStore } from './record.ts';

/** Clocks that differ by more do not confirm each other. */
const disagreementMsMax = 300_000;
/** A member that has just started reports only its own clock, for less than this long. */
const learningMsMax = 3_000;
/** A copy whose time differs by more from that of a recent read is read again. */
const driftMsMax = 50;
const recentMsMax = 2_000;

export interface TimedRead {
  readonly context: ClientContext;
  readonly store: RecordStore;
  readonly subject: string;
  /** The offset that the caller's last read found, or 0. */
  readonly lastOffsetMs: number;
  /** The caller's clock is preferred if it is this close to the cluster's. */
  readonly agreementMs: number;
}

/**
 * `offsetMs` turns the caller's clock into the cluster's time; on etcd it is 0. Rejects with `unavailable` if no two
 * clocks agree, and with `invalid_argument` if the job has got so far ahead that nothing would run for long.
 */
export async function readWithTime(
  { context, store, subject, lastOffsetMs, agreementMs }: TimedRead,
  settings: CallSettings,
  occurrence?: string,
): Promise<{ readonly state: JobState; readonly offsetMs: number }> {
  const { clock } = context;
  const agree = (oneMs: number, otherMs: number): boolean => Math.abs(oneMs - otherMs) <= disagreementMsMax;
  let state = await store.read(settings, occurrence);
  // A slow response has old clocks.
  if (state.readMs > agreementMs) state = await store.read(settings, occurrence);
  if (state.clocksMs.length === 1 && !agree(state.clocksMs[0] as number, clock.wallMs() + lastOffsetMs)) {
    await withAnySignal([settings.signal, context.closed], (either) => sleep(clock, learningMsMax, either));
    state = await store.read(settings, occurrence);
  }
  const { clocksMs, record, scheduled } = state;
  const ownMs = clock.wallMs();
  const nowMs = clusterTimeMs(clocksMs, ownMs);
  const isTied = clocksMs.length > 0 && clocksMs.length % 2 === 0;
  if (isTied && [...clocksMs, ownMs].filter((ms) => agree(ms, nowMs)).length < 2) {
    const message = `${subject} cannot tell the time: the clocks of the members and of this host all differ; correct them`;
    throw new LeaseError('unavailable', message, { retryable: true });
  }
  const reachedMs = Math.max(record?.period?.startMs ?? 0, scheduled?.afterMs ?? 0);
  if (reachedMs > nowMs + 2 * disagreementMsMax) {
    const [reached, now] = [reachedMs, nowMs].map((ms) => new Date(ms).toISOString());
    throw invalidArgument(
      `${subject} has reached ${reached}, but ${clocksMs.length > 0 ? "the cluster's" : "this host's"} time is ${now}; ` +
        `correct the wrong clock and, if it was ahead, delete the keys ${store.keyText} and ${store.scheduleKeyText}`,
    );
  }
  return { state, offsetMs: Math.abs(nowMs - ownMs) <= agreementMs ? 0 : Math.floor(nowMs - ownMs) };
}

/**
 * What the latest read of any of a client's schedules has shown about the cluster. A start needs a recent read for two
 * reasons: this host's clock may have jumped, and the cluster may have lost runs in a recovery. Neither depends on the
 * job, so the starts of a burst share one read.
 */
export class RecentTime {
  readonly #clock: Clock;
  #last: { readonly nowMs: number; readonly recoveryRevision: bigint; readonly at: Instant } | undefined;
  #isRefreshing = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  record({ state, nowMs }: Observation): void {
    this.#last = { nowMs, recoveryRevision: state.recoveryRevision, at: readClocks(this.#clock) };
    this.#isRefreshing = false;
  }

  /** Whether a recent read agrees with a copy on the time and on the last recovery. */
  confirms(copy: Observation): boolean {
    const last = this.#last;
    const ageMs = last === undefined ? Number.POSITIVE_INFINITY : elapsedMs(this.#clock, last.at);
    if (last === undefined || ageMs > recentMsMax) return false;
    // When the read gets too old, all starts in flight would read at once. So one start is made to read before that.
    if (ageMs > recentMsMax / 2 && !this.#isRefreshing) {
      this.#isRefreshing = true;
      return false;
    }
    const nowMs = last.nowMs + this.#clock.monotonicMs() - last.at.monotonicMs;
    return last.recoveryRevision === copy.state.recoveryRevision && Math.abs(nowMs - copy.nowMs) <= driftMsMax;
  }
}
