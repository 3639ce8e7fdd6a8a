/** Generates load from concurrent workers, at a fixed rate or as fast as possible, and measures latency. */
import { setMaxListeners } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { LeaseError } from '../../../client/errors.ts';

/** A worker pauses after an error, so that requests that fail immediately do not cause a busy loop. */
const errorBackoffMs = 100;

export interface Load {
  /** Sends one request. `index` counts from 0. A `LeaseError` is recorded as a failure. */
  readonly call: (index: number) => Promise<unknown>;
  /** Maximum number of calls in flight. */
  readonly concurrency: number;
  /** Calls per second; unlimited by default. */
  readonly perSecond?: number | undefined;
  /** Stop after this many calls, or after this time. */
  readonly callsMax?: number;
  readonly durationMs?: number;
  readonly signal: AbortSignal;
}

export interface LoadReport {
  readonly perSecond: number;
  /** Latencies of the successful requests in seconds, in ascending order. */
  readonly latenciesS: readonly number[];
  /** Number of errors by text. */
  readonly errors: ReadonlyMap<string, number>;
}

/** Runs the load. After each request, `onProgress` receives the completed fraction, from 0 to 1. */
export async function runLoad(load: Load, onProgress: (fraction: number) => void): Promise<LoadReport> {
  const { call, perSecond, callsMax = Number.POSITIVE_INFINITY, durationMs = Number.POSITIVE_INFINITY, signal } = load;
  // All workers may wait on the signal at the same time.
  setMaxListeners(0, signal);
  const startMs = performance.now();
  const latenciesS: number[] = [];
  const errors = new Map<string, number>();
  let started = 0;
  const isDone = (): boolean => signal.aborted || started >= callsMax || performance.now() - startMs >= durationMs;
  const wait = (forMs: number): Promise<unknown> =>
    pause(Math.min(forMs, startMs + durationMs - performance.now()), undefined, { signal }).catch(() => undefined);
  const worker = async (): Promise<void> => {
    while (!isDone()) {
      const index = started++;
      const waitMs = perSecond === undefined ? 0 : startMs + (index * 1_000) / perSecond - performance.now();
      if (waitMs > 0) await wait(waitMs);
      if (signal.aborted || performance.now() - startMs >= durationMs) return;
      const sentMs = performance.now();
      try {
        await call(index);
        latenciesS.push((performance.now() - sentMs) / 1_000);
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        if (signal.aborted) return;
        errors.set(error.message, (errors.get(error.message) ?? 0) + 1);
        await wait(errorBackoffMs);
      }
      onProgress(Math.min(1, Math.max(started / callsMax, (performance.now() - startMs) / durationMs)));
    }
  };
  await Promise.all(Array.from({ length: load.concurrency }, worker));
  const seconds = (performance.now() - startMs) / 1_000;
  return { perSecond: latenciesS.length / seconds, latenciesS: latenciesS.sort((a, b) => a - b), errors };
}
