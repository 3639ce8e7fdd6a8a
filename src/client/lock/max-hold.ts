/** Measures the option `maxHold` of one lock, and ends the wait for a callback that exceeds it. */

import { unlessAborted } from '../abort.ts';
import { type Clock, elapsedMs, type Instant, readClocks, type Timer } from '../clock.ts';

export class MaxHold {
  readonly #clock: Clock;
  readonly #ms: number;
  readonly #start: Instant;
  readonly #onExceeded: () => void;
  readonly #callbackWait = new AbortController();
  /** Undefined once it is stopped. */
  #timer: Timer | undefined;

  /** Calls `onExceeded` after `ms`, which must call `stop`. */
  constructor(clock: Clock, ms: number, onExceeded: () => void) {
    this.#clock = clock;
    this.#ms = ms;
    this.#onExceeded = onExceeded;
    this.#timer = clock.after(ms, onExceeded, 'background');
    this.#start = readClocks(clock);
  }

  /** Calls `onExceeded` now if the time is up, without waiting for a timer that is late. */
  check(): void {
    if (this.#timer !== undefined && elapsedMs(this.#clock, this.#start) >= this.#ms) this.#onExceeded();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Settles like the callback's result, unless `stopWaiting` is called first. */
  waitFor<T>(result: T | Promise<T>): Promise<T> {
    return unlessAborted(Promise.resolve(result), this.#callbackWait.signal);
  }

  stopWaiting(error: Error): void {
    this.#callbackWait.abort(error);
  }
}
