/**
 * Lists the leases that meet a search, one page at a time, ordered by unsigned id. The lease table is not sorted by id,
 * so each page takes two phases:
 *
 * 1. A scan collects the smallest ids after the previous page (`SmallestIds`). It visits either all leases, or, if the
 *    search is limited to few keys, only those keys and their leases.
 * 2. The keys of each collected lease are read.
 *
 * Both phases yield, so leases can be granted and revoked meanwhile. A lease that is never revoked keeps its slot and
 * id, so it is returned exactly once.
 * Invariants: L15 (each lease is listed once).
 */
import { NO_SLOT } from '../../base/collections/id-table.ts';
import type { Sequence } from '../../base/collections/paged-list.ts';
import { keysPerStep, PauseCounter, type Steps } from '../../base/steps.ts';
import type { LeaseId } from '../store/commands/command.ts';
import { containsKey, type Ranges } from '../store/mvcc/intervals.ts';
import { covers, type Interval, type KeyIndex, type Page } from '../store/mvcc/key-index.ts';
import type { KeyVersion } from '../store/mvcc/memory/key-version.ts';
import type { Lessor } from './lessor.ts';
import { listLeaseKeys } from './list.ts';

export interface LeaseSearch {
  /** Selects only leases with a key in this interval. */
  readonly interval: Interval | undefined;
  /** The keys that the caller may read. A lease with any other key is left out, and does not even show in `next`. */
  readonly readable?: Ranges | undefined;
  /** With `readable`, selects a lease without keys only if this accepts it. */
  readonly isVisible?: (id: LeaseId) => boolean;
  /** Selects only ids greater than this one. 0 starts at the beginning. */
  readonly after: LeaseId;
  readonly countMax: number;
  /** Selects only leases that have no keys. */
  readonly withoutKeys: boolean;
  /** The maximum number of keys to return per lease. */
  readonly keysMax: number;
}

export interface FoundLease {
  readonly id: LeaseId;
  readonly keyCount: number;
  /** Whether the lease is key-bound. The field has the name used in the API. */
  readonly withItsKeys: boolean;
  /** Ascending: its newest keys, or its lowest in the search's interval. `keysMax` and `keyBytesMax` limit them. */
  readonly keys: readonly KeyVersion[];
}

export interface FoundLeases {
  readonly leases: readonly FoundLease[];
  /** The `after` value for the next page, or 0 if this page is the last. */
  readonly next: LeaseId;
}

/** Work is counted in slots that a scan skips. It yields after this many, which take about 0.1 ms. */
const slotsPerStep = 8_192;
/** Collecting one id costs about as much as skipping this many slots. */
const slotsPerCollectedId = 32;
/** Reading a key costs about as much as skipping this many slots. */
const slotsPerKey = 32;
/** How many sorted ids `trim` compares in one step. */
const idsPerStep = slotsPerStep / 8;
/** A page ends early once the total size of its keys reaches this limit. */
const keyBytesMax = 1024 * 1024;

export function* searchLeases(lessor: Lessor, index: KeyIndex, search: LeaseSearch): Steps<FoundLeases> {
  const smallest = new SmallestIds(search.after, search.countMax);
  const { interval, readable, countMax } = search;
  if (interval !== undefined && hasFewKeys(lessor, index, [interval], countMax)) {
    yield* scanKeys(lessor, index, [interval], search, smallest);
  } else if (interval === undefined && readable !== undefined && hasFewKeys(lessor, index, readable, countMax)) {
    yield* scanKeys(lessor, index, readable, search, smallest);
    // No key leads to the leases without keys, so a second scan, limited to those, adds them.
    yield* scanLeases(lessor, { ...search, withoutKeys: true }, smallest);
  } else {
    yield* scanLeases(lessor, search, smallest);
  }
  yield* smallest.trim();
  return yield* readPage(lessor, smallest, search);
}

// ── the filter ──

/** Whether a lease with these keys meets the search. */
function* matches(id: LeaseId, keys: Sequence<KeyVersion>, search: LeaseSearch, pauses: PauseCounter): Steps<boolean> {
  if (keys.length === 0) return matchesWithoutKeys(id, search);
  let hasKeyInInterval = false;
  for (const version of keys) {
    if (excludesLease(version, search)) return false;
    hasKeyInInterval ||= isInInterval(version, search);
    if (pauses.due(slotsPerKey)) yield;
  }
  return hasKeyInInterval;
}

