/** Reads --auto-compaction-mode and --auto-compaction-retention as etcd does: hours, a duration, or a number of revisions. */
import { parseDurationMs } from '../../base/argv.ts';
import { ConfigError } from './error.ts';

export type AutoCompactionFlags =
  | { readonly mode: 'periodic'; readonly periodMs: number }
  | { readonly mode: 'revision'; readonly revisions: number };

const hourMs = 3_600_000;
/** Shorter periods are raised to this, because the auto-compactor polls the current revision ten times per period. */
const periodMsMin = 1_000;
const periodMsMax = 10 * 365 * 24 * hourMs;

/** Returns undefined for the default of 0, which disables auto-compaction. */
export function readAutoCompaction(flagText: (flag: string) => string): AutoCompactionFlags | undefined {
  const [mode, text] = [flagText('auto-compaction-mode'), flagText('auto-compaction-retention')];
  if (mode !== 'periodic' && mode !== 'revision')
    throw new ConfigError('auto-compaction-mode', `${JSON.stringify(mode)} is not one of periodic, revision`);
  const flag = 'auto-compaction-retention';
  const number = text === '' ? 0 : /^\+?\d+$/.test(text) ? Number(text) : undefined;
  if (mode === 'revision') {
    if (number === undefined || !Number.isSafeInteger(number))
      throw new ConfigError(flag, `${JSON.stringify(text)} is not a number of revisions, such as 1000`);
    return number === 0 ? undefined : { mode, revisions: number };
  }
  const periodMs = number === undefined ? parseDurationMs(text) : number * hourMs;
  if (periodMs === 0) return undefined;
  if (periodMs === undefined || periodMs > periodMsMax)
    throw new ConfigError(
      flag,
      `${JSON.stringify(text)} is not a valid retention; use a duration such as 30m, or a number of hours`,
    );
  return { mode, periodMs: Math.max(periodMsMin, periodMs) };
}
