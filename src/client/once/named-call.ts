/**
 * A call of `once` that names its occurrence. The name may be a time. If the job also runs by `cron` or `every`, its
 * regular calls name nothing, so a call that names a time is a *backfill*: an extra call to make up that time. For any
 * other job, it may be the regular call (docs/decisions/0075).
 */
import { invalidArgument } from '../errors.ts';
import { clusterTimeMs, parseTimeMs } from '../listing/jobs.ts';
import type { Call, CallKind, CallState } from './call-kind.ts';
import { agreementMsOf } from './due.ts';
import { occurrenceNamed, storedCron } from './history.ts';
import { occurrenceAt, toleranceMs } from './occurrences.ts';
import { pauseInForce } from './pauses.ts';
import type { StartRequest } from './start.ts';

/** A job that has started no period for this long no longer runs by `every`. */
const periodAgeMsMax = 86_400_000;

export class NamedCall implements CallKind {
  readonly defaultTimeoutMs = 3_600_000;
  readonly #call: Call;
  readonly #name: string;
  /** The time that the name stands for, if any. */
  readonly #timeMs: number | undefined;

  constructor(call: Call, name: string) {
    this.#call = call;
    this.#name = name;
    this.#timeMs = parseTimeMs(name);
  }

  async read(): Promise<CallState> {
    const state = await this.#call.store.read(this.#call.settings(), this.#name);
    return { ...state, occurrence: occurrenceNamed(this.#name, state) };
  }

  /**
   * A backfill with a mistyped date could record a future time as run, and the job would skip that time when it comes.
   * So a backfill must name a past time, within the tolerance for clocks.
   */
  rejectFutureBackfill(state: CallState): void {
    const { clocksMs, scheduled } = state;
    const nowMs = Math.floor(clusterTimeMs(clocksMs, this.#call.parts.context.clock.wallMs()));
    if (!this.#isBackfill(state, nowMs)) return;
    const earlyMs = scheduled ? agreementMsOf(storedCron(scheduled), nowMs) : toleranceMs(Number.POSITIVE_INFINITY);
    if ((this.#timeMs as number) <= nowMs + earlyMs) return;
    const remedy = `it is now ${occurrenceAt(nowMs).name}; give a past time, or a name that is no time`;
    throw invalidArgument(`${this.#name} lies in the future of ${this.#call.subject}: ${remedy}`);
  }

  /** A backfill runs during a pause. No period starts meanwhile, so the job is judged as of the start of the pause. */
  isPaused(state: CallState): boolean {
    const pause = pauseInForce(state, this.#call.parts.context.clock);
    return pause !== undefined && !this.#isBackfill(state, pause.fromMs);
  }

  startRequest(state: CallState): StartRequest {
    return { state, occurrence: state.occurrence, offsetMs: 0, timing: { type: 'named' } };
  }

  /** Whether the call names a time, and the job runs by `cron` or `every` at `atMs`. */
  #isBackfill({ scheduled, record }: CallState, atMs: number): boolean {
    const runsByEvery = (record?.period?.startMs ?? 0) > atMs - periodAgeMsMax;
    return this.#timeMs !== undefined && (scheduled !== undefined || runsByEvery);
  }
}
