/** Connects to the first of several addresses that works, without waiting for one that hangs. */
import type { Clock } from '../clock.ts';

/** How long an attempt may take before the next is started beside it. */
export const slowAttemptMs = 250;

/**
 * Takes the next attempt whenever the earlier ones are slow or have failed. Resolves with the first result, or with
 * undefined if all reject. The caller ends the others.
 */
export async function race<T extends object>(
  clock: Clock,
  attempts: Iterable<Promise<T>>,
  firstAttemptMs = slowAttemptMs,
): Promise<T | undefined> {
  const started: Promise<T>[] = [];
  const firstResult = (): Promise<T | undefined> => Promise.any(started).catch(() => undefined);
  for (const attempt of attempts) {
    const { promise: slow, resolve } = Promise.withResolvers<void>();
    const timer = clock.after(started.push(attempt) === 1 ? firstAttemptMs : slowAttemptMs, resolve);
    const result = await Promise.race([firstResult(), slow]);
    timer.cancel();
    if (result !== undefined) return result;
  }
  return await firstResult();
}
