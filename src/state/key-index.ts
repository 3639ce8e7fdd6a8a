/**
 * Keys and their remaining versions, in memory. Owns the versions and their order; kv.ts defines put and delete. A key is either live (its
 * newest version is a value) or dead (a tombstone, kept for history), so that reads of the present never walk over the past.
 */
import { assert } from '../base/assert.ts';
import { type ByteString, byteString } from '../base/bytes.ts';
import { SortedSlots } from '../base/sorted-slots.ts';
import { workOfValue } from '../base/steps.ts';
import type { Place } from './blocks.ts';
import type { KeyBatch } from './key-batch.ts';
import { KeyLookup } from './key-lookup.ts';
import type { KeyTable } from './key-table.ts';
import type { KeySlot, KeyVersion, VersionContent } from './key-version.ts';
import { Queues } from './queues.ts';

/** Keys in [from, to); without `to`, up to the end. */
export interface Interval {
  readonly from: ByteString;
  readonly to: ByteString | undefined;
}

/** The interval of a request. An empty end selects the key alone; the byte 0, all from the key on; others, [key, end). */
export function intervalOf(key: ByteString, rangeEnd: ByteString): Interval {
  if (rangeEnd === '') return { from: key, to: `${key}\0` };
  return { from: key, to: rangeEnd === '\0' ? undefined : rangeEnd };
}

/** Whether `key` lies in the interval. */
export function covers(interval: Interval, key: ByteString): boolean {
  return key >= interval.from && (interval.to === undefined || key < interval.to);
}

/** A change takes about as long as so many reads. */
const readsPerChange = 16;
/** Keys read at a time by those who read them all. */
const pageKeys = 512;

/** Some values of an interval in key order, and the part of it that is left to read. */
export interface Page {
  readonly versions: readonly KeyVersion[];
  readonly rest: Interval | undefined;
}

/** What a search for a key has found; valid until that key changes. */
export interface Sought {
  readonly hash: number;
  readonly newest: KeyVersion | undefined;
}

export class KeyIndex {
  readonly keys: KeyTable;
  readonly #all: KeyLookup;
  readonly #live: SortedSlots;
  readonly #dead: SortedSlots;
  readonly queues = new Queues();
  /** Grows with all work on keys: by one for a small change, less for a read. */
  work = 0;

  /** `seed` as for `HashedSlots`. */
  constructor(keys: KeyTable, seed = 0) {
    this.keys = keys;
    this.#live = new SortedSlots(keys);
    this.#dead = new SortedSlots(keys);
    this.#all = new KeyLookup(keys, this.#live, this.#dead, seed);
  }

  /** Number of live keys. */
  get liveCount(): number {
    return this.#live.size;
  }

  /** The newest version of a key, unless that is a tombstone. */
  live(key: Uint8Array): KeyVersion | undefined {
    const newest = this.newest(key);
    return newest === undefined || newest.version === 0 ? undefined : newest;
  }

  /** The newest version of a key, if it has any. */
  newest(key: Uint8Array): KeyVersion | undefined {
    return this.seek(key).newest;
  }

  /** The same for a key that is about to change. */
  seek(key: Uint8Array): Sought {
    const hash = this.#all.hashOf(key);
    const slot = this.#all.find(key, hash);
    return { hash, newest: slot < 0 ? undefined : this.keys.newest(slot) };
  }

