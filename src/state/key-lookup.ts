/**
 * Finds the slot of a key, live or dead. A load leaves the hash table empty, and the member enters the keys while it serves. Until then the
 * trees find those that the table lacks. Decision 0046.
 */
import { byteString } from '../base/bytes.ts';
import { HashedSlots, slotsMax } from '../base/hashed-slots.ts';
import type { SortedSlots } from '../base/sorted-slots.ts';
import { keyStartAt } from './block.ts';
import type { KeyTable } from './key-table.ts';
import type { KeySlot } from './key-version.ts';

/** Keys of a step at most. It ends sooner with the one that brings their length to `bytesPerStep`. */
const keysPerStepMax = 256;
const bytesPerStep = 64 * 1024;

export class KeyLookup {
  readonly #keys: KeyTable;
  readonly #hashed: HashedSlots;
  readonly #live: SortedSlots;
  readonly #dead: SortedSlots;
  /** The table has the keys of all slots below this one, and no others. */
  #hashedTo = slotsMax;
  #reserving: Generator<void, void> | undefined;
  #step = { slots: new Int32Array(0), hashes: new Int32Array(0) };

  /** `seed` as for `HashedSlots`. */
  constructor(keys: KeyTable, live: SortedSlots, dead: SortedSlots, seed: number) {
    this.#keys = keys;
    this.#hashed = new HashedSlots(keys, seed);
    this.#live = live;
    this.#dead = dead;
  }

  hashOf(key: Uint8Array): number {
    return this.#hashed.hashOf(key);
  }

  /** The slot of a key; -1 if it is missing. */
  find(key: Uint8Array, hash: number): KeySlot {
    const slot = this.#hashed.find(key, hash);
    if (slot >= 0 || this.#hashedTo === slotsMax) return slot;
    const text = byteString(key);
    const live = this.#live.find(text);
    return live >= 0 ? live : this.#dead.find(text);
  }

  /** A new key has taken this slot. */
  add(slot: KeySlot, hash: number): void {
    if (slot < this.#hashedTo || this.#hashedTo === slotsMax) this.#hashed.add(slot, hash);
  }

  /** A key gives up its slot. */
  delete(slot: KeySlot): void {
    if (slot < this.#hashedTo) this.#hashed.delete(slot);
  }

  /** All keys have come from an image, and none is in the table. */
  restored(): void {
    this.#hashedTo = 0;
    this.#reserving = this.#hashed.reserving(this.#keys.slotCount);
    this.#step = { slots: new Int32Array(keysPerStepMax), hashes: new Int32Array(keysPerStepMax) };
  }

  /** Takes one step towards a table of all keys, with at most so many. Returns whether more are needed. */
  hashMore(keysMax: number): boolean {
    if (this.#hashedTo === slotsMax) return false;
    if (this.#reserving?.next().done === false) return true;
    this.#reserving = undefined;
    const { slotCount } = this.#keys;
    const end = this.#hashUpTo(Math.min(slotCount, this.#hashedTo + Math.min(keysMax, keysPerStepMax)));
    this.#hashedTo = end === slotCount ? slotsMax : end;
    return end < slotCount;
  }

  /** Returns the slot before which it has stopped. */
  #hashUpTo(end: KeySlot): KeySlot {
    const keys = this.#keys;
    const { slots, hashes } = this.#step;
    let slot = this.#hashedTo;
    let count = 0;
    keys.readAhead(slot, end);
    for (let bytes = 0; slot < end && bytes < bytesPerStep; slot++) {
      if (keys.isFree(slot)) continue;
      const { block, at, keyLength } = keys.newest(slot);
      hashes[count] = this.#hashed.hashIn(block.bytes, keyStartAt(block, at), keyLength, block.view);
      slots[count++] = slot;
      bytes += keyLength;
    }
    this.#hashed.addAll(slots, hashes, count);
    return slot;
  }
}
