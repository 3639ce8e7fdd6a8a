/** Repeats one step of a long-running call through outages and refusals. */
import { retryBackoffMs } from './backoff.ts';
import type { ClientContext } from './context.ts';
import type { LeaseError } from './errors.ts';
import { isTransient, recordRetry } from './refusals.ts';
import { retry } from './retry.ts';

export interface OutageOptions {
  /** Names the call in warnings. */
  readonly subject: string;
  /** The action must use it too. Once it has aborted, no error is retried. */
  readonly signal: AbortSignal;
  /** `isTransient` by default. */
  readonly shouldRetry?: (error: unknown) => error is LeaseError;
}

/** Repeats `action` with backoff until it succeeds, and rejects with the first error that is not retried. */
export function retryOutages<T>(context: ClientContext, options: OutageOptions, action: () => Promise<T>): Promise<T> {
  const { subject, signal, shouldRetry = isTransient } = options;
  const pauseMs = (error: unknown, failures: number): number => {
    if (signal.aborted || !shouldRetry(error)) throw error;
    recordRetry(context, subject, error);
    return retryBackoffMs(context.clock, failures);
  };
  return retry(context, { signal, pauseMs }, action);
}
