/** Repeats one step of a long-running call through outages and refusals. */
import { withAnySignal } from './abort.ts';
import { sleep } from './clock.ts';
import type { Core } from './core.ts';
import type { LeaseError } from './errors.ts';
import { isTransient, recordRetry } from './refusals.ts';
import { retryBackoffMs } from './watch/stream-pool.ts';

export interface RetryOptions {
  /** Names the call in warnings. */
  readonly subject: string;
  /** The action must use it too. Once it has aborted, no error is retried. */
  readonly signal: AbortSignal;
  /** `isTransient` by default. */
  readonly shouldRetry?: (error: unknown) => error is LeaseError;
}

/** Repeats `action` with backoff until it succeeds, and rejects with the first error that is not retried. */
export async function retry<T>(
  core: Core,
  { subject, signal, shouldRetry = isTransient }: RetryOptions,
  action: () => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await action();
    } catch (error) {
      if (signal.aborted || !shouldRetry(error)) throw error;
      recordRetry(core, subject, error);
      await withAnySignal([signal, core.closed], (either) => sleep(core.clock, retryBackoffMs(core, failures), either));
    }
  }
}
