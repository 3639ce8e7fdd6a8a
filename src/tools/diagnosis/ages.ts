/**
 * Arithmetic on times that are given as ages. The members' clocks differ, so they report how many milliseconds ago
 * something happened (`agoMs`). A larger age is earlier, and 0 is now:
 *
 *     14 000         12 000 to 9 000   1 000           0
 *     last renewal   an outage         the lease ends  now
 */

/** A period from 10 s ago until 4 s ago is `{ fromAgoMs: 10_000, toAgoMs: 4_000 }`. */
export interface Interval {
  readonly fromAgoMs: number;
  readonly toAgoMs: number;
}

export const now = 0;

export const isBefore = (agoMs: number, otherAgoMs: number): boolean => agoMs > otherAgoMs;
/** Returns `now` if there is no argument. */
export const earliest = (...agesMs: readonly number[]): number => Math.max(now, ...agesMs);
const latest = (...agesMs: readonly number[]): number => Math.min(...agesMs);
/** Returns the time that precedes `agoMs` by `ms`. */
export const goBack = (agoMs: number, ms: number): number => agoMs + ms;

export const lengthMs = ({ fromAgoMs, toAgoMs }: Interval): number => fromAgoMs - toAgoMs;
export const isOngoing = ({ toAgoMs }: Interval): boolean => toAgoMs === now;

/** Time that is in several intervals counts once. */
export function totalMs(intervals: readonly Interval[]): number {
  return removeOverlaps(intervals).reduce((sum, each) => sum + lengthMs(each), 0);
}

export function findLongest(intervals: readonly Interval[]): Interval | undefined {
  return intervals.toSorted((a, b) => lengthMs(b) - lengthMs(a))[0];
}

/** Both ends belong to the interval. */
export function contains({ fromAgoMs, toAgoMs }: Interval, agoMs: number): boolean {
  return !isBefore(agoMs, fromAgoMs) && !isBefore(toAgoMs, agoMs);
}

/** Whether `one` begins before `other` ends, and does not end before `other` begins. */
export function overlaps(one: Interval, other: Interval): boolean {
  return isBefore(one.fromAgoMs, other.toAgoMs) && !isBefore(one.toAgoMs, other.fromAgoMs);
}

/** Returns the parts of `intervals` that are in none of `others`, in the same order. */
export function subtract(intervals: readonly Interval[], others: readonly Interval[]): readonly Interval[] {
  let rest = intervals;
  for (const other of others) {
    rest = rest.flatMap(({ fromAgoMs, toAgoMs }) => {
      const partBefore = { fromAgoMs, toAgoMs: earliest(toAgoMs, other.fromAgoMs) };
      const partAfter = { fromAgoMs: latest(fromAgoMs, other.toAgoMs), toAgoMs };
      return [partBefore, partAfter].filter((part) => lengthMs(part) > 0);
    });
  }
  return rest;
}

/** Returns intervals that cover the same time, and do not overlap. */
function removeOverlaps(intervals: readonly Interval[]): readonly Interval[] {
  return intervals.flatMap((each, index) => subtract([each], intervals.slice(0, index)));
}

/** Returns the time between the intervals, and from the last one until now, oldest first. */
export function findGaps(intervals: readonly Interval[]): readonly Interval[] {
  return subtract([{ fromAgoMs: earliest(...intervals.map(({ fromAgoMs }) => fromAgoMs)), toAgoMs: now }], intervals);
}

/**
 * Goes back from `agoMs` until `leaseMs` have passed outside the `suspensions`. For example, going back 10 s from now,
 * with a suspension from 8 s to 3 s ago, ends 15 s ago.
 */
export function rewindLeaseClock(agoMs: number, leaseMs: number, suspensions: readonly Interval[]): number {
  const latestFirst = removeOverlaps(suspensions).toSorted((a, b) => a.toAgoMs - b.toAgoMs);
  let resultAgoMs = goBack(agoMs, leaseMs);
  for (const suspension of subtract(latestFirst, [{ fromAgoMs: agoMs, toAgoMs: now }])) {
    if (isBefore(suspension.toAgoMs, resultAgoMs)) break;
    resultAgoMs = goBack(resultAgoMs, lengthMs(suspension));
  }
  return resultAgoMs;
}
