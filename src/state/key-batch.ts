/**
 * Some keys of an image, ascending, on their way from `key-loader.ts` into the index. Their slots follow each other from `first` on. Of a
 * live key without a lease it has only the place.
 */
import { FLAG } from './block.ts';
import type { KeySlot } from './key-version.ts';

export class KeyBatch {
  first: KeySlot = 0;
  count = 0;
  /** By key: the place of its newest version. */
  readonly newest: Int32Array;
  /** Of the keys that are whole, ascending: the dead ones, and the live ones with a lease. */
  dead: KeySlot[] = [];
  leased: KeySlot[] = [];
  /** Of the last key's newest version so far. */
  lastFlags = 0;

  constructor(keysMax: number) {
    this.newest = new Int32Array(keysMax);
  }

  /** The last key, if there is one, has no more versions. */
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