/** Like `matches`, but does not read all keys if the newest decides. */
function* leaseMatches(lessor: Lessor, id: LeaseId, search: LeaseSearch, pauses: PauseCounter): Steps<boolean> {
  if (pauses.due(slotsPerKey)) yield;
  const [newest, another] = lessor.newestKeysOf(id, 2);
  if (newest === undefined) return matchesWithoutKeys(id, search);
  if (excludesLease(newest, search)) return false;
  if (another === undefined) return isInInterval(newest, search);
  if (search.readable === undefined && isInInterval(newest, search)) return true;
  return yield* matches(id, yield* readSortedKeys(lessor, id, pauses), search, pauses);
}

function matchesWithoutKeys(id: LeaseId, { interval, readable, isVisible }: LeaseSearch): boolean {
  if (interval !== undefined) return false;
  return readable === undefined || (isVisible?.(id) ?? true);
}

function excludesLease({ key }: KeyVersion, { withoutKeys, readable }: LeaseSearch): boolean {
  return withoutKeys || (readable !== undefined && !containsKey(readable, key));
}

function isInInterval(version: KeyVersion, { interval }: LeaseSearch): boolean {
  return interval === undefined || covers(interval, version.key);
}

function isFiltered({ interval, readable, withoutKeys }: LeaseSearch): boolean {
  return interval !== undefined || readable !== undefined || withoutKeys;
}

function* readSortedKeys(lessor: Lessor, id: LeaseId, pauses: PauseCounter): Steps<Sequence<KeyVersion>> {
  const keys = yield* listLeaseKeys(lessor, id);
  if (pauses.due(keys.length * slotsPerKey)) yield;
  return keys;
}

// ── phase 1: the scans ──

/**
 * Whether to find the leases through the keys. Every page then reads all keys in the ranges, so this is chosen only if
 * all pages together read no more than four keys for each lease in the table.
 */
function hasFewKeys(lessor: Lessor, index: KeyIndex, ranges: Ranges, countMax: number): boolean {
  const keyCount = ranges.reduce((sum, interval) => sum + index.countLive(interval), 0);
  const pageCountMax = Math.ceil(keyCount / countMax);
  return keyCount * pageCountMax <= 4 * lessor.count;
}

function* scanLeases(lessor: Lessor, search: LeaseSearch, smallest: SmallestIds): Steps<void> {
  const pauses = new PauseCounter(slotsPerStep);
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (pauses.due()) yield;
    // These tests skip most slots without reading an id or a key.
    if (!lessor.isLive(slot) || (search.withoutKeys && lessor.keyCountAt(slot) > 0)) continue;
    if (!smallest.mayInclude(lessor.idPrefixAt(slot))) continue;
    const id = lessor.idAt(slot);
    if (!isFiltered(search) || (smallest.accepts(id) && (yield* leaseMatches(lessor, id, search, pauses)))) {
      smallest.add(id);
    }
    if (smallest.isFull) yield* smallest.trim();
    if (pauses.due(slotsPerCollectedId)) yield;
  }
}

/** Collects the matching leases that have a key in `ranges`. */
function* scanKeys(
  lessor: Lessor,
  index: KeyIndex,
  ranges: Ranges,
  search: LeaseSearch,
  smallest: SmallestIds,
): Steps<void> {
  if (search.withoutKeys) return;
  const pauses = new PauseCounter(slotsPerStep);
  // Checking a lease may read all its keys, so it is not repeated for each of them.
  const checked = new Set<LeaseId>();
  for (const interval of ranges) {
    for (const { versions } of iteratePages(index, interval)) {
      for (const id of versions.filter(({ hasLease }) => hasLease).map(({ lease }) => lease)) {
        if (checked.has(id) || !smallest.accepts(id)) continue;
        checked.add(id);
        // The key that led here is in the search's interval, so only `readable` can still exclude the lease.
        if (search.readable === undefined || (yield* leaseMatches(lessor, id, search, pauses))) smallest.add(id);
        if (smallest.isFull) yield* smallest.trim();
      }
      yield;
    }
  }
}

function* iteratePages(index: KeyIndex, interval: Interval): Generator<Page> {
  let rest: Interval | undefined = interval;
  while (rest !== undefined) {
    const page: Page = index.livePage(rest, keysPerStep);
    yield page;
    rest = page.rest;
  }
}

// ── phase 2: the keys ──

/** Since the scan, a lease may have been revoked, or gained or lost keys. So each is checked again. */
function* readPage(lessor: Lessor, smallest: SmallestIds, search: LeaseSearch): Steps<FoundLeases> {
  const { ids, next } = smallest.result();
  const pauses = new PauseCounter(slotsPerStep);
  const leases: FoundLease[] = [];
  let remainingBytes = keyBytesMax;
  for (const id of ids) {
    const listed = yield* readKeysIfMatching(lessor, id, search, pauses);
    const slot = lessor.slotOf(id);
    if (listed === undefined || slot === NO_SLOT) continue;
    const keys: KeyVersion[] = [];
    for (const version of listed) {
      if (remainingBytes <= 0) break;
      remainingBytes -= version.keyLength;
      keys.push(version);
    }
    leases.push({ id, keyCount: lessor.keyCountAt(slot), withItsKeys: lessor.isKeyBoundAt(slot), keys });
    if (remainingBytes <= 0) return { leases, next: id };
  }
  return { leases, next };
}

