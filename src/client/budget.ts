/** Shares one timeout among the RPCs of an operation that needs several. */
import type { Core } from './core.ts';
import type { CallSettings } from './transport/calls.ts';
import { durationMs } from './values.ts';

/** Returns the settings for the next call: the caller's signal and the remaining milliseconds. */
export type Budget = () => CallSettings & { readonly timeout: number };

export function createBudget({ clock, timeoutMs }: Core, { signal, timeout = timeoutMs }: CallSettings): Budget {
  const deadlineMs = clock.monotonicMs() + durationMs(timeout, 'timeout');
  return () => ({ signal, timeout: Math.max(0, deadlineMs - clock.monotonicMs()) });
}
