/**
 * A candidate may be unable to read its queue while its lease is still renewed. Its key would then reach the front
 * unnoticed, and block all others. So such a candidate *gives up*: it deletes its key, and its caller tries again with
 * a new candidate. This timer decides when.
 * Invariants: V14 (unused locks are granted).
 */

import type { Clock, Timer } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { checkIntervalMs } from './blocker-checks.ts';
import type { QueueMonitor } from './queue-monitor.ts';

export class GiveUpTimer {
  readonly #clock: Clock;
  readonly #limitMs: number;
  readonly #giveUp: (limitMs: number) => void;
  #monitor: QueueMonitor | undefined;
  #timer: Timer | undefined;

  constructor({ clock, timeoutMs }: ClientContext, ttlMs: number, giveUp: (limitMs: number) => void) {
    this.#clock = clock;
    // The next periodic read is due within `checkIntervalMs`. The candidate should keep its place in any outage that
    // its lease survives, so that read gets a whole TTL to succeed, or the client's timeout if that is longer.
    this.#limitMs = checkIntervalMs + Math.max(ttlMs, timeoutMs);
    this.#giveUp = giveUp;
  }

  /** Call it as soon as the key may exist. Only the first call has an effect. */
  start(): void {
    if (this.#timer === undefined) this.#countFrom(this.#clock.monotonicMs());
  }

  /** From now on, each successful read of this monitor restarts the time. */
  extendByReadsOf(monitor: QueueMonitor): void {
    this.#monitor = monitor;
  }

  cancel(): void {
    this.#timer?.cancel();
  }

  #countFrom(sinceMs: number): void {
    this.#timer = this.#clock.after(Math.ceil(sinceMs + this.#limitMs - this.#clock.monotonicMs()), () => {
      const confirmedMs = this.#monitor?.confirmedMs ?? sinceMs;
      if (confirmedMs > sinceMs) this.#countFrom(confirmedMs);
      else this.#giveUp(this.#limitMs);
    });
  }
}
