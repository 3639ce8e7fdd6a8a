/**
 * Finds keys, like etcd's treeIndex. Its structures hold only slots, for which `KeyTable` has the keys and versions.
 *
 * A hash table finds a single key, and two trees find ranges. A key is *live* if its newest version is a value, and
 * *dead* if that is a tombstone, whose `version` is 0. Dead keys stay until compaction, for reads at older revisions.
 * They have a tree of their own, so that reads at the current revision never scan them.
 *
 * A long range is read in pages. `${key}\0` is the first possible key after `key`, and so begins the next page. A
 * tree's `scan` continues for as long as its callback returns true.
 * Invariants: K2 (one revision per modifying command), K6 (exact reads at retained revisions).
 */

import { assert } from '../../../base/assert.ts';
import { type ByteString, byteString } from '../../../base/bytes.ts';
import { SlotHashTable } from '../../../base/collections/slot-hash-table.ts';
import { SlotTree } from '../../../base/collections/slot-tree.ts';
import { valueCost } from '../../../base/steps.ts';
import type { KeyBatch } from '../load/key-batch.ts';
import { LockIndex } from './lock-index.ts';
import { keyStartAt } from './memory/block.ts';
import type { VersionAddress } from './memory/blocks.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { KeySlot, KeyVersion, VersionContent } from './memory/key-version.ts';
import { QueueCache } from './queue-cache.ts';

/** Keys in [from, to); without `to`, up to the end. */
export interface Interval {
  readonly from: ByteString;
  readonly to: ByteString | undefined;
}

/** Converts a request's range. An empty `rangeEnd` selects only `key`, and one zero byte all keys from `key` on. */
export function toInterval(key: ByteString, rangeEnd: ByteString): Interval {
  if (rangeEnd === '') return { from: key, to: `${key}\0` };
  return { from: key, to: rangeEnd === '\0' ? undefined : rangeEnd };
}

export interface RequestRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export function requestInterval({ key, rangeEnd }: RequestRange): Interval {
  return toInterval(byteString(key), byteString(rangeEnd));
}

export function isNonEmpty({ from, to }: Interval): boolean {
  return to === undefined || from < to;
}

export function covers(interval: Interval, key: ByteString): boolean {
  return key >= interval.from && (interval.to === undefined || key < interval.to);
}

/** One change costs about as much as this many reads. */
const readsPerChange = 16;
/** Page size for full scans. */
const pageKeys = 512;

/** A page of versions in key order, and the unread rest of the interval. */
export interface Page {
  readonly versions: readonly KeyVersion[];
  readonly rest: Interval | undefined;
}

/** A key's hash and newest version. Valid until the key changes. */
export interface SeekResult {
  readonly hash: number;
  readonly newest: KeyVersion | undefined;
}

export class KeyIndex {
  readonly keys: KeyTable;
  readonly #lookup: SlotHashTable;
  readonly #live: SlotTree;
  readonly #dead: SlotTree;
  /** Two further indexes speed up the queries for locks: `locks` in key order, and `queues` in order of creation. */
  readonly locks: LockIndex;
  readonly queues = new QueueCache();
  /** A running count of work, to decide when to yield. Writing a value below 2 KiB adds 1, and a read adds less. */
  work = 0;

  /** `seed` is the hash seed (see `SlotHashTable`). */
  constructor(keys: KeyTable, seed = 0) {
    this.keys = keys;
    this.#live = new SlotTree(keys);
    this.#dead = new SlotTree(keys);
    this.locks = new LockIndex(keys);
    this.#lookup = new SlotHashTable(keys, seed);
  }

  get liveCount(): number {
    return this.#live.size;
  }

  /** The newest version of a key, unless that is a tombstone. */
  live(key: Uint8Array): KeyVersion | undefined {
    const newest = this.newest(key);
    return newest === undefined || newest.version === 0 ? undefined : newest;
  }

  newest(key: Uint8Array): KeyVersion | undefined {
    return this.seek(key).newest;
  }

