/**
 * Collects the versions that a range selects, and puts them in the requested order. Ties are broken by key, so every
 * member returns the same result.
 */
import { compareByteStrings } from '../../../base/bytes.ts';
import { appendToList, type GrowingList, type Sequence } from '../../../base/collections/paged-list.ts';
import { PauseCounter, type Steps, sortInSteps } from '../../../base/steps.ts';
import type { Range } from '../commands/command.ts';
import type { KeyVersion } from './memory/key-version.ts';
import { newVersionList, VersionList } from './memory/version-list.ts';
import { isFiltered } from './range-filters.ts';

export const versionsMovedPerStep = 4_096;
/** Comparing this many value bytes costs as much as one ordinary comparison. */
const valueBytesPerCompare = 512;
/** Up to this limit, the top versions are selected in one pass instead of by a full sort. */
const topLimitMax = 16;

type Comparator = (a: KeyVersion, b: KeyVersion) => number;

/** The selected versions, before they are copied into a response. */
export interface Selection {
  readonly versions: Sequence<KeyVersion>;
  readonly more: boolean;
  readonly count: number;
}

/** Receives the versions that pass the filters, in key order. */
export interface Collector {
  /** How many more versions it needs: up to the limit plus one, which shows `more`, or infinity if it needs all. */
  readonly remaining: number;
  add(version: KeyVersion): void;
  /** Orders and limits the versions. `count` is the number of keys in the range. Call it once. */
  finish(count: number): Steps<Selection>;
}

export function createCollector(range: Range): Collector {
  const byKey = range.sortTarget === 'key';
  // Without order and filter, etcd reads only the limit plus one in key order, and sorts only those.
  const usesKeyOrder = range.sortOrder === 'none' || (range.sortOrder === 'ascend' && byKey);
  if (!usesKeyOrder && !byKey && range.limit > 0 && range.limit <= topLimitMax) return new TopCollector(range);
  const readMax = usesKeyOrder && !isFiltered(range) && range.limit > 0 ? range.limit + 1 : Number.POSITIVE_INFINITY;
  return new ListCollector(range, readMax);
}

class ListCollector implements Collector {
  readonly #range: Range;
  readonly #readMax: number;
  #versions: KeyVersion[] | GrowingList<KeyVersion> = [];
  /** Length of the longest value, if sorting by value. */
  #longestValue = 0;

  constructor(range: Range, readMax: number) {
    this.#range = range;
    this.#readMax = readMax;
  }

  get remaining(): number {
    return this.#readMax - this.#versions.length;
  }

  add(version: KeyVersion): void {
    if (this.remaining <= 0) return;
    this.#versions = appendToList(this.#versions, version, newVersionList);
    if (this.#range.sortTarget === 'value') this.#longestValue = Math.max(this.#longestValue, version.valueLength);
  }

  *finish(count: number): Steps<Selection> {
    const { sortTarget, sortOrder, limit } = this.#range;
    let versions: Sequence<KeyVersion> = this.#versions;
    if (sortTarget !== 'key') {
      const compareCost = 1 + this.#longestValue / valueBytesPerCompare;
      versions = yield* sortInSteps(versions, createComparator(this.#range), newVersionList, compareCost);
    } else if (sortOrder === 'descend') {
      versions = Array.isArray(versions) ? versions.reverse() : yield* reverseInSteps(versions);
    }
    const more = limit > 0 && versions.length > limit;
    return { versions: more ? truncate(versions, limit) : versions, more, count };
  }
}

/** Returns the first `count` versions. A long one, a `VersionList`, is shortened in place. */
function truncate(versions: Sequence<KeyVersion>, count: number): Sequence<KeyVersion> {
  if (versions instanceof VersionList) versions.truncate(count);
  return Array.isArray(versions) ? versions.slice(0, count) : versions;
}

function* reverseInSteps(versions: Sequence<KeyVersion>): Steps<Sequence<KeyVersion>> {
  const pauses = new PauseCounter(versionsMovedPerStep);
  const reversed = newVersionList();
  for (let at = versions.length - 1; at >= 0; at--) {
    reversed.push(versions.at(at) as KeyVersion);
    if (pauses.due()) yield 'storeNotNeeded';
  }
  return reversed;
}

/** Keeps only the first `limit` versions in sort order. This finds a lock's next owner without a full sort. */
class TopCollector implements Collector {
  readonly remaining = Number.POSITIVE_INFINITY;
  readonly #limit: number;
  readonly #compare: Comparator;
  readonly #versions: KeyVersion[] = [];
  #addedCount = 0;

  constructor(range: Range) {
    this.#limit = range.limit;
    this.#compare = createComparator(range);
  }

  add(version: KeyVersion): void {
    this.#addedCount++;
    const top = this.#versions;
    let at = top.length;
    // Equal versions stay in byte order.
    while (at > 0 && this.#compare(version, top[at - 1] as KeyVersion) < 0) at--;
    if (at === this.#limit) return;
    if (top.length === this.#limit) top.pop();
    top.splice(at, 0, version);
  }

  // biome-ignore lint/correctness/useYield: the versions are already in order
  *finish(count: number): Steps<Selection> {
    return { versions: this.#versions, more: this.#addedCount > this.#limit, count };
  }
}

/** The sort is stable, so ties stay in key order. As in etcd, a sort target without an order means ascending. */
function createComparator({ sortOrder, sortTarget }: Range): Comparator {
  const ascending = ascendingBy[sortTarget];
  return sortOrder === 'descend' ? (a, b) => ascending(b, a) : ascending;
}

const ascendingBy: Readonly<Record<Range['sortTarget'], Comparator>> = {
  key: (a, b) => compareByteStrings(a.key, b.key),
  version: (a, b) => a.version - b.version,
  create: (a, b) => a.createRevision - b.createRevision,
  mod: (a, b) => a.modRevision - b.modRevision,
  value: (a, b) => a.compareValue(b),
};
