/**
 * Selects the keys of a RangeRequest, as etcd does. The filters apply first (`range-filters.ts`), then the order, then
 * the limit (`range-collector.ts`). The count covers all keys in the range, even those that a filter rejects. Only
 * with our extension `onlyLockKeys` may it leave out the keys that belong to no lock.
 *
 * `scanRange` is the general method. The functions after it answer counts and locks without a scan where they can.
 * Invariants: K6 (exact reads at retained revisions).
 */
import { emptyBytes } from '../../../base/bytes.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import type { Range } from '../commands/command.ts';
import { type Interval, type Page, requestInterval, sortedByKey } from './key-index.ts';
import type { KvStore } from './kv-store.ts';
import { isLockVersion } from './lock-index.ts';
import { compareKeyAt } from './memory/block.ts';
import { isTombstone, type KeyVersion } from './memory/key-version.ts';
import { blockingSweeps } from './open-read.ts';
import { Queue } from './queue-cache.ts';
import { createCollector, type Selection, versionsMovedPerStep } from './range-collector.ts';
import { isFiltered, passesFilters } from './range-filters.ts';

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
/** Up to this many lock keys, and as many later changes, a range's locks are found in one step, without a scan. */
const indexedLocksMax = 2_048;

/**
 * Selects the range at `revision`, which must be neither compacted nor in the future. A command that is being applied
 * passes `LATEST_REVISION`. During any other read, writes may be applied between the steps (see `OpenRead`), but not
 * before the first.
 */
export function selectRange(kv: KvStore, range: Range, revision: number): Steps<Selection> {
  const interval = requestInterval(range);
  if (range.countOnly) return selectCount(kv, interval, revision);
  const locks = range.onlyLockKeys ? findLocks(kv, interval, revision) : undefined;
  if (locks !== undefined) return selectLocks(locks, range);
  if (!kv.revisions.isLatest(revision)) return scanRange(kv, range, interval, revision);
  // The index counts the *live* keys, those that exist now, without visiting them.
  const count = kv.index.countLive(interval);
  const isLongQueue = count > shortQueueKeys && isQueueQuery(range) && isQueuePrefix(interval);
  if (isLongQueue) return selectFromQueue(kv, range, interval, revision, count);
  return scanRange(kv, range, interval, revision, count);
}

/** Reads the range page by page. The result must count all keys, so it stops early only if their `count` is known. */
function* scanRange(kv: KvStore, range: Range, interval: Interval, revision: number, count?: number): Steps<Selection> {
  if (count === 0) return onlyCount(0);
  const collector = createCollector(range);
  const canStopEarly = Number.isFinite(collector.remaining);
  if (canStopEarly) count ??= yield* countByUndoing(kv, interval, revision);
  const hasFilters = isFiltered(range);
  let scannedCount = 0;
  for (let rest: Interval | undefined = interval; rest !== undefined;) {
    const page = readPage(kv, rest, revision, collector.remaining);
    scannedCount += page.versions.length;
    for (const version of page.versions) if (!hasFilters || passesFilters(range, version)) collector.add(version);
    rest = page.rest;
    if (count !== undefined && collector.remaining <= 0) break;
    if (rest !== undefined) yield;
  }
  return yield* collector.finish(count ?? scannedCount);
}

/** Writes may have been applied since the last page. The live keys are then no longer those of `revision`. */
function readPage({ index, revisions, keysPerStep }: KvStore, rest: Interval, revision: number, needed: number): Page {
  if (revisions.isLatest(revision)) return index.livePage(rest, Math.min(keysPerStep, needed));
  return index.pageAt(rest, revision, keysPerStep);
}

/** Like `selectRange` for a single key, which needs no steps, sorting or limit. */
export function selectKey({ index, revisions }: KvStore, range: Range, revision: number): Selection {
  const { key } = range;
  const version = revisions.isLatest(revision) ? index.live(key) : index.valueAt(key, revision);
  if (version === undefined) return onlyCount(0);
  const isIncluded = !range.countOnly && passesFilters(range, version);
  return { versions: isIncluded ? [version] : [], more: false, count: 1 };
}

function onlyCount(count: number): Selection {
  return { versions: [], more: false, count };
}

function* selectCount(kv: KvStore, interval: Interval, revision: number): Steps<Selection> {
  if (kv.revisions.isLatest(revision)) return onlyCount(kv.index.countLive(interval));
  const known = yield* countByUndoing(kv, interval, revision);
  if (known !== undefined) return onlyCount(known);
  let count = 0;
  for (let rest: Interval | undefined = interval; rest !== undefined;) {
    const page: Page = kv.index.pageAt(rest, revision, kv.keysPerStep);
    count += page.versions.length;
    rest = page.rest;
    if (rest !== undefined) yield;
  }
  return onlyCount(count);
}

/**
 * Counts the keys at a past revision by adjusting the current count for later changes. This speeds up pagination, where
 * every page is read at one revision and reports the number of remaining keys. Returns undefined if a scan is cheaper,
 * or while a command is partly applied: the index has its changes, but `changesAfter` does not.
 */
