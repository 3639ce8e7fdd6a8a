/** Waiting for a shared result, such as the choice of a member or a token, with a timeout and a signal for each caller. */
import { onAbort } from '../abort.ts';
import type { Clock } from '../clock.ts';
import { cancelledError, LeaseError } from '../errors.ts';
import { onSettled } from '../settled.ts';

/** How long a caller waits, and the signal that cancels its wait. */
export interface Patience {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Settles as `awaited` does, or rejects with `unavailable` (its text: `tooLate()`) or `cancelled`. Other callers keep waiting. */
export function patiently<T>(
  clock: Clock,
  awaited: Promise<T>,
  { timeoutMs, signal }: Patience,
  tooLate: () => string,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let undo = (): void => {};
    const over = (settle: () => void): void => {
      timer.cancel();
      leave();
      undo();
      settle();
    };
    const cancelled = (): void => over(() => reject(cancelledError(signal as AbortSignal)));
    const late = (): void => over(() => reject(new LeaseError('unavailable', tooLate(), { retryable: true })));
    const timer = clock.after(timeoutMs, late);
    const leave = onSettled(awaited, {
      done: (value) => over(() => resolve(value)),
      failed: (error) => over(() => reject(error as LeaseError)),
    });
    if (signal !== undefined) undo = onAbort(signal, cancelled);
  });
}
