/** Waits for a shared result, such as a connection or an auth token, with a separate timeout and signal per caller. */
import { onAbort } from '../abort.ts';
import type { Clock } from '../clock.ts';
import { cancelledError, LeaseError } from '../errors.ts';
import { onSettled } from '../settled.ts';

/** How long a caller waits, and the signal that cancels its wait. */
export interface WaitLimit {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Settles as `promise` does, or rejects with `unavailable` on timeout or `cancelled`. Other callers keep waiting. */
export function waitWithLimit<T>(
  clock: Clock,
  promise: Promise<T>,
  { timeoutMs, signal }: WaitLimit,
  timeoutMessage: () => string,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let unsubscribe = (): void => {};
    const finish = (settle: () => void): void => {
      timer.cancel();
      stopWaiting();
      unsubscribe();
      settle();
    };
    const onCancel = (): void => finish(() => reject(cancelledError(signal as AbortSignal)));
    const onTimeout = (): void =>
      finish(() => reject(new LeaseError('unavailable', timeoutMessage(), { retryable: true })));
    const timer = clock.after(timeoutMs, onTimeout);
    const stopWaiting = onSettled(promise, {
      onFulfilled: (value) => finish(() => resolve(value)),
      onRejected: (error) => finish(() => reject(error as LeaseError)),
    });
    unsubscribe = onAbort(signal, onCancel);
  });
}
