/**
 * Selects the keys of a RangeRequest, as etcd does. The filters apply first (`range-filters.ts`), then the order, then
 * the limit (`range-collector.ts`). The count covers all keys in the range, even those that a filter rejects.
 *
 * In general, the range is scanned page by page, and entries may be applied between the pages (see `OpenRead`). Three
 * kinds of request have a shortcut:
 *
 * 1. A request with our extension `onlyLockKeys` reads the `LockIndex`, which has the keys of all locks. Only
 *    this shortcut differs from the scan: it counts just those keys, which the extension allows.
 * 2. A count at the current revision comes from the tree of *live* keys, those that exist now.
 * 3. A lock's *queue* is the keys under its prefix, in the order of their creation. A waiter asks for the oldest of
 *    them, or for the one before its own. `QueueCache` has those.
 * Invariants: K6 (exact reads at retained revisions).
 */
import { emptyBytes } from '../../../base/bytes.ts';
import type { Sequence } from '../../../base/collections/paged-list.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import type { Range } from '../commands/command.ts';
import { type Interval, type Page, requestInterval, sortedByKey } from './key-index.ts';
import type { KvStore } from './kv-store.ts';
import { isLockVersion } from './lock-index.ts';
import { compareKeyAt } from './memory/block.ts';
import type { KeyVersion } from './memory/key-version.ts';
import { VersionList } from './memory/version-list.ts';
import { Queue } from './queue-cache.ts';
import { type Collector, createCollector, versionsMovedPerStep } from './range-collector.ts';
import { isFiltered, passesFilters } from './range-filters.ts';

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
/** Up to this many lock keys, and as many later changes, a range's locks are found in one step, without a scan. */
const indexedLocksMax = 2_048;

/**
 * Selects the range at `revision`, which must be neither compacted nor in the future. A command that is being applied
 * passes `LATEST_REVISION`. During any other read, writes may be applied between the steps. The live keys are then no
 * longer those of `revision`, so `isLatest` is checked again after each pause.
 */
export function* selectRange(kv: KvStore, range: Range, revision: number): Steps<Selection> {
  const { index, revisions, keysPerStep } = kv;
  const interval = requestInterval(range);
  // Shortcut 1: the keys of locks.
  const locks = range.onlyLockKeys && !range.countOnly ? findLocks(kv, interval, revision) : undefined;
  if (locks !== undefined) {
    const collector = createCollector(range);
    for (const version of locks) if (passesFilters(range, version)) collector.add(version);
    return yield* finishSelection(range, collector, locks.length);
  }
  // Shortcut 2: the count.
  const liveCount = revisions.isLatest(revision) ? index.countLive(interval) : undefined;
  const wasLatest = liveCount !== undefined;
  if (wasLatest && (liveCount === 0 || range.countOnly)) return onlyCount(liveCount);
  // Shortcut 3: one key of a long queue.
  if (wasLatest && liveCount > shortQueueKeys && isQueueQuery(range) && isQueuePrefix(interval)) {
    if (index.queues.get(interval.from) === undefined && liveCount <= index.queues.keysMax) {
      yield* holdingBackSweeps(buildQueue(kv, range, interval, revision));
    }
    // The cache reflects the current revision, which may have advanced during the previous steps.
    const queue = revisions.isLatest(revision) ? index.queues.get(interval.from) : undefined;
    const selection = queue && selectFromQueue(queue, range, liveCount);
    if (selection !== undefined) return selection;
  }
  // The scan. `collector.remaining` is how many more keys it needs: at first the limit plus one, which shows `more`, or
  // infinity if it must sort or filter all. The scan can stop at 0, but only if the count is known without it.
  let rest: Interval | undefined = interval;
  const collector = createCollector(range);
  const mayEndEarly = range.countOnly || collector.remaining < Number.POSITIVE_INFINITY;
  let knownCount = liveCount;
  if (!wasLatest && mayEndEarly) knownCount = yield* countAtRevision(kv, interval, revision);
  if (range.countOnly && knownCount !== undefined) return onlyCount(knownCount);
  const hasFilters = isFiltered(range);
  let scannedCount = 0;
  while (rest !== undefined) {
    const page: Page = revisions.isLatest(revision)
      ? index.livePage(rest, Math.min(keysPerStep, collector.remaining))
      : index.pageAt(rest, revision, keysPerStep);
    scannedCount += page.versions.length;
    for (const version of page.versions) if (!hasFilters || passesFilters(range, version)) collector.add(version);
    rest = page.rest;
    if (knownCount !== undefined && collector.remaining <= 0) break;
    if (rest !== undefined) yield;
  }
  const count = knownCount ?? scannedCount;
  return range.countOnly ? onlyCount(count) : yield* finishSelection(range, collector, count);
}

function onlyCount(count: number): Selection {
  return { versions: [], more: false, count };
}

/**
 * A sweep waits for an open read until that yields `storeNotNeeded`, as a long sort does. The scan may follow and need
 * old versions, so this runs `steps` without passing that value on.
 */
function* holdingBackSweeps(steps: Steps<void>): Steps<void> {
  while (steps.next().done !== true) yield;
}

/**
 * Returns undefined if the scan must find the key. The cache has all keys under the prefix, so for the lock `a` it may
 * find a key of the lock `a/b`, which the filter `lockNameLength` rejects.
 */
function selectFromQueue(queue: Queue, range: Range, count: number): Selection | undefined {
  const { version, more } = range.sortOrder === 'ascend' ? queue.first() : queue.lastUpTo(range.maxCreateRevision);
  if (version === undefined) return { versions: [], more, count };
  return passesFilters(range, version) ? { versions: [version], more, count } : undefined;
}

function* finishSelection(range: Range, collector: Collector, count: number): Steps<Selection> {
  const versionsOrSteps = collector.finish();
  const sorted = 'next' in versionsOrSteps ? yield* versionsOrSteps : versionsOrSteps;
  const more = range.limit > 0 && collector.count > range.limit;
  return { versions: more && sorted.length > range.limit ? truncate(sorted, range.limit) : sorted, more, count };
}

/**
 * Returns the interval's lock keys at the revision, or undefined if a scan must find them. The index has only the lock
 * keys that exist now. One that existed only at the revision has changed since, so the keys of all later changes are
 * examined too. That fails while a command is partly applied: the index has its changes, but `changesAfter` does not.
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

/**
 * Counts the keys at a past revision by adjusting the current count for later changes. This speeds up pagination, where
 * every page is read at one revision and reports the number of remaining keys. Returns undefined if a scan is cheaper,
 * or while a command is partly applied, as in `findLocks`.
 */
function* countAtRevision(kv: KvStore, interval: Interval, revision: number): Steps<number | undefined> {
  const { index, history, keysPerStep } = kv;
  const { hasPendingChanges } = history.revisions;
  // `changesAfter` fixes its last revision in this same step, so writes during the pauses affect neither.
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
  if (version === undefined) return onlyCount(0);
  const isIncluded = !range.countOnly && passesFilters(range, version);
  return { versions: isIncluded ? [version] : [], more: false, count: 1 };
}

/** Returns the first `count` versions of a collector's result. A long one, a `VersionList`, is shortened in place. */
function truncate(versions: Sequence<KeyVersion>, count: number): Sequence<KeyVersion> {
  if (versions instanceof VersionList) versions.truncate(count);
  return Array.isArray(versions) ? versions.slice(0, count) : versions;
}

/** Whether the request asks for one key by create revision: the oldest, or the newest up to a given revision. */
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
