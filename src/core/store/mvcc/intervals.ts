/**
 * Represents the keys that a user may read or write as sorted intervals. Permissions and requests are both converted by
 * `toInterval`, so they interpret a range in the same way.
 */
import { compareByteStrings } from '../../../base/bytes.ts';
import type { Permission } from '../records/auth-record.ts';
import { covers, type Interval, isNonEmpty, requestInterval, toInterval } from './key-index.ts';

/** Ascending; none is empty, overlaps or touches another. */
export type Ranges = readonly Interval[];

export function mergeIntervals(intervals: readonly Interval[]): Ranges {
  const union: Interval[] = [];
  for (const next of intervals.filter(isNonEmpty).sort((a, b) => compareByteStrings(a.from, b.from))) {
    const last = union.at(-1);
    if (last === undefined || (last.to !== undefined && last.to < next.from)) union.push(next);
    // The intervals overlap or touch. Extend the last one if `next` reaches beyond it.
    else if (last.to !== undefined && covers(next, last.to)) union[union.length - 1] = { from: last.from, to: next.to };
  }
  return union;
}

/** Returns the keys for which the permissions grant `access`. */
export function permittedRanges(permissions: readonly Permission[], access: 'read' | 'write'): Ranges {
  const matching = permissions.filter((each) => each.access === access || each.access === 'readWrite');
  return mergeIntervals(matching.map(requestInterval));
}

/** Whether `ranges` contain every key of the interval. An empty interval is treated as its start key. */
export function containsInterval(ranges: Ranges, { from, to }: Interval): boolean {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as Interval).from <= from) low = middle + 1;
    else high = middle;
  }
  const range = ranges[low - 1];
  if (range === undefined) return false;
  if (range.to === undefined) return true;
  if (to !== undefined && to <= from) return from < range.to;
  return to !== undefined && to <= range.to;
}

export function containsKey(ranges: Ranges, key: string): boolean {
  return containsInterval(ranges, { from: key, to: key });
}

/** A permission needs a non-empty key and a non-empty range. */
export function isValidPermissionRange(key: string, rangeEnd: string): boolean {
  return key !== '' && isNonEmpty(toInterval(key, rangeEnd));
}
