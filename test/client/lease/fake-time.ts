/** A manual clock. Timers fire in order, and promises settle after each. */
import type { Clock, Timer } from '../../../src/client/clock.ts';

interface PendingTimer {
  readonly atMs: number;
  readonly order: number;
  readonly callback: () => void;
}

export class FakeTime implements Clock {
  /** What `random` returns. */
  randomValue = 0.5;
  /** How far the wall clock is ahead. */
  wallAheadMs = 1_700_000_000_000;
  #nowMs = 1_000;
  #order = 0;
  readonly #timers = new Set<PendingTimer>();

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#nowMs + this.wallAheadMs;
  }

  random(): number {
    return this.randomValue;
  }

  after(delayMs: number, callback: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, order: this.#order++, callback };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  /** The number of pending timers. */
  get timers(): number {
    return this.#timers.size;
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    await flush();
    for (let next = this.#next(endMs); next !== undefined; next = this.#next(endMs)) {
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      this.#timers.delete(next);
      next.callback();
      await flush();
    }
    this.#nowMs = endMs;
    await flush();
  }

  /** Advances time without firing timers, as in a process pause. */
  stall(ms: number): void {
    this.#nowMs += ms;
  }

  #next(endMs: number): PendingTimer | undefined {
    let next: PendingTimer | undefined;
    for (const timer of this.#timers) {
      if (timer.atMs > endMs) continue;
      if (next === undefined || timer.atMs < next.atMs || (timer.atMs === next.atMs && timer.order < next.order)) {
        next = timer;
      }
    }
    return next;
  }
}

/** Lets pending promises settle. */
export async function flush(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}
