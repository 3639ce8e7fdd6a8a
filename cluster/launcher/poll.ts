/** Waits for conditions in real time. Used by tests, benchmarks and chaos runs. */
import { setTimeout as sleep } from 'node:timers/promises';

const defaultTimeoutMs = 30_000;
const intervalMsMax = 50;

/** Polls until `condition` returns a truthy value, and returns that. An error from `condition` ends the wait. */
export async function until<T>(
  condition: () => T | PromiseLike<T>,
  description = String(condition),
  timeoutMs = defaultTimeoutMs,
  intervalMs?: number,
): Promise<NonNullable<T>> {
  const startMs = performance.now();
  for (;;) {
    const value = await condition();
    if (value) return value;
    const elapsedMs = performance.now() - startMs;
    if (elapsedMs > timeoutMs) throw new Error(`timed out after ${timeoutMs} ms waiting for: ${description}`);
    // By default, short waits end promptly, and long ones use little CPU.
    await sleep(intervalMs ?? Math.min(intervalMsMax, 2 + elapsedMs / 50));
  }
}

/** Repeats `attempt` until it succeeds. After the timeout, rejects with its last error. */
export async function retry<T>(
  attempt: () => T | PromiseLike<T>,
  timeoutMs = defaultTimeoutMs,
  intervalMs = intervalMsMax,
): Promise<T> {
  for (const endMs = performance.now() + timeoutMs; ; await sleep(intervalMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endMs) throw error;
    }
  }
}
