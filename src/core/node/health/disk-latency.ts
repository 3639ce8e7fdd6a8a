/** Measures the latency of a sequence of writes, including the unfinished one. `Health` samples it for each report. */
import { type ActiveTime, TIME_ZERO } from '../../lessor/primary/time.ts';

/** The disk counts as slow between writes if this many writes in a row were slow. */
const recentWrites = 3;
/** After this long without a write, nothing is known about the disk. */
const forgetAfterMs = 60_000;

export class DiskLatency {
  /** When the unfinished write began, and when the last completed write ended. */
  #startedMs: ActiveTime | undefined;
  #finishedMs: ActiveTime = TIME_ZERO;
  /** The durations of the last writes, as a ring. */
  readonly #recentMs = new Float64Array(recentWrites);
  #writes = 0;
  /** The longest write that finished since the last call of `takeSample`. */
  #longestMs = 0;

  /** Does nothing while a write is unfinished. */
  writeStarted(nowMs: ActiveTime): void {
    this.#startedMs ??= nowMs;
  }

  writeFinished(nowMs: ActiveTime): void {
    const tookMs = this.pendingMs(nowMs);
    this.#recentMs[this.#writes++ % recentWrites] = tookMs;
    this.#longestMs = Math.max(this.#longestMs, tookMs);
    this.#startedMs = undefined;
    this.#finishedMs = nowMs;
  }

  /** The age of the unfinished write, or 0. */
  pendingMs(nowMs: ActiveTime): number {
    return nowMs - (this.#startedMs ?? nowMs);
  }

  /** Whether nothing was written since the last call of `takeSample`. */
  get isIdle(): boolean {
    return this.#startedMs === undefined && this.#longestMs === 0;
  }

  /**
   * Returns the largest of three durations: the longest write since the previous call, the age of the unfinished write,
   * and the shortest of the last `recentWrites` writes. The third keeps a consistently slow disk from appearing fast
   * while it is idle. If the unfinished write directly follows another, the third is that one's duration, so that a
   * busy disk does not appear fast either.
   */
  takeSample(nowMs: ActiveTime): number {
    const isBackToBack = this.#startedMs === this.#finishedMs;
    const expectedMs = isBackToBack
      ? (this.#recentMs[(this.#writes - 1) % recentWrites] ?? 0)
      : Math.min(...this.#recentMs);
    const sustainedMs = nowMs - this.#finishedMs < forgetAfterMs ? expectedMs : 0;
    const latencyMs = Math.max(this.#longestMs, this.pendingMs(nowMs), sustainedMs);
    this.#longestMs = 0;
    return latencyMs;
  }
}
