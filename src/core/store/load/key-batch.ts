/**
 * A batch of ascending keys that `KeyLoader` passes to the key index. Their slots are consecutive, starting at `first`.
 */
import { FLAG } from '../mvcc/memory/block.ts';
import type { KeySlot } from '../mvcc/memory/key-version.ts';

export class KeyBatch {
  first: KeySlot = 0;
  count = 0;
  /** The address in `Blocks` of each key's newest version. */
  readonly newest: Int32Array;
  /** The deleted and the leased keys, in ascending order. `endKey` adds a key once its newest version is known. */
  dead: KeySlot[] = [];
  leased: KeySlot[] = [];
  /** The flags of the newest version of the last key so far. */
  lastFlags = 0;

  constructor(keysMax: number) {
    this.newest = new Int32Array(keysMax);
  }

  /** Marks the last key, if any, as finished: all of its versions have been read. */
  endKey(): void {
    const slot = this.first + this.count - 1;
    if ((this.lastFlags & FLAG.deletion) !== 0) this.dead.push(slot);
    else if ((this.lastFlags & FLAG.lease) !== 0) this.leased.push(slot);
    this.lastFlags = 0;
  }

  /** Drops all keys but the last, which may have more versions. */
  keepLast(): void {
    const last = this.count - 1;
    this.newest[0] = this.newest[last] as number;
    this.first += last;
    this.count = 1;
    this.dead = [];
    this.leased = [];
  }
}
