/**
 * A batch of ascending keys that `KeyLoader` passes to the key index. Their slots are consecutive, starting at `first`.
 */
import { FLAG } from '../mvcc/memory/block.ts';
import type { VersionAddress } from '../mvcc/memory/blocks.ts';
import type { KeySlot } from '../mvcc/memory/key-version.ts';

export class KeyBatch {
  first: KeySlot = 0;
  count = 0;
  /** The address in `Blocks` of each key's newest version. */
  readonly newest: Int32Array;
  /** The deleted and the leased keys, in ascending order. */
  dead: KeySlot[] = [];
  leased: KeySlot[] = [];

  constructor(keysMax: number) {
    this.newest = new Int32Array(keysMax);
  }

  /** The slot of the key that `add` adds next. */
  get nextSlot(): KeySlot {
    return this.first + this.count;
  }

  /** Adds a key, given by its newest version. */
  add(address: VersionAddress, flags: number): void {
    if ((flags & FLAG.deletion) !== 0) this.dead.push(this.nextSlot);
    else if ((flags & FLAG.lease) !== 0) this.leased.push(this.nextSlot);
    this.newest[this.count++] = address;
  }

  /** Begins the next batch, whose slots follow. */
  clear(): void {
    this.first = this.nextSlot;
    this.count = 0;
    this.dead = [];
    this.leased = [];
  }
}
