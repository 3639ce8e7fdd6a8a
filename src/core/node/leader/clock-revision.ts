/**
 * Derives a revision from the members' clocks. It rises faster than a cluster writes, so it exceeds every revision of a
 * history that was lost (docs/decisions/0053). Invariants: S15 (revisions rise after a loss of history).
 */
import { skippedRevisionMax } from '../../store/mvcc/revision.ts';

/** A revision above this one has come from the clock. */
export const clockRevisionMin = 1e12;
/** If no clock is usable, a recovery adds this. It exceeds the revisions that a cluster writes between two backups. */
export const fixedSkip = 1_000_000_000;

/** It counts from 2020, and stays within the 14 digits that Lua's cjson prints until the year 2083. */
export const shortScale = { epochMs: 1_577_836_800_000, revisionsPerMs: 50, revisionMax: 1e14 } as const;
/** The Unix time in microseconds. It applies to a revision that has more digits already. */
const longScale = { epochMs: 0, revisionsPerMs: 1_000, revisionMax: skippedRevisionMax / 2 } as const;
/** A clock that is further behind the revision is ignored. */
const lagMsMax = 3_600_000;

/**
 * Returns the revision of the median clock, or undefined if none is usable. Of two clocks it takes the earlier, because
 * a revision that is ahead of the time stays so. The result may be slightly below `current`.
 */
export function clockRevision(current: number, clocksMs: readonly number[]): number | undefined {
  const { epochMs, revisionsPerMs, revisionMax } = current < shortScale.revisionMax ? shortScale : longScale;
  const usable = clocksMs
    .map((ms) => Math.floor(ms - epochMs) * revisionsPerMs)
    .filter(
      (revision) =>
        revision > Math.max(clockRevisionMin, current - lagMsMax * revisionsPerMs) && revision < revisionMax,
    )
    .sort((a, b) => a - b);
  return usable[Math.ceil(usable.length / 2) - 1];
}
