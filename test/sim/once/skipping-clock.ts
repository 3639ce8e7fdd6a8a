/** A client's clock that can skip idle time, so that a year takes minutes to simulate. */
import type { Clock, Timer } from '../../../src/client/clock.ts';

interface Pending {
  readonly dueMs: number;
  readonly callback: () => void;
  timer?: Timer;
}

export class SkippingClock implements Clock {
  readonly #host: Clock;
  readonly #pending = new Set<Pending>();
  #skippedMs = 0;

  constructor(host: Clock) {
    this.#host = host;
  }

  monotonicMs(): number {
    return this.#host.monotonicMs() + this.#skippedMs;
  }

  wallMs(): number {
    return this.#host.wallMs() + this.#skippedMs;
  }

  random(): number {
    return this.#host.random();
  }

  after(delayMs: number, callback: () => void): Timer {
    const pending: Pending = { dueMs: this.monotonicMs() + delayMs, callback };
    this.#pending.add(pending);
    this.#arm(pending);
    return { cancel: () => void (this.#pending.delete(pending) && pending.timer?.cancel()) };
  }

  /** Both clocks advance, and the timers that fall due meanwhile fire now. */
  skip(ms: number): void {
    this.#skippedMs += ms;
    for (const pending of this.#pending) this.#arm(pending);
  }

  #arm(pending: Pending): void {
    pending.timer?.cancel();
    pending.timer = this.#host.after(pending.dueMs - this.monotonicMs(), () => {
      this.#pending.delete(pending);
      pending.callback();
    });
  }
}
