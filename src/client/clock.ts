/**
 * The clock of the library: the system's, or one that a test moves. Leases are timed by the monotonic clock. The wall clock only shows that
 * the machine slept, which the monotonic clock of most systems does not count.
 */

import { onAbort } from './abort.ts';

/** A scheduled step. */
export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Milliseconds from some fixed point; never goes back. */
  monotonicMs(): number;
  /** Milliseconds since 1970; may jump. */
  wallMs(): number;
  /** Runs `step` once, after at least `delayMs` on the monotonic clock. A `background` timer does not keep the process running. */
  after(delayMs: number, step: () => void, background?: 'background'): Timer;
  /** In [0, 1); spreads retries and renewals. */
  random(): number;
  /** @internal Only on a simulated clock: advances time until `work` settles, for at most `withinMs`. Never rejects. */
  advanceUntil?: (work: Promise<void>, withinMs: number) => Promise<void>;
}

/** Node's longest timer; a longer one would fire at once. */
const timerMsMax = 2 ** 31 - 1;

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  random: () => Math.random(),
  after(delayMs, step, background) {
    let timer: NodeJS.Timeout;
    const endMs = performance.now() + delayMs;
    const wait = (): void => {
      const leftMs = endMs - performance.now();
      timer = leftMs > timerMsMax ? setTimeout(wait, timerMsMax) : setTimeout(step, Math.max(0, leftMs));
      if (background !== undefined) timer.unref();
    };
    wait();
    return { cancel: () => clearTimeout(timer) };
  },
};

/** One moment on both clocks. */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function instantOf(clock: Clock): Instant {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/**
 * The longest time that may have passed since `then`: the larger difference of the two clocks. A wall clock that jumps ahead may mean that
 * the machine slept, so it counts; one that is set back does not.
 */
export function elapsedMs(clock: Clock, then: Instant): number {
  return Math.max(clock.monotonicMs() - then.monotonicMs, clock.wallMs() - then.wallMs);
}

/** Resolves after `delayMs`, or as soon as the signal fires. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal, background?: 'background'): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    let undo = (): void => {};
    const end = (): void => {
      timer.cancel();
      undo();
      resolve();
    };
    const timer = clock.after(delayMs, end, background);
    if (signal !== undefined) undo = onAbort(signal, end);
  });
}
