/**
 * Maps each key's slot to the addresses of its retained versions in `Blocks`. A key's versions have indexes from 0, the
 * oldest. The newest address is stored by itself, and the older ones in a list, so a key with one version takes only
 * four bytes, and each further version about eight. The table is off-heap. `KeyIndex` maps keys to slots.
 * Invariants: D3 (replay is idempotent), K6 (exact reads at retained revisions), S5 (growth stops before space runs
 * out).
 */
import { assert } from '../../../../base/assert.ts';
import type { ByteString } from '../../../../base/bytes.ts';
import { Int32Column } from '../../../../base/collections/columns.ts';
import { NumberLists } from '../../../../base/collections/number-lists.ts';
import { type KeyMatcher, slotsMax } from '../../../../base/collections/slot-hash-table.ts';
import type { SlotKeys } from '../../../../base/collections/slot-tree-leaf.ts';
import { compareKeyAt, hasKeyAt } from './block.ts';
import { Blocks, deletionBytes, type VersionAddress, wordOffset } from './blocks.ts';
import type { KeySlot, KeyVersion, VersionContent } from './key-version.ts';

/** About the size of a small key. `availableBytes` uses it to express the number of free slots in bytes. */
const slotBytes = 128;

export class KeyTable implements SlotKeys, KeyMatcher {
  readonly blocks = new Blocks();
  /** The address of each key's newest version, or 0 for a free slot. */
  readonly #newest = new Int32Column();
  /** The handle in `#lists` of each key's older versions. For a free slot, the next free slot plus 1. */
  readonly #older = new Int32Column();
  readonly #lists = new NumberLists();
  /** The free slots form a linked list through `#older`. This is the first of them plus 1, or 0 if there is none. */
  #freeHead = 0;
  #slotCount = 0;
  #keyCount = 0;
  /** The space needed to write a tombstone for every key. */
  #deletionBytes = 0;

  /** Exclusive upper bound of all slots allocated so far. */
  get slotCount(): number {
    return this.#slotCount;
  }

