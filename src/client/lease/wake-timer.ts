/** A timer that fires at the earliest of the requested times, and detects process pauses from its own lateness. */
import type { Clock, Timer } from '../clock.ts';

/** If the timer fires later than this, the process is assumed to have been paused. */
export const pauseThresholdMs = 200;

export class WakeTimer {
  readonly #clock: Clock;
  readonly #onFire: (lateMs: number) => void;
  #timer: Timer | undefined;
  #atMs = Number.POSITIVE_INFINITY;
  /** The last time that the timer was found overdue, on firing or on cancellation. */
  #lastPause = { ms: 0, detectedMs: 0 };

  /** `onFire` receives the delay past the requested time, in ms. It must not throw. */
  constructor(clock: Clock, onFire: (lateMs: number) => void) {
    this.#clock = clock;
    this.#onFire = onFire;
  }

  /** Schedules the timer for `atMs` on the monotonic clock, unless it is already set to fire earlier. */
  schedule(atMs: number): void {
    if (this.#atMs <= atMs) return;
    this.#timer?.cancel();
    this.#atMs = atMs;
    this.#timer = this.#clock.after(Math.max(0, atMs - this.#clock.monotonicMs()), () => {
      this.#timer = undefined;
      const lateMs = this.#recordLateness();
      this.#atMs = Number.POSITIVE_INFINITY;
      this.#onFire(lateMs);
    });
  }

  /** The length of the current pause or of the last one after `sinceMs`, whichever is longer; 0 if there was none. */
  pausedMsSince(sinceMs: number): number {
    const lateMs = this.#clock.monotonicMs() - this.#atMs;
    const lastPauseMs = this.#lastPause.detectedMs > sinceMs ? this.#lastPause.ms : 0;
    return Math.max(lastPauseMs, lateMs > pauseThresholdMs ? lateMs : 0);
  }

  cancel(): void {
    this.#recordLateness();
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#atMs = Number.POSITIVE_INFINITY;
  }

  /** Returns how overdue the timer is, and records it if that indicates a pause. */
  #recordLateness(): number {
    const detectedMs = this.#clock.monotonicMs();
    const ms = detectedMs - this.#atMs;
    if (ms > pauseThresholdMs) this.#lastPause = { ms, detectedMs };
    return ms;
  }
}
