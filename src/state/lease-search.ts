/**
 * Finds leases page by page, in the order of their ids without a sign, which is that of their hexadecimal digits. Each page is a pass of
 * its own, in steps between which leases come and go. One that lives all the time keeps its slot and its id, so it is found once (L15).
 */
import { NO_SLOT } from '../base/id-table.ts';
import { keysPerStep, Pauses, type Steps } from '../base/steps.ts';
import type { LeaseId } from './command.ts';
import type { Interval, KeyIndex, Page } from './key-index.ts';
import type { KeyVersion } from './key-version.ts';
import type { Lessor } from './lessor.ts';

export interface LeaseSearch {
  /** Only leases with a key in there. */
  readonly keys: Interval | undefined;
  /** Only ids behind this one; 0 is before all. */
  readonly after: LeaseId;
  readonly countMax: number;
  readonly withoutKeys: boolean;
  /** Keys to return of each lease. */
  readonly keysMax: number;
}

export interface FoundLease {
  readonly id: LeaseId;
  readonly keyCount: number;
  /** It ends with its last key. */
  readonly withItsKeys: boolean;
  /** Some of its keys, or of those in the interval; ascending. */
  readonly keys: readonly KeyVersion[];
}

export interface FoundLeases {
  readonly leases: readonly FoundLease[];
  /** `after` of the next page; 0: this was the last. */
  readonly next: LeaseId;
}

/** Takes a tenth of a millisecond. */
const slotsPerStep = 8_192;
/** To take an id is as much work as to pass so many slots. */
const takingWork = 32;
/** A page ends with the lease whose keys reach this. */
const keyBytesMax = 1024 * 1024;

export function* findingLeases(lessor: Lessor, index: KeyIndex, search: LeaseSearch): Steps<FoundLeases> {
  const { keys, withoutKeys, keysMax } = search;
  const first = new FirstIds(search.after, search.countMax);
  yield* keys === undefined ? passingLeases(lessor, withoutKeys, first) : passingKeys(index, keys, first);
  yield* first.shortening();
  const { ids, next } = first.end();
  const listed = keys === undefined ? undefined : yield* listingKeys(index, keys, ids, keysMax);
  const pauses = new Pauses(keysPerStep);
  const leases: FoundLease[] = [];
  let roomBytes = keyBytesMax;
  for (const id of ids) {
    if (pauses.due(1 + keysMax)) yield true;
    const slot = lessor.slotOf(id);
    const found = listed?.get(id) ?? lessor.newestKeysOf(id, keysMax).sort((a, b) => (a.key < b.key ? -1 : 1));
    const keyCount = slot === NO_SLOT ? 0 : lessor.keyCountAt(slot);
    if (slot === NO_SLOT || (withoutKeys && keyCount > 0) || (listed !== undefined && found.length === 0)) continue;
    const shown = found.filter(({ keyLength }) => {
      const fits = roomBytes > 0;
      if (fits) roomBytes -= keyLength;
      return fits;
    });
    leases.push({ id, keyCount, withItsKeys: lessor.endsWithKeysAt(slot), keys: shown });
    if (roomBytes <= 0) return { leases, next: id };
  }
  return { leases, next };
}

function* passingLeases(lessor: Lessor, withoutKeys: boolean, first: FirstIds): Steps<void> {
  const pauses = new Pauses(slotsPerStep);
  for (let slot = 0; slot < lessor.slotCount; slot++) {
    if (pauses.due()) yield true;
    if (!lessor.isLive(slot) || (withoutKeys && lessor.keyCountAt(slot) > 0)) continue;
    if (!first.mayTake(lessor.idStartAt(slot))) continue;
    first.add(lessor.idAt(slot));
    if (first.isFull) yield* first.shortening();
    if (pauses.due(takingWork)) yield true;
  }
}

function* passingKeys(index: KeyIndex, keys: Interval, first: FirstIds): Steps<void> {
  for (const { versions } of pagesOf(index, keys)) {
    for (const version of versions) {
      if (version.hasLease) first.add(version.lease);
      if (first.isFull) yield* first.shortening();
    }
    yield true;
  }
}

/** The first keys in the interval of each lease. */
function* listingKeys(
  index: KeyIndex,
  keys: Interval,
  ids: BigInt64Array,
  keysMax: number,
): Steps<ReadonlyMap<LeaseId, readonly KeyVersion[]>> {
  const found = new Map<LeaseId, KeyVersion[]>();
  for (const id of ids) found.set(id, []);
  for (const { versions } of pagesOf(index, keys)) {
    for (const version of versions) {
      const list = version.hasLease ? found.get(version.lease) : undefined;
      if (list !== undefined && list.length < keysMax) list.push(version);
    }
    yield true;
  }
  return found;
}

function* pagesOf(index: KeyIndex, keys: Interval): Generator<Page> {
  let rest: Interval | undefined = keys;
  while (rest !== undefined) {
    const page: Page = index.livePage(rest, keysPerStep);
    yield page;
    rest = page.rest;
  }
}

/** The first ids behind a given one, out of any number in any order. */
class FirstIds {
  readonly #after: bigint;
  readonly #countMax: number;
  /** Above `#after`, and none above `#last`. */
  readonly #found: BigUint64Array<ArrayBuffer>;
  #length = 0;
  #last = 2n ** 64n - 1n;
  /** Ids were left out. */
  #more = false;
  /** The starts of the ids above, as of `Lessor.idStartAt`. */
  readonly #afterStart: number;
  #lastStart = Number.POSITIVE_INFINITY;

  constructor(after: LeaseId, countMax: number) {
    this.#after = BigInt.asUintN(64, after);
    this.#afterStart = startOf(this.#after);
    this.#countMax = countMax;
    this.#found = new BigUint64Array(2 * countMax);
  }

  /** A quick look, which spares a million bigints. */
  mayTake(idStart: number): boolean {
    return idStart >= this.#afterStart && idStart <= this.#lastStart;
  }

  /** It must be shortened before the next id. */
  get isFull(): boolean {
    return this.#length === this.#found.length;
  }

  /** The same id may come again. */
  add(id: LeaseId): void {
    const place = BigInt.asUintN(64, id);
    if (place <= this.#after || place > this.#last) return;
    this.#found[this.#length++] = place;
  }

  /** Once it is shortened, and no more are added. */
  end(): { readonly ids: BigInt64Array; readonly next: LeaseId } {
    const ids = new BigInt64Array(this.#found.buffer, 0, this.#length);
    return { ids, next: this.#more ? (ids.at(-1) ?? 0n) : 0n };
  }

  /** Sorts what was found, and keeps the first ones. */
  *shortening(): Steps<void> {
    const found = this.#found.subarray(0, this.#length).sort();
    let length = 0;
    const pauses = new Pauses(slotsPerStep / 8);
    for (const id of found) {
      if (length === 0 || id !== found[length - 1]) found[length++] = id;
      if (pauses.due()) yield true;
    }
    this.#length = Math.min(length, this.#countMax);
    if (length <= this.#countMax) return;
    this.#more = true;
    this.#last = found[this.#countMax - 1] as bigint;
    this.#lastStart = startOf(this.#last);
  }
}

function startOf(id: bigint): number {
  return Number(id >> 12n);
}
