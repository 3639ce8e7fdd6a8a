/** The client's retry loop. */
import { withAnySignal } from './abort.ts';
import { type Clock, sleep } from './clock.ts';

export interface RetryPolicy {
  /** Ends a pause early. The action must then fail. */
  readonly signal: AbortSignal | undefined;
  /** Returns the pause before the next attempt, or throws to give up. `failures` counts the earlier ones. */
  pauseMs(error: unknown, failures: number): number;
}

/** Repeats `action` until it succeeds or the policy gives up. Closing the client ends a pause too. */
export async function retry<T>(
  { clock, closed }: { readonly clock: Clock; readonly closed: AbortSignal },
  policy: RetryPolicy,
  action: () => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await action();
    } catch (error) {
      const pauseMs = policy.pauseMs(error, failures);
      await withAnySignal([policy.signal, closed], (either) => sleep(clock, pauseMs, either));
    }
  }
}
