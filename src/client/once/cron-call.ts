/** A call of `once` with `cron`. Its occurrence is the expression's time for the call (`timeOfCall`). */
import type { Call, CallKind, CallRead } from './call-kind.ts';
import { readWithTime } from './cluster-time.ts';
import type { Cron } from './cron.ts';
import { agreementMsOf, asStoredMs, timeOfCall } from './due.ts';
import { type Occurrence, occurrenceAt } from './occurrences.ts';

export class CronCall implements CallKind {
  /** The interval from the call's time to the next. */
  readonly defaultTimeoutMs: number;
  readonly #call: Call;
  readonly #cron: Cron;
  /** How far the cluster's time is ahead of a caller's clock that is clearly wrong; otherwise 0. */
  #offsetMs = 0;
  /** Found by the first read. A call that waits, and reads again, keeps it. */
  #occurrence: Occurrence | undefined;

  constructor(call: Call, cron: Cron) {
    this.#call = call;
    this.#cron = cron;
    const timeMs = timeOfCall(cron, call.called.wallMs);
    this.defaultTimeoutMs = cron.next(timeMs) - timeMs;
  }

  async read(): Promise<CallRead> {
    const { parts, store, subject, called, settings } = this.#call;
    const [{ context }, cron] = [parts, this.#cron];
    const agreementMs = agreementMsOf(cron, called.wallMs);
    const read = { context, store, subject, lastOffsetMs: this.#offsetMs, agreementMs };
    const { state, offsetMs } = await readWithTime(read, settings());
    this.#offsetMs = offsetMs;
    // Measured back from now, because the caller's clock may have been corrected since the call.
    const calledMs = context.clock.wallMs() + offsetMs - (context.clock.monotonicMs() - called.monotonicMs);
    // An instance with other time zone data may have run this local time at another instant, which is then used.
    this.#occurrence ??= occurrenceAt(asStoredMs(cron, state.scheduled, timeOfCall(cron, Math.floor(calledMs))));
    return { state, occurrence: this.#occurrence, timing: { type: 'cron', cron }, offsetMs };
  }
}
