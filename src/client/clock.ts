/**
 * The library's clock, which tests can replace. Leases are timed on the monotonic clock. The wall clock is used only to
 * detect that the machine was suspended, since most monotonic clocks stop during suspension.
 */

import { onAbort } from './abort.ts';

/** A scheduled callback. */
export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Milliseconds since an arbitrary origin. Never decreases. */
  monotonicMs(): number;
  /** Milliseconds since 1970; may jump. */
  wallMs(): number;
  /**
   * Runs `callback` once, after at least `delayMs` on the monotonic clock. A `background` timer does not keep the
   * process running.
   */
  after(delayMs: number, callback: () => void, background?: 'background'): Timer;
  /** Returns a number in [0, 1), used to add jitter to retries and renewals. */
  random(): number;
  /** @internal Only on a simulated clock: advances time until `work` settles, for at most `withinMs`. Never rejects. */
  advanceUntil?: (work: Promise<void>, withinMs: number) => Promise<void>;
}

/** Node's longest timer; a longer one would fire at once. */
export const timerMsMax = 2 ** 31 - 1;

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  random: () => Math.random(),
  after(delayMs, callback, background) {
    let timer: NodeJS.Timeout;
    const wait = (ms: number): void => {
      timer = ms > timerMsMax ? setTimeout(wait, timerMsMax, ms - timerMsMax) : setTimeout(callback, Math.max(0, ms));
      if (background !== undefined) timer.unref();
    };
    wait(delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** A simultaneous reading of both clocks. */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function readClocks(clock: Clock): Instant {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/**
 * Returns an upper bound on the time elapsed since `since`: the larger of the two clocks' differences. A forward jump
 * of the wall clock counts, because the machine may have been suspended; a backward jump does not.
 */
export function elapsedMs(clock: Clock, since: Instant): number {
  return Math.max(clock.monotonicMs() - since.monotonicMs, clock.wallMs() - since.wallMs);
}

/** Resolves after `delayMs`, or as soon as the signal fires. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal, background?: 'background'): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    let unsubscribe = (): void => {};
    const end = (): void => {
      timer.cancel();
      unsubscribe();
      resolve();
    };
    const timer = clock.after(delayMs, end, background);
    if (signal !== undefined) unsubscribe = onAbort(signal, end);
  });
}