  /** Like `newest`, but also returns the key's hash for a following `append`. */
  seek(key: Uint8Array): SeekResult {
    const hash = this.#lookup.hash(key);
    const slot = this.#lookup.find(key, hash);
    return { hash, newest: slot < 0 ? undefined : this.keys.newest(slot) };
  }

  /**
   * Adds a version to a key. `previous` is its current newest version, if any, and `compacted` the compacted revision.
   * `hash` may be passed from `seek`.
   */
  append(previous: KeyVersion | undefined, content: VersionContent, compacted: number, hash?: number): VersionAddress {
    this.work += valueCost(content.value.length);
    assert(
      isValidSuccessor(previous, content, compacted, content.key.length),
      'K2: a version must be a valid successor of the previous one',
    );
    const isLive = content.version > 0;
    const wasLive = previous !== undefined && previous.version > 0;
    const slot = previous === undefined ? this.keys.newSlot() : previous.slot;
    const address = this.keys.add(slot, content);
    if (content.lease !== 0n || previous?.hasLease === true) this.locks.onChanged(slot, previous, content);
    if (previous !== undefined && wasLive === isLive) return address;
    // The key is new, or moves between the trees because it was deleted or created again.
    const key = byteString(content.key);
    if (previous === undefined) this.#lookup.add(slot, hash ?? this.#lookup.hash(content.key));
    else (wasLive ? this.#live : this.#dead).delete(key, slot);
    (isLive ? this.#live : this.#dead).add(key, slot);
    if (isLive) this.queues.onCreated(key, slot, content.createRevision);
    else if (wasLive) this.queues.onDeleted(key, previous.createRevision);
    return address;
  }

  /** Adds the first `count` keys of a loaded batch. Keys must ascend, with slots consecutive from 0. */
  restore({ first, count, newest, dead }: KeyBatch): void {
    this.keys.restore(first, newest, count);
    for (let slot = first; slot < first + count; slot++) {
      const version = this.keys.newest(slot);
      const { block, at, keyLength } = version;
      this.locks.restore(slot, version);
      // The hash table reads the key's bytes in place, in the version's block.
      this.#lookup.restore(slot, block.bytes, keyStartAt(block, at), keyLength, block.view);
    }
    // `SlotTree.append` takes a range of slots [from, to). `dead` ascends, and the slots between two of them are live.
    let next = first;
    for (const slot of dead) {
      this.#live.append(next, slot);
      next = slot + 1;
      this.#dead.append(slot, next);
    }
    this.#live.append(next, first + count);
  }

  /** Fills the hash table after the last `restore`. Lookups work only afterwards. Yields work units. */
  finishRestore(): Generator<number, void> {
    return this.#lookup.finishRestore(this.keys.slotCount);
  }

  /** Removes the oldest `count` versions of a key; a dead key disappears with its last one. */
  removeOldest(slot: KeySlot, count: number): void {
    const newest = this.keys.newest(slot);
    const removesKey = count === this.keys.count(slot);
    assert(!removesKey || newest.version === 0, 'K6: a live key must keep its newest version');
    if (removesKey) {
      this.#dead.delete(newest.key, slot);
      this.#lookup.delete(slot);
    }
    this.keys.removeOldest(slot, count);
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

  /** Yields the newest versions of the live keys with the prefix, and then of the dead ones. No key may change. */
  *newestWithPrefix(prefix: ByteString): Generator<KeyVersion> {
    for (const tree of [this.#live, this.#dead]) {
      for (let from: ByteString | undefined = prefix; from !== undefined;) {
        const page: KeyVersion[] = [];
        tree.scan(from, undefined, (slot) => {
          const newest = this.keys.newest(slot);
          return newest.key.startsWith(prefix) && page.push(newest) < pageKeys;
        });
        from = page.length < pageKeys ? undefined : `${(page.at(-1) as KeyVersion).key}\0`;
        yield* page;
      }
    }
  }

  countLive(interval: Interval): number {
    return this.#live.count(interval.from, interval.to);
  }

  /** The slots of the interval's live and dead keys; undefined if there are more than `countMax`. */
  slots({ from, to }: Interval, countMax: number): KeySlot[] | undefined {
    if (this.#live.count(from, to) + this.#dead.count(from, to) > countMax) return undefined;
    const slots: KeySlot[] = [];
    for (const tree of [this.#live, this.#dead]) tree.scan(from, to, (slot) => slots.push(slot) > 0);
    return slots;
  }

  /** The newest values of the interval's first `keysMax` live keys. */
  livePage({ from, to }: Interval, keysMax: number): Page {
    const versions: KeyVersion[] = [];
    this.#live.scan(from, to, (slot) => versions.push(this.keys.newest(slot)) < keysMax);
    this.work += versions.length / readsPerChange;
    const last = versions.length < keysMax ? undefined : versions[versions.length - 1];
    return { versions, rest: last === undefined ? undefined : { from: `${last.key}\0`, to } };
  }

  /** Yields all live keys in order. They are read a page at a time, and may change between pages. */
  *liveVersions(): Generator<KeyVersion> {
    let rest: Interval | undefined = { from: '', to: undefined };
    while (rest !== undefined) {
      const page: Page = this.livePage(rest, pageKeys);
      yield* page.versions;
      rest = page.rest;
    }
  }

  /**
   * Reads a page of about `keysMax` keys as of `revision`. A key that is dead now may have had a value then, so both
   * trees are read.
   */
  pageAt({ from, to }: Interval, revision: number, keysMax: number): Page {
    const { keys } = this;
    const [live, dead] = [this.#live, this.#dead].map((tree) => {
      const slots: KeySlot[] = [];
      tree.scan(from, to, (slot) => slots.push(slot) < keysMax);
      return slots;
    }) as [KeySlot[], KeySlot[]];
    // If a tree has filled its list, it may have more keys, which could precede some in the other list. So the page
    // ends at the lowest key at which a list was cut off.
    const lastSlots = [live[keysMax - 1], dead[keysMax - 1]].filter((slot) => slot !== undefined);
    const [end] = lastSlots.map((slot) => keys.keyAt(slot)).sort();
    const readValues = (slots: readonly KeySlot[]): KeyVersion[] => {
      const versions: KeyVersion[] = [];
      for (const slot of slots) {
        const isAfterEnd = end !== undefined && keys.compare(slot, end, 0) > 0;
        const version = isAfterEnd ? undefined : keys.valueAt(slot, revision);
        if (version !== undefined) versions.push(version);
      }
      return versions;
    };
    const [liveKeyValues, deadKeyValues] = [readValues(live), readValues(dead)];
    const versions = deadKeyValues.length === 0 ? liveKeyValues : sortedByKey([...liveKeyValues, ...deadKeyValues]);
    this.work += (live.length + dead.length) / readsPerChange;
    return { versions, rest: end === undefined ? undefined : { from: `${end}\0`, to } };
  }

  /** The value that a key had at the end of `revision`, if any. */
  valueAt(key: Uint8Array, revision: number): KeyVersion | undefined {
    const newest = this.newest(key);
    return newest === undefined ? undefined : this.keys.valueAt(newest.slot, revision);
  }
}

/** Whether `next` may follow `previous` in a key's history. `previous` is undefined for its oldest retained version. */
export function isValidSuccessor(
  previous: KeyVersion | undefined,
  next: Pick<VersionContent, 'modRevision' | 'sub' | 'version'>,
  compacted: number,
  keyLength: number,
): boolean {
  // No client can write the empty key. It has only the tombstones that mark gaps in the history (`skip.ts`).
  if (keyLength === 0) return next.version === 0;
  // A key begins with its first put, unless compaction has removed that.
  if (previous === undefined) return next.modRevision <= compacted || next.version === 1;
  const { modRevision, version } = previous;
  const isLater = modRevision < next.modRevision || (modRevision === next.modRevision && previous.sub < next.sub);
  // Only a live key can be deleted. A put counts on, which after a tombstone gives 1.
  return isLater && (next.version === 0 ? version > 0 : next.version === version + 1);
}

export function sortedByKey(versions: readonly KeyVersion[]): KeyVersion[] {
  return versions
    .map((version) => ({ key: version.key, version }))
    .sort((x, y) => (x.key < y.key ? -1 : 1))
    .map(({ version }) => version);
}