  /**
   * How much the store can grow before it runs out of addresses or slots. Space for tombstones is reserved, so deletes
   * never fail (S5).
   */
  get availableBytes(): number {
    return Math.min(this.blocks.availableBytes - this.#deletionBytes, (slotsMax - this.#keyCount) * slotBytes);
  }

  /** Allocates a slot. The caller must add a version immediately. */
  newSlot(): KeySlot {
    if (this.#freeHead === 0) return this.#slotCount++;
    const slot = this.#freeHead - 1;
    this.#freeHead = this.#older.get(slot);
    this.#older.set(slot, 0);
    return slot;
  }

  isFree(slot: KeySlot): boolean {
    return this.#newestAddress(slot) === 0;
  }

  /** The slot must be occupied. */
  newest(slot: KeySlot): KeyVersion {
    return this.blocks.at(this.#newestAddress(slot));
  }

  /** Number of a key's versions; 0 for a free slot. */
  count(slot: KeySlot): number {
    return this.isFree(slot) ? 0 : this.#lists.length(this.#older.get(slot)) + 1;
  }

  #addressAt(slot: KeySlot, index: number): VersionAddress {
    const older = this.#older.get(slot);
    return index === this.#lists.length(older) ? this.#newestAddress(slot) : this.#lists.at(older, index);
  }

  versionAt(slot: KeySlot, index: number): KeyVersion {
    return this.blocks.at(this.#addressAt(slot, index));
  }

  /** Index of a key's first version after (revision, sub), or after the whole revision if `sub` is omitted. */
  firstAfter(slot: KeySlot, revision: number, sub = Number.MAX_SAFE_INTEGER): number {
    let low = 0;
    let high = this.count(slot);
    while (low < high) {
      const middle = (low + high) >>> 1;
      const at = this.versionAt(slot, middle);
      if (at.modRevision < revision || (at.modRevision === revision && at.sub <= sub)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Counts a key's versions before the position (revision, sub). */
  countBefore(slot: KeySlot, revision: number, sub: number): number {
    return this.firstAfter(slot, revision, sub - 1);
  }

  /** The value a key had at the end of `revision`, if any. */
  valueAt(slot: KeySlot, revision: number): KeyVersion | undefined {
    let version = this.newest(slot);
    if (version.modRevision > revision) {
      const after = this.firstAfter(slot, revision);
      if (after === 0) return undefined;
      version = this.versionAt(slot, after - 1);
    }
    return version.version === 0 ? undefined : version;
  }

  /** Adds the newest version of a key. */
  add(slot: KeySlot, content: VersionContent): VersionAddress {
    const address = this.blocks.add(slot, content);
    const previous = this.#newestAddress(slot);
    if (previous === 0) this.#countKey(content.key.length, 1);
    else this.addOlder(slot, previous);
    this.#newest.set(slot, address);
    return address;
  }

  addOlder(slot: KeySlot, address: VersionAddress): void {
    this.#older.set(slot, this.#lists.push(this.#older.get(slot), address));
  }

  /** Adds `count` loaded keys, starting at slot `first`. The caller must also call `reserveDeletionBytes` for them. */
  restore(first: KeySlot, newest: Int32Array, count: number): void {
    assert(first === this.#slotCount, 'D3: loaded slots must be consecutive');
    assert(first + count <= slotsMax, 'S5: a member must hold fewer than 2^28 keys');
    for (let i = 0; i < count; i++) this.#newest.set(first + i, newest[i] as number);
    this.#slotCount += count;
    this.#keyCount += count;
  }

  reserveDeletionBytes(bytes: number): void {
    this.#deletionBytes += bytes;
  }

  #countKey(keyLength: number, change: 1 | -1): void {
    this.#keyCount += change;
    this.#deletionBytes += change * deletionBytes(keyLength);
  }

  /** Frees the oldest `count` versions of a key, and its slot with the last one. */
  removeOldest(slot: KeySlot, count: number): void {
    for (let i = 0; i < count; i++) this.blocks.free(this.#addressAt(slot, i));
    const older = this.#older.get(slot);
    const olderCount = Math.min(count, this.#lists.length(older));
    if (olderCount > 0) this.#older.set(slot, this.#lists.dropFirst(older, olderCount));
    if (olderCount === count) return;
    // The newest version is gone too, so the slot becomes free.
    assert(olderCount === count - 1, 'K6: count must not exceed the number of versions');
    this.#countKey(this.newest(slot).keyLength, -1);
    this.#newest.set(slot, 0);
    this.#older.set(slot, this.#freeHead);
    this.#freeHead = slot + 1;
  }

  /** Replaces the address of a version that defragmentation has moved. */
  onMoved(slot: KeySlot, from: VersionAddress, to: VersionAddress): void {
    const { modRevision, sub } = this.blocks.at(to);
    if (this.#newestAddress(slot) === from) this.#newest.set(slot, to);
    else this.#lists.set(this.#older.get(slot), this.firstAfter(slot, modRevision, sub) - 1, to);
  }

  keyAt(slot: KeySlot): ByteString {
    return this.newest(slot).key;
  }

  /** Compares the slot's key with `key`, skipping `knownPrefix` bytes that are known to be equal (`compareKeyAt`). */
  compare(slot: KeySlot, key: ByteString, knownPrefix: number): number {
    const address = this.#newestAddress(slot);
    return compareKeyAt(this.blocks.blockAt(address), wordOffset(address), key, knownPrefix);
  }

  hasKey(slot: KeySlot, key: Uint8Array): boolean {
    const address = this.#newestAddress(slot);
    return hasKeyAt(this.blocks.blockAt(address), wordOffset(address), key);
  }

  /** The column is signed, but addresses are unsigned. */
  #newestAddress(slot: KeySlot): VersionAddress {
    return this.#newest.get(slot) >>> 0;
  }
}
