/** A call of `once` with `every`. Its occurrence is the period in which it was made, by the time of job-time.ts. */
import type { JobRecord } from '../listing/jobs.ts';
import type { Call, CallKind, CallState } from './call-kind.ts';
import { measureByLease } from './etcd-time.ts';
import { agreementMsOfPeriod, type JobTime, measureByClocks, type TimedCall } from './job-time.ts';
import { periodOf } from './occurrences.ts';
import { pauseInForce } from './pauses.ts';
import type { JobState } from './record.ts';
import type { StartRequest } from './start.ts';

export class EveryCall implements CallKind {
  readonly defaultTimeoutMs: number;
  readonly #call: Call & TimedCall;
  /** The job's time at the call, and the read from which it was measured. */
  #measured: { readonly time: JobTime; readonly state: CallState } | undefined;

  constructor(call: Call, everyMs: number) {
    this.#call = { ...call, everyMs };
    this.defaultTimeoutMs = everyMs;
  }

  async read(): Promise<CallState> {
    const call = this.#call;
    const { store, settings, everyMs } = call;
    const last = this.#measured?.state;
    let state = await store.read(settings());
    // The members' clocks in a slow response say too little about the time of the call.
    const isSlow = hasClocks(state) && state.readMs > agreementMsOfPeriod(everyMs);
    if (last === undefined && isSlow) state = await store.read(settings());
    if (last !== undefined && !this.#mustMeasureAgain(last, state)) return { ...state, occurrence: last.occurrence };
    const time = hasClocks(state) ? measureByClocks(call, state) : await measureByLease(call, state, settings());
    this.#measured = { time, state: { ...state, occurrence: periodOf(time.calledMs, everyMs, state.record?.period) } };
    return this.#measured.state;
  }

  /**
   * A call that waits, and reads again, keeps the period that it found first. The exception is etcd. There the job's
   * time derives from the record, so it is measured again if another call has changed the record.
   */
  #mustMeasureAgain(last: JobState, state: JobState): boolean {
    return !hasClocks(last) && state.modRevision !== last.modRevision && !this.#call.starter.isOwnStart(state);
  }

  isPaused(state: CallState): boolean {
    return pauseInForce(state, this.#call.parts.context.clock) !== undefined;
  }

  startRequest(state: CallState): StartRequest {
    const jobTime = this.#measured?.time as JobTime;
    return {
      state,
      occurrence: state.occurrence,
      offsetMs: jobTime.clusterOffsetMs,
      timing: { type: 'every', jobTime },
    };
  }

  revokeOldLeases({ period }: JobRecord): Promise<void> | undefined {
    return this.#measured?.time.revokeLeases?.((lease) => lease !== period?.lease);
  }
}

/** A leasehold cluster reports its members' clocks, and etcd does not. */
function hasClocks({ clocksMs }: JobState): boolean {
  return clocksMs.length > 0;
}
