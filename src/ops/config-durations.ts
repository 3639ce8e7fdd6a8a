/** Flags that are durations, with their defaults and bounds. */
import { parseDurationMs } from '../base/argv.ts';
import { watchProgressMsDefault, watchProgressMsMin } from '../base/limits.ts';
import { ConfigMistake } from './config-mistake.ts';

const dayMs = 24 * 3_600_000;

/** The text of a flag; '' if it is not given. */
type TextOf = (flag: string) => string;

/** etcd's default: time for the disk, and for two elections. */
export function requestTimeoutOf(textOf: TextOf, electionMs: number): number {
  return duration(textOf, 'request-timeout', 600_000) ?? 5_000 + 2 * electionMs;
}

/** As in etcd, 0 means the default, and values below the minimum are raised to it. */
export function watchProgressOf(textOf: TextOf): number {
  const flag = 'watch-progress-notify-interval';
  if (parseDurationMs(textOf(flag)) === 0) return watchProgressMsDefault;
  return Math.max(watchProgressMsMin, duration(textOf, flag, dayMs) ?? watchProgressMsDefault);
}

/** 0 turns periodic scrubbing off. */
export function scrubIntervalOf(textOf: TextOf): number {
  const flag = 'scrub-interval';
  return parseDurationMs(textOf(flag)) === 0 ? 0 : (duration(textOf, flag, 21 * dayMs) ?? dayMs);
}

/** Thresholds above which a turn and a call are logged as slow. */
export function slownessOf(textOf: TextOf): { readonly slowTurnMs: number; readonly slowCallMs: number } {
  return {
    slowTurnMs: duration(textOf, 'warning-apply-duration', dayMs) ?? 100,
    slowCallMs: duration(textOf, 'warning-unary-request-duration', dayMs) ?? 300,
  };
}

/** Whole milliseconds from 1 on; undefined if the flag is not given. */
function duration(textOf: TextOf, flag: string, mostMs: number): number | undefined {
  const text = textOf(flag);
  if (text === '') return undefined;
  const ms = parseDurationMs(text);
  if (ms !== undefined && ms >= 1 && ms <= mostMs) return Math.ceil(ms);
  const range = `from 1ms to ${mostMs / 60_000}m`;
  throw new ConfigMistake(flag, `${JSON.stringify(text)} is no duration ${range}; write it as 7s or 500ms`);
}