function* countByUndoing(kv: KvStore, interval: Interval, revision: number): Steps<number | undefined> {
  const { index, history, keysPerStep } = kv;
  const { hasPendingChanges } = history.revisions;
  // The count and the changes to undo both end at the current revision, so writes during the pauses do not matter.
  let count = index.countLive(interval);
  if (hasPendingChanges || history.countAfter(revision) > count) return undefined;
  const pauses = new PauseCounter(keysPerStep);
  for (const change of changesAfter(history, revision)) {
    const isCreation = change.version === 1;
    if ((isCreation || isTombstone(change)) && isInInterval(interval, change)) count += isCreation ? -1 : 1;
    if (pauses.due()) yield;
  }
  return count;
}

function selectLocks(locks: readonly KeyVersion[], range: Range): Steps<Selection> {
  const collector = createCollector(range);
  for (const version of locks) if (passesFilters(range, version)) collector.add(version);
  return collector.finish(locks.length);
}

/**
 * Returns the interval's lock keys at the revision, or undefined if a scan must find them. The index has only the lock
 * keys that exist now. One that existed only at the revision has changed since, so the keys of all later changes are
 * examined too. That fails while a command is partly applied, as in `countByUndoing`.
 */
function findLocks({ index, history }: KvStore, interval: Interval, revision: number): KeyVersion[] | undefined {
  const { revisions } = history;
  const slots = index.locks.slots(interval.from, interval.to, indexedLocksMax);
  if (slots === undefined) return undefined;
  if (revisions.isLatest(revision)) return slots.map((slot) => index.keys.newest(slot));
  if (revisions.hasPendingChanges || history.countAfter(revision) > indexedLocksMax) return undefined;
  for (const change of changesAfter(history, revision)) if (isInInterval(interval, change)) slots.push(change.slot);
  const versions = [...new Set(slots)].flatMap((slot) => index.keys.valueAt(slot, revision) ?? []);
  return sortedByKey(versions.filter(isLockVersion));
}

/** Yields the changes after `revision`, up to the revision that is current at the start. `roundUp` skips gaps. */
function* changesAfter(history: KvStore['history'], revision: number): Generator<KeyVersion> {
  const { current } = history.revisions;
  for (let later = history.roundUp(revision + 1); later <= current; later = history.roundUp(later + 1)) {
    for (let at = history.changeCount(later) - 1; at >= 0; at--) yield history.changeAt(later, at);
  }
}

function isInInterval({ from, to }: Interval, { block, at }: KeyVersion): boolean {
  return compareKeyAt(block, at, from, 0) >= 0 && (to === undefined || compareKeyAt(block, at, to, 0) < 0);
}

/**
 * A lock's *queue* is the keys under its prefix, in the order of their creation. A waiter asks for one of them: the
 * oldest, or the newest up to a given revision. `QueueCache` answers both.
 */
function isQueueQuery(range: Range): boolean {
  const { limit, sortTarget, sortOrder, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
  if (limit !== 1 || sortTarget !== 'create' || minModRevision || maxModRevision || minCreateRevision) return false;
  return sortOrder === 'ascend' ? maxCreateRevision === 0 : sortOrder === 'descend' && maxCreateRevision > 0;
}

/**
 * Whether the interval is exactly a prefix that ends with a slash, as that of a lock does. `0` follows `/` in ASCII.
 */
function isQueuePrefix({ from, to }: Interval): boolean {
  return from.endsWith('/') && to === `${from.slice(0, -1)}0`;
}

/** Each waiter in a long queue asks for one of its `count` keys, and must not scan them all. */
function* selectFromQueue(
  kv: KvStore,
  range: Range,
  interval: Interval,
  revision: number,
  count: number,
): Steps<Selection> {
  const { queues } = kv.index;
  if (queues.get(interval.from) === undefined && count <= queues.keysMax) {
    const all: Range = { ...defaultRange(range.key, range.rangeEnd), sortOrder: 'ascend', sortTarget: 'create' };
    // A scan lets sweeps continue while it sorts. This one must not, because the fallback below reads `revision` again.
    const { versions } = yield* blockingSweeps(scanRange(kv, all, interval, revision, count));
    yield* cacheQueue(kv, interval, versions, revision);
  }
  // The cache reflects the current revision, which may have advanced while it was filled.
  const queue = kv.revisions.isLatest(revision) ? queues.get(interval.from) : undefined;
  if (queue !== undefined) {
    const { version, more } = range.sortOrder === 'ascend' ? queue.first() : queue.lastUpTo(range.maxCreateRevision);
    if (version === undefined) return { versions: [], more, count };
    // For the lock `a`, this may be a key of the lock `a/b`, which the filter `lockNameLength` rejects.
    if (passesFilters(range, version)) return { versions: [version], more, count };
  }
  return yield* scanRange(kv, range, interval, revision, count);
}

/** Caches the versions that were read at `revision`, unless the store has changed since. */
function* cacheQueue(kv: KvStore, { from }: Interval, versions: Iterable<KeyVersion>, revision: number): Steps<void> {
  const queue = new Queue(kv.index.keys);
  const pauses = new PauseCounter(versionsMovedPerStep);
  for (const version of versions) {
    queue.push(version);
    if (pauses.due()) yield;
  }
  if (kv.revisions.isLatest(revision)) kv.index.queues.set(from, queue);
}
