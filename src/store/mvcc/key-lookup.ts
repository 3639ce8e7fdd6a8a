/**
 * Finds the slot (the index in `KeyTable`) of a live key, or of a dead one, whose newest version is a tombstone. After loading, the hash
 * table is filled in the background while the member serves requests. Until it is complete, lookups fall back to the ordered trees of
 * `KeyIndex` (`key-index.ts`; docs/decisions/0046).
 */
import { byteString } from '../../base/bytes.ts';
import { SlotHashTable, slotsMax } from '../../base/collections/slot-hash-table.ts';
import type { SlotTree } from '../../base/collections/slot-tree.ts';
import { keyStartAt } from './memory/block.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { KeySlot } from './memory/key-version.ts';

/** A step (one call of `hashMore`) ends when either limit is reached. */
const keysPerStepMax = 256;
const bytesPerStep = 64 * 1024;

export class KeyLookup {
  readonly #keys: KeyTable;
  readonly #table: SlotHashTable;
  readonly #live: SlotTree;
  readonly #dead: SlotTree;
  /** The hash table contains exactly the occupied slots below this one. `slotsMax` means that the table is complete. */
  #hashedTo = slotsMax;
  #reserveSteps: Generator<void, void> | undefined;

  /** `seed` is the hash seed (see `SlotHashTable`). */
  constructor(keys: KeyTable, live: SlotTree, dead: SlotTree, seed: number) {
    this.#keys = keys;
    this.#table = new SlotHashTable(keys, seed);
    this.#live = live;
    this.#dead = dead;
  }

  hash(key: Uint8Array): number {
    return this.#table.hash(key);
  }

  /** Returns the key's slot, or -1 if not found. */
  find(key: Uint8Array, hash: number): KeySlot {
    const slot = this.#table.find(key, hash);
    if (slot >= 0 || this.#hashedTo === slotsMax) return slot;
    const text = byteString(key);
    const live = this.#live.find(text);
    return live >= 0 ? live : this.#dead.find(text);
  }

  add(slot: KeySlot, hash: number): void {
    if (slot < this.#hashedTo || this.#hashedTo === slotsMax) this.#table.add(slot, hash);
  }

  delete(slot: KeySlot): void {
    if (slot < this.#hashedTo) this.#table.delete(slot);
  }

  /** Called once all keys are loaded. The hash table must be empty. */
  finishRestore(): void {
    this.#hashedTo = 0;
    this.#reserveSteps = this.#table.reserve(this.#keys.slotCount);
  }

  /** Adds up to `keysMax` loaded keys to the hash table. Returns whether more steps are needed. */
  hashMore(keysMax: number): boolean {
    if (this.#hashedTo === slotsMax) return false;
    if (this.#reserveSteps?.next().done === false) return true;
    this.#reserveSteps = undefined;
    const { slotCount } = this.#keys;
    const end = this.#hashUpTo(Math.min(slotCount, this.#hashedTo + Math.min(keysMax, keysPerStepMax)));
    this.#hashedTo = end === slotCount ? slotsMax : end;
    return end < slotCount;
  }

  /** Returns the first slot that was not processed. */
  #hashUpTo(end: KeySlot): KeySlot {
    const keys = this.#keys;
    let slot = this.#hashedTo;
    for (let keyBytes = 0; slot < end && keyBytes < bytesPerStep; slot++) {
      if (keys.isFree(slot)) continue;
      const { block, at, keyLength } = keys.newest(slot);
      this.#table.add(slot, this.#table.hashRange(block.bytes, keyStartAt(block, at), keyLength, block.view));
      keyBytes += keyLength;
    }
    return slot;
  }
}
