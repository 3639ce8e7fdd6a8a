/** Some keys of an image, ascending, on their way from `key-loader.ts` into the index. Their slots follow each other from `first` on. */
import { FLAG } from './block.ts';
import type { KeySlot } from './key-version.ts';

export class KeyBatch {
  first: KeySlot = 0;
  count = 0;
  /** By key: the place and flags of its newest version. */
  readonly newest: Int32Array;
  readonly flags: Uint8Array;
  /** Slots, as `sortOut` has found them. */
  readonly live: Int32Array;
  readonly dead: Int32Array;
  liveCount = 0;
  deadCount = 0;
  /** Whether one of them names a lease. */
  hasLeases = false;

  constructor(keysMax: number) {
    this.newest = new Int32Array(keysMax);
    this.flags = new Uint8Array(keysMax);
    this.live = new Int32Array(keysMax);
    this.dead = new Int32Array(keysMax);
  }

  /** Tells the live ones of the first `count` keys from the dead. */
  sortOut(count: number): void {
    const { first, flags, live, dead } = this;
    let liveCount = 0;
    let all = 0;
    for (let i = 0; i < count; i++) {
      const own = flags[i] as number;
      if ((own & FLAG.deletion) === 0) live[liveCount++] = first + i;
      else dead[i - liveCount] = first + i;
      all |= own;
    }
    this.liveCount = liveCount;
    this.deadCount = count - liveCount;
    this.hasLeases = (all & FLAG.lease) !== 0;
  }

  /** Drops all keys but the last, which may have more versions. */
  keepLast(): void {
    const last = this.count - 1;
    this.newest[0] = this.newest[last] as number;
    this.flags[0] = this.flags[last] as number;
    this.first += last;
    this.count = 1;
  }
}
