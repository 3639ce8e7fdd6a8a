/** A call of `once` with `every`. Its occurrence is the period in which it was made, by the time of job-time.ts. */
import type { Call, CallKind, CallRead } from './call-kind.ts';
import { measureByLease } from './etcd-time.ts';
import type { JobState } from './job-keys.ts';
import { agreementMsOfPeriod, measureByClocks, type TimedCall } from './job-time.ts';
import { periodOf } from './occurrences.ts';

export class EveryCall implements CallKind {
  readonly defaultTimeoutMs: number;
  readonly #call: Call & TimedCall;
  /** The read from which the job's time was measured. */
  #measured: CallRead | undefined;

  constructor(call: Call, everyMs: number) {
    this.#call = { ...call, everyMs };
    this.defaultTimeoutMs = everyMs;
  }

  async read(): Promise<CallRead> {
    const call = this.#call;
    const { store, settings, everyMs } = call;
    const last = this.#measured;
    let state = await store.read(settings());
    // The members' clocks in a slow response say too little about the time of the call.
    const isSlow = hasClocks(state) && state.readMs > agreementMsOfPeriod(everyMs);
    if (last === undefined && isSlow) state = await store.read(settings());
    if (last !== undefined && !this.#mustMeasureAgain(last.state, state)) return { ...last, state };
    const jobTime = hasClocks(state) ? measureByClocks(call, state) : await measureByLease(call, state, settings());
    const { calledMs, clusterOffsetMs: offsetMs } = jobTime;
    const occurrence = periodOf(calledMs, everyMs, state.record?.period);
    this.#measured = { state, occurrence, timing: { type: 'every', everyMs, calledMs }, offsetMs, jobTime };
    return this.#measured;
  }

  /**
   * A call that waits, and reads again, keeps the period that it found first. The exception is etcd. There the job's
   * time derives from the record, so it is measured again if another call has changed the record.
   */
  #mustMeasureAgain(last: JobState, state: JobState): boolean {
    return !hasClocks(last) && state.modRevision !== last.modRevision && !this.#call.starter.isOwnStart(state);
  }
}

/** A leasehold cluster reports its members' clocks, and etcd does not. */
function hasClocks({ clocksMs }: JobState): boolean {
  return clocksMs.length > 0;
}
