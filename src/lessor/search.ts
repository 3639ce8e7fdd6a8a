/**
 * Searches leases page by page, ordered by unsigned id. Each page is a separate scan, which yields so that leases can
 * be granted and revoked meanwhile. A lease that is never revoked keeps its slot and id, so it is returned exactly
 * once.
 * Invariants: L15 (each lease is listed once).
 */
import { NO_SLOT } from '../base/collections/id-table.ts';
import { keysPerStep, PauseCounter, type Steps } from '../base/steps.ts';
import type { LeaseId } from '../store/commands/command.ts';
import type { Interval, KeyIndex, Page } from '../store/mvcc/key-index.ts';
import type { KeyVersion } from '../store/mvcc/memory/key-version.ts';
import type { Lessor } from './lessor.ts';

export interface LeaseSearch {
  /** Selects only leases with a key in this interval. */
  readonly keys: Interval | undefined;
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
  /** Up to `keysMax` of the lease's keys, in ascending order. If the search has an interval, only keys in it. */
  readonly keys: readonly KeyVersion[];
}

export interface FoundLeases {
  readonly leases: readonly FoundLease[];
  /** The `after` value for the next page, or 0 if this page is the last. */
  readonly next: LeaseId;
}

/** A scan yields to other work after this many slots, which take about 0.1 ms. */
const slotsPerStep = 8_192;
/** Collecting one id costs about as much as skipping this many slots. */
const slotsPerCollectedId = 32;
/** A page ends early once the total size of its keys reaches this limit. */
const keyBytesMax = 1024 * 1024;

export function* searchLeases(lessor: Lessor, index: KeyIndex, search: LeaseSearch): Steps<FoundLeases> {
  const { keys: interval, withoutKeys, keysMax } = search;
  const smallest = new SmallestIds(search.after, search.countMax);
  yield* interval === undefined ? scanLeases(lessor, withoutKeys, smallest) : scanKeys(index, interval, smallest);
  yield* smallest.trim();
  const { ids, next } = smallest.result();
  const keysByLease = interval === undefined ? undefined : yield* listKeysByLease(index, interval, ids, keysMax);
  const pauses = new PauseCounter(keysPerStep);
  const leases: FoundLease[] = [];
  let remainingBytes = keyBytesMax;
  for (const id of ids) {
    if (pauses.due(1 + keysMax)) yield;
    // Since the scan, the lease may have been revoked, gained a key, or lost its keys in the interval.
    const slot = lessor.slotOf(id);
    if (slot === NO_SLOT) continue;
    const keyCount = lessor.keyCountAt(slot);
    const keysInInterval = keysByLease?.get(id);
    if ((withoutKeys && keyCount > 0) || keysInInterval?.length === 0) continue;
    const keys: KeyVersion[] = [];
    for (const version of keysInInterval ?? lessor.newestKeysOf(id, keysMax).sort((a, b) => (a.key < b.key ? -1 : 1))) {
      if (remainingBytes <= 0) break;
      remainingBytes -= version.keyLength;
      keys.push(version);
    }
    leases.push({ id, keyCount, withItsKeys: lessor.isKeyBoundAt(slot), keys });
    if (remainingBytes <= 0) return { leases, next: id };
  }
  return { leases, next };
}

function* scanLeases(lessor: Lessor, withoutKeys: boolean, smallest: SmallestIds): Steps<void> {
  const pauses = new PauseCounter(slotsPerStep);
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (pauses.due()) yield;
    if (!lessor.isLive(slot) || (withoutKeys && lessor.keyCountAt(slot) > 0)) continue;
    if (!smallest.mayInclude(lessor.idPrefixAt(slot))) continue;
    smallest.add(lessor.idAt(slot));
    if (smallest.isFull) yield* smallest.trim();
    if (pauses.due(slotsPerCollectedId)) yield;
  }
}

function* scanKeys(index: KeyIndex, interval: Interval, smallest: SmallestIds): Steps<void> {
  for (const { versions } of iteratePages(index, interval)) {
    for (const version of versions) {
      if (version.hasLease) smallest.add(version.lease);
      if (smallest.isFull) yield* smallest.trim();
    }
    yield;
  }
}

/** Returns up to `keysMax` keys in the interval for each of the leases. */
function* listKeysByLease(
  index: KeyIndex,
  interval: Interval,
  ids: BigInt64Array,
  keysMax: number,
): Steps<ReadonlyMap<LeaseId, readonly KeyVersion[]>> {
  const found = new Map<LeaseId, KeyVersion[]>();
  for (const id of ids) found.set(id, []);
  for (const { versions } of iteratePages(index, interval)) {
    for (const version of versions) {
      const list = version.hasLease ? found.get(version.lease) : undefined;
      if (list !== undefined && list.length < keysMax) list.push(version);
    }
    yield;
  }
  return found;
}

function* iteratePages(index: KeyIndex, interval: Interval): Generator<Page> {
  let rest: Interval | undefined = interval;
  while (rest !== undefined) {
    const page: Page = index.livePage(rest, keysPerStep);
    yield page;
    rest = page.rest;
  }
}

/** Collects the `countMax` smallest ids greater than `after`, from ids that arrive in any order. */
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

  /** Whether `trim` must run before the next `add`. */
  get isFull(): boolean {
    return this.#length === this.#found.length;
  }

  /** Adds an id. Duplicates are allowed. */
  add(id: LeaseId): void {
    const unsignedId = BigInt.asUintN(64, id);
    if (unsignedId <= this.#after || unsignedId > this.#last) return;
    this.#found[this.#length++] = unsignedId;
  }

  /** Returns the page of ids. Call it after a final `trim`. */
  result(): { readonly ids: BigInt64Array; readonly next: LeaseId } {
    const ids = new BigInt64Array(this.#found.buffer, 0, this.#length);
    return { ids, next: this.#hasMore ? (ids.at(-1) ?? 0n) : 0n };
  }

  /** Sorts the ids, removes duplicates and keeps the `countMax` smallest. */
  *trim(): Steps<void> {
    const found = this.#found.subarray(0, this.#length).sort();
    let length = 0;
    const pauses = new PauseCounter(slotsPerStep / 8);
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
