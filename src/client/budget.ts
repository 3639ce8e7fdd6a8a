/** One timeout for an operation that consists of several calls. */
import type { Core } from './core.ts';
import type { CallSettings } from './transport/calls.ts';
import { durationMs } from './values.ts';

/** Returns the settings for the next call: the caller's signal, and the milliseconds that are left. */
export type Budget = () => CallSettings & { readonly timeout: number };

export function budgetOf({ clock, timeoutMs }: Core, { signal, timeout = timeoutMs }: CallSettings): Budget {
  const endMs = clock.monotonicMs() + durationMs(timeout, 'timeout');
  return () => ({ signal, timeout: Math.max(0, endMs - clock.monotonicMs()) });
}
