/**
 * Selects and orders the keys of a range (etcd's apply of RangeRequest). The count includes all keys in the range; filters apply before
 * sorting, sorting before the limit. Ties are broken by key, so that every member returns the same answer.
 */
import { unreachable } from '../base/assert.ts';
import { byteString, compareByteStrings, emptyBytes } from '../base/bytes.ts';
import { appended, type GrowingList, type Sequence } from '../base/pages.ts';
import { Pauses, type Steps, sorting } from '../base/steps.ts';
import type { Range } from './command.ts';
import { type Counted, countingAt } from './count-at.ts';
import { type Interval, intervalOf, type Page } from './key-index.ts';
import type { KeyVersion } from './key-version.ts';
import { isQueue, Queue } from './queues.ts';
import type { Revisions } from './revision.ts';
import { newList, VersionList } from './version-list.ts';

/** The selected versions, before anything is copied for the answer. */
export interface Selected {
  readonly versions: Sequence<KeyVersion>;
  readonly more: boolean;
  readonly count: number;
}

/** A plain request for one key, or for all keys from it up to `rangeEnd`, at the current revision. */
export function rangeOf(key: Uint8Array, rangeEnd: Uint8Array = emptyBytes): Range {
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

/** Queues up to this length are looked through for each question. */
const shortQueueKeys = 16;
/** Versions that a list puts in another place between two pauses. */
const versionsMovedPerStep = 4_096;
/** To compare so many bytes of values takes as long as anything else. */
const valueBytesPerCompare = 512;
/** Above this limit all versions are sorted; up to it the first few are picked in one pass. */
const pickedMax = 16;

/** What a selection reads. */
export interface Keys extends Counted {
  readonly revisions: Revisions;
}

/**
 * Selects in steps, at the end of `revision`, which is neither in the future nor compacted. 0 is the present, with the changes of the
 * command that waits for the selection. Other revisions stay as they are until a sweep.
 */
export function* selecting(keys: Keys, range: Range, revision = range.revision): Steps<Selected> {
  const { index, revisions, keysPerStep } = keys;
  const isPresent = (): boolean => revision <= 0 || (revision === revisions.current && !revisions.open);
  const interval = intervalOf(byteString(range.key), byteString(range.rangeEnd));
  const countLive = isPresent() ? index.countLive(interval) : undefined;
  if (countLive === 0 || (range.countOnly && countLive !== undefined))
    return { versions: [], more: false, count: countLive };
  if (countLive !== undefined && countLive > shortQueueKeys && asksQueue(range) && isQueue(interval)) {
    if (index.queues.find(interval) === undefined && countLive <= index.queues.keysMax) {
      // Also while it only sorts, the rest may have to read the state.
      for (const steps = queueing(keys, range, interval, revision); steps.next().done !== true; ) yield true;
    }
    // A queue shows the present, which may have become another one in the steps before.
    const queue = isPresent() ? index.queues.find(interval) : undefined;
    if (queue !== undefined) {
      const { version, more } = range.sortOrder === 'ascend' ? queue.first() : queue.lastUpTo(range.maxCreateRevision);
      return { versions: version === undefined ? [] : [version], more, count: countLive };
    }
  }
  let rest: Interval | undefined = interval;
  const collected = collectorOf(range);
  const mayEndEarly = range.countOnly || collected.wanted < Number.POSITIVE_INFINITY;
  const known = countLive ?? (mayEndEarly ? yield* countingAt(keys, interval, revision) : undefined);
  if (range.countOnly && known !== undefined) return { versions: [], more: false, count: known };
  const filters = isFiltered(range);
  let counted = 0;
  while (rest !== undefined) {
    const page: Page = isPresent()
      ? index.livePage(rest, Math.min(keysPerStep, collected.wanted))
      : index.pageAt(rest, revision, keysPerStep);
    counted += page.versions.length;
    for (const version of page.versions) if (!filters || passes(range, version)) collected.add(version);
    rest = page.rest;
    if (known !== undefined && collected.wanted <= 0) break;
    if (rest !== undefined) yield true;
  }
  const count = known ?? counted;
  if (range.countOnly) return { versions: [], more: false, count };
  const ordered = collected.ordered();
  const found = 'next' in ordered ? yield* ordered : ordered;
  const more = range.limit > 0 && collected.passed > range.limit;
  return { versions: more && found.length > range.limit ? firstOf(found, range.limit) : found, more, count };
}

/** Remembers the live keys of an interval in the order of their creation, if they are the same in the end. */
function* queueing(keys: Keys, range: Range, interval: Interval, revision: number): Steps<void> {
  const { index, revisions } = keys;
  const all: Range = { ...range, limit: 0, sortOrder: 'ascend', maxCreateRevision: 0 };
  const { versions } = yield* selecting(keys, all, revision);
  const queue = new Queue(index.keys);
  const pauses = new Pauses(versionsMovedPerStep);
  for (const version of versions) {
    queue.push(version);
    if (pauses.due()) yield false;
  }
  if (revision <= 0 || (revision === revisions.current && !revisions.open)) index.queues.keep(interval, queue);
}

/** Selects a single key at `revision`, as above. It needs no step, no sorting and no limit. */
export function selectKey({ index, revisions }: Keys, range: Range, revision: number): Selected {
  const { key } = range;
  const isPresent = revision <= 0 || (revision === revisions.current && !revisions.open);
  const version = isPresent ? index.live(key) : index.valueAt(key, revision);
  if (version === undefined) return { versions: [], more: false, count: 0 };
  const shown = !range.countOnly && passes(range, version);
  return { versions: shown ? [version] : [], more: false, count: 1 };
}

function* reversing(versions: Sequence<KeyVersion>): Steps<Sequence<KeyVersion>> {
  const pauses = new Pauses(versionsMovedPerStep);
  const reversed = newList();
  for (let at = versions.length - 1; at >= 0; at--) {
    reversed.push(versions.at(at) as KeyVersion);
    if (pauses.due()) yield false;
  }
  return reversed;
}

function firstOf(versions: Sequence<KeyVersion>, count: number): Sequence<KeyVersion> {
  if (versions instanceof VersionList) versions.shorten(count);
  return Array.isArray(versions) ? versions.slice(0, count) : versions;
}

/** Whether this asks who is first in a queue, or who is before somebody. */
function asksQueue(range: Range): boolean {
  const { limit, sortTarget, sortOrder, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
  if (limit !== 1 || sortTarget !== 'create' || minModRevision || maxModRevision || minCreateRevision) return false;
  return sortOrder === 'ascend' ? maxCreateRevision === 0 : sortOrder === 'descend' && maxCreateRevision > 0;
}

function isFiltered(range: Range): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
  return minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0;
}

function passes(range: Range, { modRevision, createRevision }: KeyVersion): boolean {
  return (
    modRevision >= range.minModRevision &&
    (range.maxModRevision === 0 || modRevision <= range.maxModRevision) &&
    createRevision >= range.minCreateRevision &&
    (range.maxCreateRevision === 0 || createRevision <= range.maxCreateRevision)
  );
}

/** Versions that pass the filters, in key order as they come. */
interface Collector {
  /** How many came. */
  readonly passed: number;
  /** How many more are needed; infinite if all are. */
  readonly wanted: number;
  add(version: KeyVersion): void;
  /** A few are in order already, many are put in order in steps. */
  ordered(): Sequence<KeyVersion> | Steps<Sequence<KeyVersion>>;
}

function collectorOf(range: Range): Collector {
  const byKey = range.sortTarget === 'key';
  // Without order and filter, etcd reads only the limit plus one in key order, and sorts only those.
  const ascends = range.sortOrder === 'none' || (range.sortOrder === 'ascend' && byKey);
  if (!ascends && !byKey && range.limit > 0 && range.limit <= pickedMax) return new Picked(range);
  const readMax = ascends && !isFiltered(range) && range.limit > 0 ? range.limit + 1 : Number.POSITIVE_INFINITY;
  return new Collected(range, readMax);
}

class Collected implements Collector {
  readonly #range: Range;
  readonly #readMax: number;
  #versions: KeyVersion[] | GrowingList<KeyVersion> = [];
  passed = 0;
  /** Bytes of the longest value, if they are compared. */
  #longest = 0;

  constructor(range: Range, readMax: number) {
    this.#range = range;
    this.#readMax = readMax;
  }

  get wanted(): number {
    return this.#readMax - this.passed;
  }

  add(version: KeyVersion): void {
    if (this.wanted <= 0) return;
    this.#versions = appended(this.#versions, version, newList);
    if (this.#range.sortTarget === 'value') this.#longest = Math.max(this.#longest, version.valueLength);
    this.passed++;
  }

  ordered(): Sequence<KeyVersion> | Steps<Sequence<KeyVersion>> {
    const versions = this.#versions;
    if (this.#range.sortTarget !== 'key')
      return sorting(versions, orderOf(this.#range), newList, 1 + this.#longest / valueBytesPerCompare);
    if (this.#range.sortOrder !== 'descend') return versions;
    return Array.isArray(versions) ? versions.reverse() : reversing(versions);
  }
}

/** Keeps only the first few in the order of `range`: a lock finds its next owner so among thousands of waiting keys. */
class Picked implements Collector {
  readonly wanted = Number.POSITIVE_INFINITY;
  readonly #limit: number;
  readonly #compare: (a: KeyVersion, b: KeyVersion) => number;
  readonly #versions: KeyVersion[] = [];
  passed = 0;

  constructor(range: Range) {
    this.#limit = range.limit;
    this.#compare = orderOf(range);
  }

  add(version: KeyVersion): void {
    this.passed++;
    const picked = this.#versions;
    let at = picked.length;
    // Equal versions stay in byte order.
    while (at > 0 && this.#compare(version, picked[at - 1] as KeyVersion) < 0) at--;
    if (at === this.#limit) return;
    if (picked.length === this.#limit) picked.pop();
    picked.splice(at, 0, version);
  }

  ordered(): Sequence<KeyVersion> {
    return this.#versions;
  }
}

/** Equal ones stay in byte order, as sorting is stable. A target without an order means ascending, as in etcd. */
function orderOf({ sortOrder, sortTarget }: Range): (a: KeyVersion, b: KeyVersion) => number {
  const ascending = ascendingBy(sortTarget);
  return sortOrder === 'descend' ? (a, b) => ascending(b, a) : ascending;
}

function ascendingBy(target: Range['sortTarget']): (a: KeyVersion, b: KeyVersion) => number {
  switch (target) {
    case 'key':
      return (a, b) => compareByteStrings(a.key, b.key);
    case 'version':
      return (a, b) => a.version - b.version;
    case 'create':
      return (a, b) => a.createRevision - b.createRevision;
    case 'mod':
      return (a, b) => a.modRevision - b.modRevision;
    case 'value':
      return (a, b) => a.compareValue(b);
    default:
      return unreachable(target);
  }
}
