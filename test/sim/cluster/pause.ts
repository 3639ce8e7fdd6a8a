/**
 * The state of a paused process. Its inputs are queued until it resumes. Timers may then run before or after messages,
 * as both happen in Node. If `frozen`, the clock stops too, as on a suspended machine.
 */
import type { Clock } from './clock.ts';

/**
 * The order of work on resume: 0 runs timers first in their own turn, 1 runs timers first, and 2 delivers messages
 * first.
 */
export type ResumeOrder = 0 | 1 | 2;

export interface PendingWork {
  readonly held: readonly (() => void)[];
  readonly order: ResumeOrder;
}

export class ProcessPause {
  readonly #clock: Clock;
  #held: (() => void)[] = [];
  #untilMs = 0;
  #isPaused = false;
  #frozen = false;
  #order: ResumeOrder = 1;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Pauses for at least `durationMs`. */
  begin(nowMs: number, durationMs: number, frozen: boolean, order: ResumeOrder): void {
    this.#untilMs = Math.max(this.#untilMs, nowMs + durationMs);
    this.#order = order;
    this.#isPaused = true;
    if (!frozen || this.#frozen) return;
    this.#frozen = true;
    this.#clock.freeze(nowMs);
  }

  isOver(nowMs: number): boolean {
    return this.#isPaused && nowMs >= this.#untilMs;
  }

  /** Queues a step until the process resumes. */
  hold(step: () => void): void {
    this.#held.push(step);
  }

  /** Ends the pause, and returns the queued steps in order of arrival. */
  end(nowMs: number): PendingWork {
    const resumed = { held: this.#held, order: this.#order };
    this.#held = [];
    this.#isPaused = false;
    this.#untilMs = 0;
    if (this.#frozen) this.#clock.thaw(nowMs);
    this.#frozen = false;
    return resumed;
  }
}
