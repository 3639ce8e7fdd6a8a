/** Exponential backoff, with jitter so that clients that failed together do not retry together. */
import type { Clock } from './clock.ts';

/** Returns the delay after this many consecutive failures. It doubles from `msMin` to `msMax`, plus ±50% jitter. */
export function backoffMs(clock: Clock, failures: number, msMin = 100, msMax = 5_000): number {
  return Math.min(msMax, msMin * 2 ** failures) * (0.5 + clock.random());
}

/** The backoff of locks and watches, for which a caller waits. */
export function retryBackoffMs(clock: Clock, failures: number): number {
  return backoffMs(clock, failures, 50, 2_000);
}

/**
 * Returns the delay after this many consecutive polls that found nothing new. It doubles from `msMin` to `msMax`. A
 * delay decides how late a change is noticed, so the jitter is only ±25%.
 */
export function pollDelayMs(clock: Clock, polls: number, msMin = 20, msMax = 2_000): number {
  return Math.min(msMax, msMin * 2 ** polls) * (0.75 + clock.random() / 2);
}