/** Returns the keys for `FoundLease.keys`, or undefined if the lease does not meet the search. */
function* readKeysIfMatching(
  lessor: Lessor,
  id: LeaseId,
  search: LeaseSearch,
  pauses: PauseCounter,
): Steps<readonly KeyVersion[] | undefined> {
  const { interval, keysMax } = search;
  if (pauses.due((1 + keysMax) * slotsPerKey)) yield;
  const newest = lessor.newestKeysOf(id, keysMax).sort((a, b) => (a.key < b.key ? -1 : 1));
  if (!isFiltered(search)) return newest;
  const hasAllKeys = newest.length < keysMax;
  const allKeys = hasAllKeys ? newest : yield* readSortedKeys(lessor, id, pauses);
  if (!(yield* matches(id, allKeys, search, pauses))) return undefined;
  return interval === undefined ? newest : yield* firstKeysIn(interval, allKeys, keysMax, pauses);
}

function* firstKeysIn(
  interval: Interval,
  keys: Sequence<KeyVersion>,
  countMax: number,
  pauses: PauseCounter,
): Steps<KeyVersion[]> {
  const found: KeyVersion[] = [];
  for (const version of keys) {
    if (found.length >= countMax) break;
    if (covers(interval, version.key)) found.push(version);
    if (pauses.due(slotsPerKey)) yield;
  }
  return found;
}

/**
 * Collects the `countMax` smallest ids greater than `after`, from ids that arrive in any order. Its buffer holds twice
 * that many. When that is full, `trim` keeps the smaller half, and from then on no id above those is accepted.
 */
class SmallestIds {
  readonly #after: bigint;
  readonly #countMax: number;
  /** Invariant: #after < id <= #last for every collected id. */
  readonly #found: BigUint64Array<ArrayBuffer>;
  #length = 0;
  #last = 2n ** 64n - 1n;
  /** Whether ids were dropped, so that another page exists. */
  #hasMore = false;
  /** The top 52 bits of `#after` and `#last`, as returned by `Lessor.idPrefixAt`. */
  readonly #afterPrefix: number;
  #lastPrefix = Number.POSITIVE_INFINITY;

  constructor(after: LeaseId, countMax: number) {
    this.#after = BigInt.asUintN(64, after);
    this.#afterPrefix = idPrefix(this.#after);
    this.#countMax = countMax;
    this.#found = new BigUint64Array(2 * countMax);
  }

  /** Whether `add` may accept an id with this prefix. Checking first avoids allocating a bigint for most ids. */
  mayInclude(prefix: number): boolean {
    return prefix >= this.#afterPrefix && prefix <= this.#lastPrefix;
  }

  accepts(id: LeaseId): boolean {
    const unsignedId = BigInt.asUintN(64, id);
    return unsignedId > this.#after && unsignedId <= this.#last;
  }

  /** Whether `trim` must run before the next `add`. */
  get isFull(): boolean {
    return this.#length === this.#found.length;
  }

  /** Duplicates are allowed. */
  add(id: LeaseId): void {
    if (this.accepts(id)) this.#found[this.#length++] = BigInt.asUintN(64, id);
  }

  /** Returns the page of ids. Call it after a final `trim`. */
  result(): { readonly ids: BigInt64Array; readonly next: LeaseId } {
    // The ids were sorted as unsigned. This view reads the same bytes as signed, as a `LeaseId` is.
    const ids = new BigInt64Array(this.#found.buffer, 0, this.#length);
    return { ids, next: this.#hasMore ? (ids.at(-1) ?? 0n) : 0n };
  }

  /** Sorts the ids, removes duplicates and keeps the `countMax` smallest. */
  *trim(): Steps<void> {
    const found = this.#found.subarray(0, this.#length).sort();
    let length = 0;
    const pauses = new PauseCounter(idsPerStep);
    for (const id of found) {
      if (length === 0 || id !== found[length - 1]) found[length++] = id;
      if (pauses.due()) yield;
    }
    this.#length = Math.min(length, this.#countMax);
    if (length <= this.#countMax) return;
    this.#hasMore = true;
    this.#last = found[this.#countMax - 1] as bigint;
    this.#lastPrefix = idPrefix(this.#last);
  }
}

function idPrefix(id: bigint): number {
  return Number(id >> 12n);
}
