/**
 * Represents the keys that a user may read or write as sorted intervals. Permissions and requests are both converted by `toInterval`, so
 * they interpret a range in the same way.
 */
import { byteString } from '../../base/bytes.ts';
import { type Interval, toInterval } from '../mvcc/key-index.ts';
import type { Permission } from './codec.ts';

/** Ascending; none is empty, overlaps or touches another. */
export type Ranges = readonly Interval[];

export function mergeIntervals(intervals: readonly Interval[]): Ranges {
  const sorted = intervals.filter(({ from, to }) => to === undefined || from < to);
  sorted.sort((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0));
  const union: Interval[] = [];
  let last: Interval | undefined;
  for (const next of sorted) {
    if (last !== undefined && (last.to === undefined || next.from <= last.to)) {
      if (last.to === undefined || (next.to !== undefined && next.to <= last.to)) continue;
      last = { from: last.from, to: next.to };
      union[union.length - 1] = last;
    } else {
      last = next;
      union.push(next);
    }
  }
  return union;
}

/** Returns the keys for which the permissions grant `access`. */
export function permittedRanges(permissions: readonly Permission[], access: 'read' | 'write'): Ranges {
  const matching = permissions.filter((each) => each.access === access || each.access === 'readWrite');
  return mergeIntervals(matching.map(({ key, rangeEnd }) => toInterval(byteString(key), byteString(rangeEnd))));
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

/** A permission needs a non-empty key and a non-empty range. */
export function isValidPermissionRange(key: string, rangeEnd: string): boolean {
  const { from, to } = toInterval(key, rangeEnd);
  return key !== '' && (to === undefined || from < to);
}
