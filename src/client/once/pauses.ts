/** The rules of a job's pauses. A time within one does not run, and is neither made up nor missed. */
import type { Pause } from '../listing/jobs.ts';
import type { Cron } from './cron.ts';

export function isInPause(timeMs: number, pauses: readonly Pause[]): boolean {
  return pauses.some(({ fromMs, untilMs = Number.POSITIVE_INFINITY }) => fromMs <= timeMs && timeMs < untilMs);
}

/** Moves a position over the paused times that follow it, up to `limitMs`. It stops before a time that must run. */
export function skipPauses(cron: Cron, afterMs: number, pauses: readonly Pause[], limitMs: number): number {
  let positionMs = afterMs;
  for (const { fromMs, untilMs = Number.POSITIVE_INFINITY } of pauses) {
    if (cron.next(positionMs) >= fromMs) positionMs = Math.max(positionMs, Math.min(untilMs - 1, limitMs));
  }
  return positionMs;
}

/** The start of the first pause after a position. */
export function nextPauseMs(afterMs: number, pauses: readonly Pause[]): number {
  return pauses.find(({ fromMs }) => fromMs > afterMs)?.fromMs ?? Number.POSITIVE_INFINITY;
}
