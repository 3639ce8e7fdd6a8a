/**
 * Selects and sorts the keys of a RangeRequest, as etcd does. Filters apply first, then sorting, then the limit. The
 * count covers all keys in the range. Ties are broken by key, so every member returns the same result.
 *
 * Large ranges are read in steps, and entries may be applied between them (see `OpenRead`).
 * Invariants: K6 (exact reads at retained revisions).
 */
import { compareByteStrings, emptyBytes } from '../../../base/bytes.ts';
import { appendToList, type GrowingList, type Sequence } from '../../../base/collections/paged-list.ts';
import { PauseCounter, type Steps, sortInSteps } from '../../../base/steps.ts';
import { isInQueue } from '../../../proto/lock-key.ts';
import type { Range } from '../commands/command.ts';
import { type Interval, isLockVersion, type Page, requestInterval, sortedByKey } from './key-index.ts';
import type { KvStore } from './kv-store.ts';
import { compareKeyAt } from './memory/block.ts';
import type { KeyVersion } from './memory/key-version.ts';
import { newVersionList, VersionList } from './memory/version-list.ts';
import { Queue } from './queue-cache.ts';

/** The selected versions, before they are copied into a response. */
export interface Selection {
  readonly versions: Sequence<KeyVersion>;
  readonly more: boolean;
  readonly count: number;
}

