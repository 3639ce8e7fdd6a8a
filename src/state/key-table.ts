/**
 * The keys by slot, and the versions that each still has, oldest first. Outside V8's heap, like the versions themselves: a key with one
 * version takes four bytes here, each further version about eight. `key-index.ts` has the order of the keys.
 */
import { assert } from '../base/assert.ts';
import type { ByteString } from '../base/bytes.ts';
import { Int32Column } from '../base/columns.ts';
import { type ComparedKeys, slotsMax } from '../base/hashed-slots.ts';
import { NumberLists } from '../base/number-lists.ts';
import type { KeysOfSlots } from '../base/slot-leaf.ts';
import { compareKeyAt, hasKeyAt } from './block.ts';
import { Blocks, deletionBytes, type Place, wordOf } from './blocks.ts';
import type { KeySlot, KeyVersion, VersionContent } from './key-version.ts';

/** What a free slot counts in `roomBytes`: about what a small key takes. */
const slotBytes = 128;

export class KeyTable implements KeysOfSlots, ComparedKeys {
  readonly blocks = new Blocks();
  /** Place of each key's newest version; in a free slot, 0. */
  readonly #newest = new Int32Column();
  /** Places of the older ones, if there are any; in a free slot, the next free one, counted from 1. */
  readonly #older = new Int32Column();
  readonly #lists = new NumberLists();
  #free = 0;
  #slotCount = 0;
  #keyCount = 0;
  /** What it takes to delete all keys. */
  #deletionBytes = 0;
  /** Takes what is read ahead. */
  readonly #ahead = new Int32Array(1);

  /** Slots are below this. */
  get slotCount(): number {
    return this.#slotCount;
  }

  /** How much the state may grow, whatever the machine has. Deletes are never refused, so their room is set aside (S5). */
  get roomBytes(): number {
    return Math.min(this.blocks.roomBytes - this.#deletionBytes, (slotsMax - this.#keyCount) * slotBytes);
  }

  /** A slot for a new key, which must get a version at once. */
  newSlot(): KeySlot {
    if (this.#free === 0) return this.#slotCount++;
    const slot = this.#free - 1;
    this.#free = this.#older.get(slot);
    this.#older.set(slot, 0);
    return slot;
  }

  isFree(slot: KeySlot): boolean {
    return this.#newestPlace(slot) === 0;
  }

  /** The newest version of a key that has any. */
  newest(slot: KeySlot): KeyVersion {
    return this.blocks.at(this.#newestPlace(slot));
  }

  /** Has the processor wait for the newest versions of the slots in [from, to) at once. */
  readAhead(from: KeySlot, to: KeySlot): void {
    for (let slot = from; slot < to; slot++) {
      const place = this.#newestPlace(slot);
      if (place !== 0) this.#ahead[0] = this.blocks.blockAt(place).words[wordOf(place)] as number;
    }
  }

  /** Number of a key's versions; 0 for a free slot. */
  count(slot: KeySlot): number {
    return this.isFree(slot) ? 0 : this.#lists.length(this.#older.get(slot)) + 1;
  }

  #placeAt(slot: KeySlot, index: number): Place {
    const older = this.#older.get(slot);
    return index === this.#lists.length(older) ? this.#newestPlace(slot) : this.#lists.at(older, index);
  }

  versionAt(slot: KeySlot, index: number): KeyVersion {
    return this.blocks.at(this.#placeAt(slot, index));
  }

  /** Index of a key's first version after (revision, sub). */
  firstAfter(slot: KeySlot, revision: number, sub: number): number {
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

  /** The value a key had at the end of `revision`, if any. */
  valueAt(slot: KeySlot, revision: number): KeyVersion | undefined {
    const newest = this.newest(slot);
    const isNewest = newest.modRevision <= revision;
    const after = isNewest ? 0 : this.firstAfter(slot, revision, Number.MAX_SAFE_INTEGER);
    const version = isNewest ? newest : after === 0 ? undefined : this.versionAt(slot, after - 1);
    return version === undefined || version.version === 0 ? undefined : version;
  }

  /** Adds the newest version of a key. */
  add(slot: KeySlot, content: VersionContent): Place {
    const place = this.blocks.add(slot, content);
    const before = this.#newestPlace(slot);
    if (before === 0) this.#countKey(content.key.length, 1);
    else this.addOlder(slot, before);
    this.#newest.set(slot, place);
    return place;
  }

  /** Adds the latest of a key's versions but the newest. */
  addOlder(slot: KeySlot, place: Place): void {
    this.#older.set(slot, this.#lists.push(this.#older.get(slot), place));
  }

  /** Takes in `count` keys of an image, from slot `first` on, with the places of their newest versions. Call `setAside` for them too. */
  restore(first: KeySlot, newest: Int32Array, count: number): void {
    assert(first === this.#slotCount, 'D3: the slots of an image follow each other');
    assert(first + count <= slotsMax, 'S5: a member holds fewer than 2^28 keys');
    this.#newest.setAll(first, newest, count);
    this.#slotCount += count;
    this.#keyCount += count;
  }

  /** `bytes`: the `deletionBytes` of such keys. */
  setAside(bytes: number): void {
    this.#deletionBytes += bytes;
  }

  /** A key comes or goes. */
  #countKey(keyLength: number, change: 1 | -1): void {
    this.#keyCount += change;
    this.#deletionBytes += change * deletionBytes(keyLength);
  }

  /** Frees the oldest `count` versions of a key, and its slot with the last one. */
  forget(slot: KeySlot, count: number): void {
    for (let i = 0; i < count; i++) this.blocks.free(this.#placeAt(slot, i));
    const older = this.#older.get(slot);
    const listed = Math.min(count, this.#lists.length(older));
    if (listed > 0) this.#older.set(slot, this.#lists.dropFirst(older, listed));
    if (listed === count) return;
    assert(listed === count - 1, 'K6: a key has no more versions than that');
    this.#countKey(this.newest(slot).keyLength, -1);
    this.#newest.set(slot, 0);
    this.#older.set(slot, this.#free);
    this.#free = slot + 1;
  }

  /** A version of this key has moved to another place. */
  moved(slot: KeySlot, from: Place, to: Place): void {
    const { modRevision, sub } = this.blocks.at(to);
    if (this.#newestPlace(slot) === from) this.#newest.set(slot, to);
    else this.#lists.set(this.#older.get(slot), this.firstAfter(slot, modRevision, sub) - 1, to);
  }

  keyOf(slot: KeySlot): ByteString {
    return this.newest(slot).key;
  }

  compare(slot: KeySlot, key: ByteString, same: number): number {
    const place = this.#newestPlace(slot);
    return compareKeyAt(this.blocks.blockAt(place), wordOf(place), key, same);
  }

  hasKey(slot: KeySlot, key: Uint8Array): boolean {
    const place = this.#newestPlace(slot);
    return hasKeyAt(this.blocks.blockAt(place), wordOf(place), key);
  }

  /** A column holds numbers with a sign, places have none. */
  #newestPlace(slot: KeySlot): Place {
    return this.#newest.get(slot) >>> 0;
  }
}
