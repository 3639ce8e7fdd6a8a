/**
 * Tracks the newest change of each live key while the `key` bucket of an etcd file is read. A change's index is its
 * position in that bucket. Keys are stored off-heap, because a `Map` is limited to 2^24 entries and the default quota
 * allows more.
 */
import { allocStateMemory } from '../../../base/bytes.ts';
import { Float64Column, Int32Column } from '../../../base/collections/columns.ts';
import { type KeyMatcher, SlotHashTable } from '../../../base/collections/slot-hash-table.ts';

const slabBytes = 1024 * 1024;

/** Stores keys back to back in large buffers, indexed by slot (the order of insertion). */
class KeyArena implements KeyMatcher {
  readonly #slabs: Buffer[] = [];
  readonly #slab = new Int32Column();
  readonly #start = new Int32Column();
  readonly #length = new Int32Column();
  /** The number of bytes used in the last slab. */
  #end = 0;
  count = 0;

  /** Returns the key's slot. */
  add(key: Uint8Array): number {
    if (this.#end + key.length > (this.#slabs.at(-1)?.length ?? -1)) {
      this.#slabs.push(Buffer.from(allocStateMemory(Math.max(slabBytes, key.length))));
      this.#end = 0;
    }
    this.#slabs.at(-1)?.set(key, this.#end);
    this.#slab.set(this.count, this.#slabs.length - 1);
    this.#start.set(this.count, this.#end);
    this.#length.set(this.count, key.length);
    this.#end += key.length;
    return this.count++;
  }

  hasKey(slot: number, key: Uint8Array): boolean {
    const [slab, start] = [this.#slabs[this.#slab.get(slot)] as Buffer, this.#start.get(slot)];
    return slab.compare(key, 0, key.length, start, start + this.#length.get(slot)) === 0;
  }
}

export class NewestChanges {
  readonly #keys = new KeyArena();
  readonly #slots: SlotHashTable;
  /** The index of each slot's newest change plus one, or 0 if the key is deleted. */
  readonly #changes = new Float64Column();
  #keyCount = 0;

  /** `seed` is a uint32 for the hash function. */
  constructor(seed: number) {
    this.#slots = new SlotHashTable(this.#keys, seed);
  }

  /** Number of keys that have a value. */
  get keyCount(): number {
    return this.#keyCount;
  }

  /** Records the next change in the file: the index of a put, or a deletion. */
  record(key: Uint8Array, change: number | 'deletion'): void {
    const hash = this.#slots.hash(key);
    let slot = this.#slots.find(key, hash);
    if (slot < 0) {
      slot = this.#keys.add(key);
      this.#slots.add(slot, hash);
    }
    const newest = change === 'deletion' ? 0 : change + 1;
    this.#keyCount += Math.sign(newest) - Math.sign(this.#changes.get(slot));
    this.#changes.set(slot, newest);
  }

  /** The indexes of the newest changes, in no order. */
  *indexes(): Generator<number> {
    for (let slot = 0; slot < this.#keys.count; slot++) {
      const newest = this.#changes.get(slot);
      if (newest > 0) yield newest - 1;
    }
  }
}