  /** Adds the newest version of a key, after `before` if it has any. `hash`: that of `seek`, if it is known. */
  append(before: KeyVersion | undefined, content: VersionContent, compacted: number, hash?: number): Place {
    this.work += workOfValue(content.value.length);
    assert(
      fits(before, content, compacted),
      'K2: versions of a key come in order, each one more, and only a live key is deleted',
    );
    const isLive = content.version > 0;
    const wasLive = before !== undefined && before.version > 0;
    const slot = before === undefined ? this.keys.newSlot() : before.slot;
    const place = this.keys.add(slot, content);
    if (before !== undefined && wasLive === isLive) return place;
    const key = byteString(content.key);
    if (before === undefined) this.#all.add(slot, hash ?? this.#all.hashOf(content.key));
    else (wasLive ? this.#live : this.#dead).delete(key, slot);
    (isLive ? this.#live : this.#dead).add(key, slot);
    if (isLive) this.queues.born(key, slot, content.createRevision);
    else if (wasLive) this.queues.ended(key, before.createRevision);
    return place;
  }

  /** Enters the first `count` keys of an image's batch. They ascend, and their slots from 0. None is found before `restored`. */
  restore({ first, newest, dead }: KeyBatch, count: number): void {
    this.keys.restore(first, newest, count);
    let next = first;
    for (const slot of dead) {
      this.#live.append(next, slot);
      next = slot + 1;
      this.#dead.append(slot, next);
    }
    this.#live.append(next, first + count);
  }

  restored(): void {
    this.#all.restored();
  }

  /** As in `KeyLookup`. */
  hashMore(keysMax: number): boolean {
    return this.#all.hashMore(keysMax);
  }

  /** Removes the oldest `count` versions of a key; a dead key disappears with its last one. */
  forget(slot: KeySlot, count: number): void {
    const newest = this.keys.newest(slot);
    const isGone = count === this.keys.count(slot);
    assert(!isGone || newest.version === 0, 'K6: a live key keeps its newest version');
    if (isGone) {
      this.#dead.delete(newest.key, slot);
      this.#all.delete(slot);
    }
    this.keys.forget(slot, count);
  }

  /** The newest versions of the first `count` keys from `from` on, live and dead, ascending. */
  newestFrom(from: ByteString, count: number): KeyVersion[] {
    const versions: KeyVersion[] = [];
    for (const slots of [this.#live, this.#dead]) {
      const end = versions.length + count;
      slots.scan(from, undefined, (slot) => versions.push(this.keys.newest(slot)) < end);
    }
    return sortedByKey(versions).slice(0, count);
  }

  countLive(interval: Interval): number {
    return this.#live.count(interval.from, interval.to);
  }

  /** The newest values of the interval's first `keysMax` live keys. */
  livePage({ from, to }: Interval, keysMax: number): Page {
    const versions: KeyVersion[] = [];
    this.#live.scan(from, to, (slot) => versions.push(this.keys.newest(slot)) < keysMax);
    this.work += versions.length / readsPerChange;
    const last = versions.length < keysMax ? undefined : versions[versions.length - 1];
    return { versions, rest: last === undefined ? undefined : { from: `${last.key}\0`, to } };
  }

  /** All live keys, ascending, read a page at a time: they may change in between. */
  *liveVersions(): Generator<KeyVersion> {
    let rest: Interval | undefined = { from: '', to: undefined };
    while (rest !== undefined) {
      const page: Page = this.livePage(rest, pageKeys);
      yield* page.versions;
      rest = page.rest;
    }
  }

  /** The values that the interval's first keys, about `keysMax`, had at the end of `revision`. */
  pageAt({ from, to }: Interval, revision: number, keysMax: number): Page {
    const { keys } = this;
    const [live, dead] = [this.#live, this.#dead].map((all) => {
      const slots: KeySlot[] = [];
      all.scan(from, to, (slot) => slots.push(slot) < keysMax);
      return slots;
    }) as [KeySlot[], KeySlot[]];
    // Both lists are complete up to the smaller end of a full one.
    const ends = [live, dead].flatMap(({ [keysMax - 1]: last }) => (last === undefined ? [] : keys.keyOf(last)));
    const end = ends.sort()[0];
    const valuesOf = (slots: readonly KeySlot[]): KeyVersion[] => {
      const versions: KeyVersion[] = [];
      for (const slot of slots) {
        const version = end !== undefined && keys.compare(slot, end, 0) > 0 ? undefined : keys.valueAt(slot, revision);
        if (version !== undefined) versions.push(version);
      }
      return versions;
    };
    const versions = mergeByKey(valuesOf(live), valuesOf(dead));
    this.work += (live.length + dead.length) / readsPerChange;
    return { versions, rest: end === undefined ? undefined : { from: `${end}\0`, to } };
  }

  /** The value that a key had at the end of `revision`, if any. */
  valueAt(key: Uint8Array, revision: number): KeyVersion | undefined {
    const newest = this.newest(key);
    return newest === undefined ? undefined : this.keys.valueAt(newest.slot, revision);
  }
}

/**
 * Whether a version may follow the newest of its key: it is later and its number is one higher, or it is a tombstone after a value. A
 * key's oldest version may have any number up to the compacted revision; after that, it must be the first put.
 */
export function fits(
  before: KeyVersion | undefined,
  next: Pick<VersionContent, 'modRevision' | 'sub' | 'version'>,
  compacted: number,
): boolean {
  if (before === undefined) return next.modRevision <= compacted || next.version === 1;
  const { modRevision, version } = before;
  const isLater = modRevision < next.modRevision || (modRevision === next.modRevision && before.sub < next.sub);
  const wanted = version > 0 && next.version > 0 ? version + 1 : 1;
  return isLater && (next.version === 0 ? version > 0 : next.version === wanted);
}

/** Merges two lists of different keys. */
function mergeByKey(a: readonly KeyVersion[], b: readonly KeyVersion[]): readonly KeyVersion[] {
  if (b.length === 0) return a;
  return sortedByKey([...a, ...b]);
}

function sortedByKey(versions: readonly KeyVersion[]): KeyVersion[] {
  return versions
    .map((version) => ({ key: version.key, version }))
    .sort((x, y) => (x.key < y.key ? -1 : 1))
    .map(({ version }) => version);
}
