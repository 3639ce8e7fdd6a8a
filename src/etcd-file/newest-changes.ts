/**
 * Which change in a file is the newest of each key that has a value. The keys lie outside V8's heap: a `Map` ends at 2^24 keys, which fit
 * into the default quota.
 */
import { stateMemory } from '../base/bytes.ts';
import { Float64Column, Int32Column } from '../base/columns.ts';
import { type ComparedKeys, HashedSlots } from '../base/hashed-slots.ts';

const pieceBytes = 1024 * 1024;

/** Keys by slot, one after another in large pieces. */
class KeyRow implements ComparedKeys {
  readonly #pieces: Buffer[] = [];
  readonly #piece = new Int32Column();
  readonly #start = new Int32Column();
  readonly #length = new Int32Column();
  /** Bytes used of the last piece. */
  #end = 0;
  count = 0;

  /** Returns the key's slot. */
  add(key: Uint8Array): number {
    if (this.#end + key.length > (this.#pieces.at(-1)?.length ?? -1)) {
      this.#pieces.push(Buffer.from(stateMemory(Math.max(pieceBytes, key.length))));
      this.#end = 0;
    }
    this.#pieces.at(-1)?.set(key, this.#end);
    this.#piece.set(this.count, this.#pieces.length - 1);
    this.#start.set(this.count, this.#end);
    this.#length.set(this.count, key.length);
    this.#end += key.length;
    return this.count++;
  }

  hasKey(slot: number, key: Uint8Array): boolean {
    const [piece, start] = [this.#pieces[this.#piece.get(slot)] as Buffer, this.#start.get(slot)];
    return piece.compare(key, 0, key.length, start, start + this.#length.get(slot)) === 0;
  }
}

export class NewestChanges {
  readonly #keys = new KeyRow();
  readonly #slots: HashedSlots;
  /** By slot, counted from 1; 0 for a deleted key. */
  readonly #changes = new Float64Column();
  #keyCount = 0;

  /** `seed` as for `HashedSlots`. */
  constructor(seed: number) {
    this.#slots = new HashedSlots(this.#keys, seed);
  }

  /** Number of keys that have a value. */
  get keyCount(): number {
    return this.#keyCount;
  }

  /** Notes the next change of the file: the one with this index, or a deletion. */
  note(key: Uint8Array, change: number | 'deletion'): void {
    const hash = this.#slots.hashOf(key);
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
