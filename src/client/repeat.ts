/** The loop of background work, which no caller waits for and which therefore has no one to give up to. */
import { type Clock, sleep } from './clock.ts';

/** `succeeded` and `failed` are followed by another attempt. Any other result ends the loop. */
export type Attempt<T> = 'succeeded' | 'failed' | T;

export interface RepeatPolicy {
  /** Ends the loop, and cuts a pause short. A running attempt is awaited. */
  readonly signal: AbortSignal;
  /** The pause after a failure, such as `backoffMs`. `failures` counts the consecutive ones before it. */
  readonly backoffMs: (clock: Clock, failures: number) => number;
  /** The pause before each attempt that follows no failure; none by default. */
  readonly intervalMs?: number;
  /** The failures before the loop. If there are any, it begins with a pause. */
  readonly failures?: number;
}

/** Repeats `attempt`, and returns the result that ends the loop, or undefined after the signal. Catches no error. */
export async function repeatInBackground<T extends object | 'done' = never>(
  clock: Clock,
  policy: RepeatPolicy,
  attempt: () => Promise<Attempt<T>>,
): Promise<T | undefined> {
  const { signal, backoffMs, intervalMs = 0 } = policy;
  for (let failures = policy.failures ?? 0; ;) {
    const pauseMs = failures === 0 ? intervalMs : backoffMs(clock, failures - 1);
    if (pauseMs > 0) await sleep(clock, pauseMs, signal);
    if (signal.aborted) return undefined;
    const result = await attempt();
    if (result === 'succeeded') failures = 0;
    else if (result === 'failed') failures++;
    else return result;
  }
}
