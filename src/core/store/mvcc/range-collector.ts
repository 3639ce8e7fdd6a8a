/**
 * Collects the versions that a range selects, and puts them in the requested order. Ties are broken by key, so every
 * member returns the same result.
 */
import { compareByteStrings } from '../../../base/bytes.ts';
import { appendToList, type GrowingList, type Sequence } from '../../../base/collections/paged-list.ts';
import { PauseCounter, type Steps, sortInSteps } from '../../../base/steps.ts';
import type { Range } from '../commands/command.ts';
import type { KeyVersion } from './memory/key-version.ts';
import { newVersionList } from './memory/version-list.ts';
import { isFiltered } from './range-filters.ts';

export const versionsMovedPerStep = 4_096;
/** Comparing this many value bytes costs as much as one ordinary comparison. */
const valueBytesPerCompare = 512;
/** Up to this limit, the top versions are selected in one pass instead of by a full sort. */
const topLimitMax = 16;

type Comparator = (a: KeyVersion, b: KeyVersion) => number;

/** Receives the versions that pass the filters, in key order. */
export interface Collector {
  readonly count: number;
  /** Number of further versions needed, or infinity. */
  readonly remaining: number;
  add(version: KeyVersion): void;
  /** Returns the versions in the requested order, in steps if necessary. Call it once: it may reorder them in place. */
  finish(): Sequence<KeyVersion> | Steps<Sequence<KeyVersion>>;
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
  count = 0;
  /** Length of the longest value, if sorting by value. */
  #longestValue = 0;

  constructor(range: Range, readMax: number) {
    this.#range = range;
    this.#readMax = readMax;
  }

  get remaining(): number {
    return this.#readMax - this.count;
  }

  add(version: KeyVersion): void {
    if (this.remaining <= 0) return;
    this.#versions = appendToList(this.#versions, version, newVersionList);
    if (this.#range.sortTarget === 'value') this.#longestValue = Math.max(this.#longestValue, version.valueLength);
    this.count++;
  }

  finish(): Sequence<KeyVersion> | Steps<Sequence<KeyVersion>> {
    const versions = this.#versions;
    const compareCost = 1 + this.#longestValue / valueBytesPerCompare;
    if (this.#range.sortTarget !== 'key') {
      return sortInSteps(versions, createComparator(this.#range), newVersionList, compareCost);
    }
    if (this.#range.sortOrder !== 'descend') return versions;
    return Array.isArray(versions) ? versions.reverse() : reverseInSteps(versions);
  }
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
  count = 0;

  constructor(range: Range) {
    this.#limit = range.limit;
    this.#compare = createComparator(range);
  }

  add(version: KeyVersion): void {
    this.count++;
    const top = this.#versions;
    let at = top.length;
    // Equal versions stay in byte order.
    while (at > 0 && this.#compare(version, top[at - 1] as KeyVersion) < 0) at--;
    if (at === this.#limit) return;
    if (top.length === this.#limit) top.pop();
    top.splice(at, 0, version);
  }

  finish(): Sequence<KeyVersion> {
    return this.#versions;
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
