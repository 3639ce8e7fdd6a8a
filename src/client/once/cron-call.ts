/**
 * A call of `once` with `cron`. Its occurrence is the expression's time for the call (`timeOfCall`). The call also
 * advances the job's stored schedule past that time, because the cluster judges by it whether the job is overdue.
 */
import { invalidArgument } from '../errors.ts';
import type { ScheduleValue } from '../listing/jobs.ts';
import type { Call, CallKind, CallState } from './call-kind.ts';
import { readWithTime } from './cluster-time.ts';
import type { Cron } from './cron.ts';
import {
  agreementMsOf,
  asStoredMs,
  firstUnmissedMs,
  hasExpression,
  missedBetween,
  timeOfCall,
  withPosition,
} from './due.ts';
import type { OccurrenceState } from './history.ts';
import { type Occurrence, occurrenceAt } from './occurrences.ts';
import { isInPause, pauseInForce, skipPauses } from './pauses.ts';
import type { StartRequest } from './start.ts';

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

  async read(): Promise<CallState> {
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
    return { ...state, occurrence: this.#occurrence };
  }

  /**
   * A backfill may have started this call's time, or a recovery may have left it `unknown`. The stored schedule then
   * still expects the time, and the job would become overdue. So the schedule is advanced although nothing runs.
   */
  async advanceSchedule(state: CallState, reason: OccurrenceState): Promise<void> {
    const { scheduled, occurrence } = state;
    if (reason === 'superseded' || scheduled === undefined || !hasExpression(scheduled, this.#cron)) return;
    if (scheduled.nextMs > (occurrence.startMs as number)) return;
    const value = this.#advancedSchedule(state, reason === 'unknown');
    await this.#call.store.writeSchedule(value, state, this.#call.settings());
  }

  /** Even after a pause has ended, a late call does not run a time that lay within it. */
  isPaused(state: CallState): boolean {
    if (pauseInForce(state, this.#call.parts.context.clock) !== undefined) return true;
    return isInPause(state.occurrence.startMs as number, state.pauses);
  }

  startRequest(state: CallState): StartRequest {
    const scheduleValue = this.#advancedSchedule(state, false);
    const timing = { type: 'cron', cron: this.#cron } as const;
    return { state, occurrence: state.occurrence, offsetMs: this.#offsetMs, timing, scheduleValue };
  }

  /**
   * Returns the schedule's value once this call's time is done. It tells operators when the job is due next, and which
   * times have passed without a run. With `givesUpOwn`, this call's time is one of those.
   */
  #advancedSchedule(state: CallState, givesUpOwn: boolean): ScheduleValue {
    const [cron, { occurrence, scheduled, pauses }] = [this.#cron, state];
    const timeMs = occurrence.startMs as number;
    if (scheduled === undefined || !hasExpression(scheduled, cron)) return withPosition(state, cron, timeMs, {});
    if (timeMs <= scheduled.afterMs) return state;
    const { catchUpMs } = scheduled;
    const afterMs = skipPauses(cron, scheduled.afterMs + cron.lagMs(scheduled), pauses, timeMs);
    // A `client.schedule` with `catchUp` may still have earlier times to run. Advancing the schedule past them would
    // lose them, so the call is rejected.
    const owedMs = firstUnmissedMs(cron, afterMs, timeMs, catchUpMs);
    if (owedMs < timeMs) {
      const remedy = 'start an instance with the schedule first, or give up its times with "leasectl unschedule"';
      throw invalidArgument(`${this.#call.subject} is still to make up ${occurrenceAt(owedMs).name}; ${remedy}`);
    }
    const missed = missedBetween(cron, afterMs, givesUpOwn ? timeMs + 1 : timeMs, state);
    return withPosition(state, cron, timeMs, { catchUpMs, missed });
  }
}
