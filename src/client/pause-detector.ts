/** Tells the failures that a pause or a blocked event loop may have caused from those of the cluster. */
import type { Clock, Timer } from './clock.ts';

const tickMs = 250;
/** A longer gap between two ticks is a pause. */
const gapMsMax = 1_000;

export class PauseDetector {
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #tickedMs: number;
  #wasPaused = false;

  /** Runs a timer until `stop`. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.#tickedMs = clock.monotonicMs();
    this.#tick();
  }

  /** Whether this process was paused since the start, or since the last call. */
  takePause(): boolean {
    this.#check();
    const wasPaused = this.#wasPaused;
    this.#wasPaused = false;
    return wasPaused;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #tick(): void {
    this.#check();
    this.#timer = this.#clock.after(tickMs, () => this.#tick(), 'background');
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#wasPaused ||= nowMs - this.#tickedMs > gapMsMax;
    this.#tickedMs = nowMs;
  }
}
