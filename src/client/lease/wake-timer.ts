/** A timer that fires at the earliest of the requested times, and detects process pauses from its own lateness. */
import { inBackground } from '../background.ts';
import type { Clock, Timer } from '../clock.ts';

/** If the timer fires later than this, the process is assumed to have been paused. */
export const pauseThresholdMs = 200;

export class WakeTimer {
  readonly #clock: Clock;
  readonly #onFire: (lateMs: number) => void;
  readonly #background: 'background' | undefined;
  #timer: Timer | undefined;
  #atMs = Number.POSITIVE_INFINITY;
  /** The last time that the timer was found overdue, on firing or on cancellation. */
  #lastPause = { ms: 0, detectedMs: 0 };

  /** `onFire` receives the delay past the requested time, in ms. It must not throw. */
  constructor(clock: Clock, onFire: (lateMs: number) => void, background?: 'background') {
    this.#clock = clock;
    this.#onFire = onFire;
    this.#background = background;
  }

  /** Schedules the timer for `atMs` on the monotonic clock, unless it is already set to fire earlier. */
  schedule(atMs: number): void {
    if (this.#atMs <= atMs) return;
    this.#timer?.cancel();
    this.#atMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.monotonicMs());
    this.#timer = inBackground(() => this.#clock.after(delayMs, () => this.#fire(), this.#background));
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

  #fire(): void {
    this.#timer = undefined;
    const lateMs = this.#recordLateness();
    this.#atMs = Number.POSITIVE_INFINITY;
    this.#onFire(lateMs);
  }

  /** Returns how overdue the timer is, and records it if that indicates a pause. */
  #recordLateness(): number {
    const detectedMs = this.#clock.monotonicMs();
    const ms = detectedMs - this.#atMs;
    if (ms > pauseThresholdMs) this.#lastPause = { ms, detectedMs };
    return ms;
  }
}
