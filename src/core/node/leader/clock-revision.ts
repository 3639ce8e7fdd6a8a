/**
 * Derives a revision from the members' clocks. It rises faster than a cluster writes, so it exceeds every revision of a
 * history that was lost (docs/internals/recovery.md). Invariants: S15 (revisions rise after a loss of history).
 */
import { skippedRevisionMax } from '../../store/mvcc/revision.ts';

/** A revision above this one has come from the clock. */
export const clockRevisionMin = 1e12;
/** It exceeds the revisions that a cluster writes between two backups. */
export const fixedSkip = 1_000_000_000;

/** It counts from 2020, and stays within the 14 digits that Lua's cjson prints until the year 2083. */
export const shortScale = { epochMs: 1_577_836_800_000, revisionsPerMs: 50, revisionMax: 1e14 } as const;
/** The Unix time in microseconds. It applies to a revision that has more digits already. */
const longScale = { epochMs: 0, revisionsPerMs: 1_000, revisionMax: skippedRevisionMax / 2 } as const;
/** A clock that is further behind the revision is ignored. */
const lagMsMax = 3_600_000;
/** The time does not soon catch up with a revision that is further ahead. */
const lastingLeadMs = 30 * 86_400_000;
const agreementMs = 1_000;

function scaleOf(revision: number): typeof shortScale | typeof longScale {
  return revision < shortScale.revisionMax ? shortScale : longScale;
}

/** The revision of a Unix time, on the scale of `current`. */
export function revisionAt(clockMs: number, current: number): number {
  const { epochMs, revisionsPerMs } = scaleOf(current);
  return Math.floor(clockMs - epochMs) * revisionsPerMs;
}

export function doClocksAgree(clocksMs: readonly number[]): boolean {
  return Math.max(...clocksMs) - Math.min(...clocksMs) <= agreementMs;
}

/**
 * Returns the median of the usable clocks, or undefined if there is none.
 *
 * A revision that is ahead of the time stays so, and a later restore of an earlier backup would fall below it. So of
 * two clocks the earlier counts, and a single one counts only up to `plausibleMs`. After a known loss (`mustRise`), the
 * danger is a clock that is behind, so the later of two counts.
 */
export function chooseClockMs(
  current: number,
  clocksMs: readonly number[],
  plausibleMs: number | 'mustRise',
): number | undefined {
  const { revisionsPerMs, revisionMax } = scaleOf(current);
  const revisionMin = Math.max(clockRevisionMin, current - lagMsMax * revisionsPerMs);
  const usable = clocksMs
    .filter((ms) => revisionAt(ms, current) > revisionMin && revisionAt(ms, current) < revisionMax)
    .sort((a, b) => a - b);
  if (plausibleMs === 'mustRise') return usable[Math.floor(usable.length / 2)];
  const medianMs = usable[Math.ceil(usable.length / 2) - 1];
  return usable.length > 1 || (medianMs ?? 0) <= plausibleMs ? medianMs : undefined;
}

/**
 * How far a recovery moves a revision that is ahead of the clocks. If that lead lasts, the same backup may be restored
 * again meanwhile, and a fixed distance would repeat the tokens. The distance then grows by 1,000 a second.
 */
export function distanceAhead(current: number, clocksMs: readonly number[]): number {
  const latestMs = Math.max(...clocksMs);
  const isLasting = revisionAt(latestMs + lastingLeadMs, current) < current;
  return fixedSkip + (isLasting ? Math.max(0, Math.floor(latestMs - shortScale.epochMs)) : 0);
}
