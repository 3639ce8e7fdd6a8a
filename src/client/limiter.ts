/**
 * Bounds the work that a client has in flight. Work that has no permit yet waits in order of arrival, where it costs no
 * CPU time. Without a bound, the calls of a burst would be sent at once, delay each other and the renewals, and all
 * time out.
 */

import { onAbort } from './abort.ts';
import type { Clock, Timer } from './clock.ts';
import type { Deadline } from './deadline.ts';
import { LeaseError } from './errors.ts';

interface Waiter {
  readonly weight: number;
  finish(hasPermit: boolean): void;
}

export class Limiter {
  readonly #clock: Clock;
  /** A change takes effect at the next `release`. */
  capacity: number;
  readonly #waiters = new Set<Waiter>();
  /** Yields the oldest waiter. A new iterator would first have to skip the places of all deleted ones. */
  #oldest: Iterator<Waiter> | undefined;
  #used = 0;
  /** When the cluster last responded to work with a permit, in monotonic ms. */
  #progressMs = Number.NEGATIVE_INFINITY;

  /** Permits are issued while less than `capacity` is in use, so work of any weight gets one. */
  constructor(clock: Clock, capacity: number) {
    this.#clock = clock;
    this.capacity = capacity;
  }

  /** Takes a permit if that needs no wait. */
  tryAcquire(weight: number): boolean {
    if (this.#used >= this.capacity || this.#waiters.size > 0) return false;
    this.#used += weight;
    return true;
  }

  /**
   * Call after `tryAcquire` has failed. Resolves to false if the signal aborts or the deadline passes first. Unless the
   * deadline is strict, it is put off for as long as the work ahead gets responses.
   */
  wait(weight: number, deadline: Deadline): Promise<boolean> {
    let countedMs = this.#clock.monotonicMs();
    const putOff = (): void => {
      if (deadline.isChosenByCaller || this.#progressMs <= countedMs) return;
      deadline.atMs += this.#progressMs - countedMs;
      countedMs = this.#progressMs;
    };
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      let unsubscribe: (() => void) | undefined;
      const finish = (hasPermit: boolean): void => {
        putOff();
        timer?.cancel();
        unsubscribe?.();
        this.#waiters.delete(waiter);
        if (this.#waiters.size === 0) this.#oldest = undefined;
        resolve(hasPermit);
      };
      const checkDeadline = (): void => {
        putOff();
        const remainingMs = deadline.timeoutMs;
        if (remainingMs <= 0) finish(false);
        else if (Number.isFinite(remainingMs)) timer = this.#clock.after(Math.ceil(remainingMs), checkDeadline);
      };
      const waiter: Waiter = { weight, finish };
      this.#waiters.add(waiter);
      unsubscribe = onAbort(deadline.signal, () => finish(false));
      if (deadline.signal?.aborted !== true) checkDeadline();
    });
  }

  /** Call once for each permit. */
  release(weight: number, hasResponse: boolean): void {
    this.#used -= weight;
    if (hasResponse) this.#progressMs = this.#clock.monotonicMs();
    while (this.#waiters.size > 0 && this.#used < this.capacity) {
      this.#oldest ??= this.#waiters.values();
      const next: Waiter = this.#oldest.next().value;
      this.#used += next.weight;
      next.finish(true);
    }
  }
}

/** Whether work that failed with this error shows that the cluster responds. */
export function isResponse(error: unknown): boolean {
  return error instanceof LeaseError && !error.retryable && error.code !== 'cancelled';
}
