/** Parses duration flags, and applies their defaults and bounds. */
import { parseDurationMs } from '../../base/argv.ts';
import { watchProgressMsDefault, watchProgressMsMin } from '../../base/limits.ts';
import { ConfigError } from './error.ts';

const dayMs = 24 * 3_600_000;

/** The text of a flag; '' if it is not given. */
type FlagText = (flag: string) => string;

/** The default is etcd's: five seconds for the disk, plus two election timeouts. */
export function readRequestTimeout(flagText: FlagText, electionMs: number): number {
  return readDuration(flagText, 'request-timeout', 600_000) ?? 5_000 + 2 * electionMs;
}

/** As in etcd, 0 means the default, and values below the minimum are raised to it. */
export function readWatchProgressInterval(flagText: FlagText): number {
  const flag = 'watch-progress-notify-interval';
  if (parseDurationMs(flagText(flag)) === 0) return watchProgressMsDefault;
  return Math.max(watchProgressMsMin, readDuration(flagText, flag, dayMs) ?? watchProgressMsDefault);
}

/** 0 turns off the periodic check for damaged data files. */
export function readScrubInterval(flagText: FlagText): number {
  const flag = 'scrub-interval';
  return parseDurationMs(flagText(flag)) === 0 ? 0 : (readDuration(flagText, flag, 21 * dayMs) ?? dayMs);
}

/** Thresholds above which one iteration of the Raft loop (a turn) or an RPC is logged as slow. */
export function readSlowThresholds(flagText: FlagText): {
  readonly slowTurnMs: number;
  readonly slowRequestMs: number;
} {
  return {
    slowTurnMs: readDuration(flagText, 'warning-apply-duration', dayMs) ?? 100,
    slowRequestMs: readDuration(flagText, 'warning-unary-request-duration', dayMs) ?? 300,
  };
}

/** Returns a positive whole number of milliseconds, or undefined if the flag is not set. */
function readDuration(flagText: FlagText, flag: string, maxMs: number): number | undefined {
  const text = flagText(flag);
  if (text === '') return undefined;
  const ms = parseDurationMs(text);
  if (ms !== undefined && ms >= 1 && ms <= maxMs) return Math.ceil(ms);
  const range = `from 1ms to ${maxMs / 60_000}m`;
  throw new ConfigError(flag, `${JSON.stringify(text)} is not a duration ${range}; write it as 7s or 500ms`);
}