export function defaultRange(key: Uint8Array, rangeEnd: Uint8Array = emptyBytes): Range {
  return {
    type: 'range',
    key,
    rangeEnd,
    limit: 0,
    revision: 0,
    sortOrder: 'none',
    sortTarget: 'key',
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}

/** Up to this length, a queue is scanned rather than cached. */
const shortQueueKeys = 16;
const versionsMovedPerStep = 4_096;
/** Comparing this many value bytes costs as much as one ordinary comparison. */
const valueBytesPerCompare = 512;
/** Up to this limit, the top versions are selected in one pass instead of by a full sort. */
const topLimitMax = 16;
/** Up to this many lock keys, and as many later changes, a range's locks are found in one step, without a scan. */
const indexedLocksMax = 2_048;

/**
 * Selects the range at `revision`, which must be neither compacted nor in the future. Except for `LATEST_REVISION`, a
 * revision is stable between steps until compaction removes its versions.
 */
export function* selectRange(kv: KvStore, range: Range, revision: number): Steps<Selection> {
  const { index, revisions, keysPerStep } = kv;
  const interval = requestInterval(range);
  const locks = range.onlyLockKeys && !range.countOnly ? findLocks(kv, interval, revision) : undefined;
  if (locks !== undefined) {
    const collector = createCollector(range);
    for (const version of locks) if (passesFilters(range, version)) collector.add(version);
    return yield* finishSelection(range, collector, locks.length);
  }
  const countLive = revisions.isLatest(revision) ? index.countLive(interval) : undefined;
  if (countLive === 0 || (range.countOnly && countLive !== undefined)) {
    return { versions: [], more: false, count: countLive };
  }
  if (countLive !== undefined && countLive > shortQueueKeys && isQueueQuery(range) && isQueuePrefix(interval)) {
    if (index.queues.get(interval.from) === undefined && countLive <= index.queues.keysMax) {
      // Not `yield*`: sorting yields `storeNotNeeded`, but the code below may still read the store.
      for (const steps = buildQueue(kv, range, interval, revision); steps.next().done !== true;) yield;
    }
    // The cache reflects the current revision, which may have advanced during the previous steps.
    const queue = revisions.isLatest(revision) ? index.queues.get(interval.from) : undefined;
    if (queue !== undefined) {
      const { version, more } = range.sortOrder === 'ascend' ? queue.first() : queue.lastUpTo(range.maxCreateRevision);
      // The cache also has the data and the longer names under the prefix.
      if (version === undefined) return { versions: [], more, count: countLive };
      if (passesFilters(range, version)) return { versions: [version], more, count: countLive };
    }
  }
  let rest: Interval | undefined = interval;
  const collector = createCollector(range);
  const mayEndEarly = range.countOnly || collector.remaining < Number.POSITIVE_INFINITY;
  const knownCount = countLive ?? (mayEndEarly ? yield* countAtRevision(kv, interval, revision) : undefined);
  if (range.countOnly && knownCount !== undefined) return { versions: [], more: false, count: knownCount };
  const hasFilters = isFiltered(range);
  let counted = 0;
  while (rest !== undefined) {
    const page: Page = revisions.isLatest(revision)
      ? index.livePage(rest, Math.min(keysPerStep, collector.remaining))
      : index.pageAt(rest, revision, keysPerStep);
    counted += page.versions.length;
    for (const version of page.versions) if (!hasFilters || passesFilters(range, version)) collector.add(version);
    rest = page.rest;
    if (knownCount !== undefined && collector.remaining <= 0) break;
    if (rest !== undefined) yield;
  }
  const count = knownCount ?? counted;
  if (range.countOnly) return { versions: [], more: false, count };
  return yield* finishSelection(range, collector, count);
}

function* finishSelection(range: Range, collector: Collector, count: number): Steps<Selection> {
  const ordered = collector.finish();
  const sorted = 'next' in ordered ? yield* ordered : ordered;
  const more = range.limit > 0 && collector.count > range.limit;
  return { versions: more && sorted.length > range.limit ? truncate(sorted, range.limit) : sorted, more, count };
}

/** The interval's locks at the revision, from the index and the later changes. Undefined if they are too many. */
function findLocks({ index, history }: KvStore, interval: Interval, revision: number): KeyVersion[] | undefined {
  const { revisions } = history;
  const slots = index.lockSlots(interval, indexedLocksMax);
  if (slots === undefined) return undefined;
  if (revisions.isLatest(revision)) return slots.map((slot) => index.keys.newest(slot));
  if (revisions.hasPendingChanges || history.countAfter(revision) > indexedLocksMax) return undefined;
  for (const change of changesAfter(history, revision)) if (isInInterval(interval, change)) slots.push(change.slot);
  const versions = [...new Set(slots)].flatMap((slot) => index.keys.valueAt(slot, revision) ?? []);
  return sortedByKey(versions.filter(isLockVersion));
}

/** Yields the changes up to the revision that is current at its start. */
function* changesAfter(history: KvStore['history'], revision: number): Generator<KeyVersion> {
  const { current } = history.revisions;
  for (let later = history.roundUp(revision + 1); later <= current; later = history.roundUp(later + 1)) {
    for (let at = history.changeCount(later) - 1; at >= 0; at--) yield history.changeAt(later, at);
  }
}

/**
 * Counts the keys at a past revision by adjusting the current count for later changes. This speeds up pagination, where
 * every page is read at one revision and reports the number of remaining keys. Returns undefined if a scan is cheaper,
 * or while a command is partly applied.
 */
function* countAtRevision(kv: KvStore, interval: Interval, revision: number): Steps<number | undefined> {
  const { index, history, keysPerStep } = kv;
  const { hasPendingChanges } = history.revisions;
  let count = index.countLive(interval);
  if (hasPendingChanges || history.countAfter(revision) > count) return undefined;
  const pauses = new PauseCounter(keysPerStep);
  for (const change of changesAfter(history, revision)) {
    // Undo each deletion (version 0) and creation (version 1).
    if (change.version <= 1 && isInInterval(interval, change)) count += change.version === 0 ? 1 : -1;
    if (pauses.due()) yield;
  }
  return count;
}

function isInInterval({ from, to }: Interval, { block, at }: KeyVersion): boolean {
  return compareKeyAt(block, at, from, 0) >= 0 && (to === undefined || compareKeyAt(block, at, to, 0) < 0);
}

/** Caches the interval's live keys in create revision order, unless the store changes in the meantime. */
function* buildQueue(kv: KvStore, range: Range, interval: Interval, revision: number): Steps<void> {
  const { index, revisions } = kv;
  const all: Range = { ...defaultRange(range.key, range.rangeEnd), sortOrder: 'ascend', sortTarget: 'create' };
  const { versions } = yield* selectRange(kv, all, revision);
  const queue = new Queue(index.keys);
  const pauses = new PauseCounter(versionsMovedPerStep);
  for (const version of versions) {
    queue.push(version);
    if (pauses.due()) yield;
  }
  if (revisions.isLatest(revision)) index.queues.set(interval.from, queue);
}

/** Like `selectRange` for a single key, which needs no steps, sorting or limit. */
export function selectKey({ index, revisions }: KvStore, range: Range, revision: number): Selection {
  const { key } = range;
  const version = revisions.isLatest(revision) ? index.live(key) : index.valueAt(key, revision);
  if (version === undefined) return { versions: [], more: false, count: 0 };
  const isIncluded = !range.countOnly && passesFilters(range, version);
  return { versions: isIncluded ? [version] : [], more: false, count: 1 };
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

function truncate(versions: Sequence<KeyVersion>, count: number): Sequence<KeyVersion> {
  if (versions instanceof VersionList) versions.truncate(count);
  return Array.isArray(versions) ? versions.slice(0, count) : versions;
}

/** Whether this is a lock query for the oldest key or for a key's predecessor. */
function isQueueQuery(range: Range): boolean {
  const { limit, sortTarget, sortOrder, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
  if (limit !== 1 || sortTarget !== 'create' || minModRevision || maxModRevision || minCreateRevision) return false;
  return sortOrder === 'ascend' ? maxCreateRevision === 0 : sortOrder === 'descend' && maxCreateRevision > 0;
}

/** Whether the interval is exactly a prefix that ends with a slash, as those of locks and elections do. */
function isQueuePrefix({ from, to }: Interval): boolean {
  return from.endsWith('/') && to === `${from.slice(0, -1)}0`;
}

function isFiltered(range: Range): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
  if (range.lockNameLength !== undefined || range.onlyLockKeys) return true;
  return minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0;
}

function passesFilters(range: Range, version: KeyVersion): boolean {
  const { lockNameLength } = range;
  if (lockNameLength !== undefined && !isLockKey(lockNameLength, version)) return false;
  if (range.onlyLockKeys && !isLockVersion(version)) return false;
  const { modRevision, createRevision } = version;
  return (
    modRevision >= range.minModRevision &&
    (range.maxModRevision === 0 || modRevision <= range.maxModRevision) &&
    createRevision >= range.minCreateRevision &&
    (range.maxCreateRevision === 0 || createRevision <= range.maxCreateRevision)
  );
}

function isLockKey(nameLength: number, version: KeyVersion): boolean {
  const isRewritten = version.version > 1;
  return (version.hasLease || isRewritten) && isInQueue(nameLength, version.key, version.lease, isRewritten);
}

type Comparator = (a: KeyVersion, b: KeyVersion) => number;

/** Receives the versions that pass the filters, in key order. */
interface Collector {
  readonly count: number;
  /** Number of further versions needed, or infinity. */
  readonly remaining: number;
  add(version: KeyVersion): void;
  /** Returns the versions in the requested order, in steps if necessary. Call it once: it may reorder them in place. */
  finish(): Sequence<KeyVersion> | Steps<Sequence<KeyVersion>>;
}

function createCollector(range: Range): Collector {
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
