/** Shares one timeout among the RPCs of an operation that needs several. */
import type { Core } from './core.ts';
import type { CallSettings } from './transport/calls.ts';
import { durationMs } from './values.ts';

/** Returns the settings for the next call: the caller's signal and the remaining milliseconds. */
export type Budget = () => CallSettings & { readonly timeout: number };

export function createBudget({ clock, timeoutMs }: Core, settings: CallSettings): Budget {
  const { signal, timeout = timeoutMs } = settings;
  let deadlineMs = clock.monotonicMs() + durationMs(timeout, 'timeout');
  const extend = (waitedMs: number): void => {
    deadlineMs += waitedMs;
    settings.onQueued?.(waitedMs);
  };
  const onQueued = settings.timeout === undefined || settings.onQueued !== undefined ? extend : undefined;
  return () => ({ signal, timeout: Math.max(0, deadlineMs - clock.monotonicMs()), onQueued });
}
