/**
 * A stable sort of key versions, given as addresses in `Blocks`, by key. It is a radix sort from the first byte on.
 * Compared with a comparison sort, it reads keys less often and lets cache misses overlap.
 *
 * A *group* is a range of addresses whose keys are known to begin alike. The whole list is the first group. For each:
 *
 * 1. Skip the bytes that all its keys share, such as `jobs/` in `jobs/mail/1`, `jobs/db` and `jobs/mail/2`.
 * 2. Take the next three bytes of each key as a number, its *digit*, and sort by that: `db`, `mai`, `mai`.
 * 3. Keys with equal digits form a new group. A small one is finished at once by insertion sort.
 *
 * The sort can pause. It counts its work in items, and yields it in work units (see `base/load-steps.ts`).
 */
import { commonPrefixLength } from '../../../base/binary/key-order.ts';
import { PairSort } from '../../../base/collections/pair-sort.ts';
import { itemsPerStep, itemsPerWorkUnit, visitInSteps } from '../../../base/load-steps.ts';
import { allocBlockMemory, keyLengthAt, keyStartAt } from '../mvcc/memory/block.ts';
import { type Blocks, type VersionAddress, wordOffset } from '../mvcc/memory/blocks.ts';

/** The addresses in [from, to), whose keys share their first `depth` bytes. */
interface Group {
  readonly from: number;
  readonly to: number;
  readonly depth: number;
}

/** Groups up to this size use insertion sort, unless their keys are long. */
const insertionSortMax = 16;
/** The initial and maximum number of bytes per key that one pass compares. */
const keyBytesMin = 32;
const keyBytesMax = 256;
/**
 * A digit has three key bytes, padded with zeros if the key ends, and then a byte that counts those present. The count
 * sorts `a` before `a\0`.
 */
const DIGIT_BYTES = 3;

/**
 * Allocates three int32 arrays as scratch memory to reuse across sorts. V8 would not free separate allocations until
 * loading ends.
 */
export function allocSortScratch(countMax: number): SharedArrayBuffer {
  return allocBlockMemory(12 * countMax);
}

export class KeySort {
  readonly #blocks: Blocks;
  readonly #addresses: Uint32Array;
  /** Parallel to `#addresses`. */
  readonly #digits: Int32Array;
  /** Sorts a range of `#digits`, and moves `#addresses` along with it. */
  readonly #pairs: PairSort;
  readonly #groups: Group[] = [];
  /** Where `#splitEqualRuns` continues: the next index, and the start of the current sequence of equal digits. */
  #at = 0;
  #equalFrom = 0;

  /** `scratch` must come from `allocSortScratch` and be large enough for `addresses`. */
  constructor(blocks: Blocks, addresses: Uint32Array, scratch: SharedArrayBuffer) {
    const { length, buffer, byteOffset } = addresses;
    this.#blocks = blocks;
    this.#addresses = addresses;
    this.#digits = new Int32Array(scratch, 0, length);
    const spare = {
      keys: new Int32Array(scratch, 4 * length, length),
      values: new Int32Array(scratch, 8 * length, length),
    };
    this.#pairs = new PairSort({ keys: this.#digits, values: new Int32Array(buffer, byteOffset, length) }, spare);
  }

  /** Yields the cost of each step (see `visitInSteps`), so that the caller can pause. */
  *sort(): Generator<number, void> {
    yield this.#sortOrQueue(0, this.#addresses.length, 0) / itemsPerWorkUnit;
    for (let group = this.#groups.pop(); group !== undefined; group = this.#groups.pop()) yield* this.#partition(group);
  }

  /** Sorts a group by the first digit in which its keys differ, and splits it into subgroups with equal digits. */
  *#partition(group: Group): Generator<number, void> {
    const depth = yield* this.#commonPrefixDepth(group);
    yield* visitInSteps(group.from, group.to, (from, to) => this.#extractDigits(from, to, depth));
    yield* this.#pairs.sort(group.from, group.to);
    this.#equalFrom = group.from;
    for (this.#at = group.from + 1; this.#equalFrom < group.to;) {
      yield this.#splitEqualRuns(group.to, depth + DIGIT_BYTES);
    }
  }

  /** Makes a group of each sequence of equal digits, for as long as one step allows. Returns the work done. */
  #splitEqualRuns(to: number, depth: number): number {
    const digits = this.#digits;
    let [from, at, work] = [this.#equalFrom, this.#at, 0];
    for (; work < itemsPerStep && from < to; at++, work++) {
      const digit = digits[from] as number;
      if (at < to && digits[at] === digit) continue;
      // If the digit has fewer than three bytes, its keys end there. They are equal then, and need no more sorting.
      if (at - from > 1 && (digit & 0xff) === DIGIT_BYTES) work += this.#sortOrQueue(from, at, depth);
      from = at;
    }
    [this.#equalFrom, this.#at] = [from, at];
    return work / itemsPerWorkUnit;
  }

  /** Sorts a small group immediately and queues a large one. Returns the work done, in items. */
  #sortOrQueue(from: number, to: number, depth: number): number {
    if (this.#isSmall(from, to, depth)) return this.#insertionSort(from, to, depth);
    this.#groups.push({ from, to, depth });
    return itemsPerWorkUnit;
  }

  /**
   * Returns the length of the group's common prefix. Each pass compares the next `window` bytes of every key. The
   * window starts small, because a single key that differs early makes the longer comparisons of the other keys
   * useless.
   */
  *#commonPrefixDepth(group: Group): Generator<number, number> {
    const first = this.#addresses[group.from] as VersionAddress;
    for (let { depth } = group, window = keyBytesMin; ; window = Math.min(2 * window, keyBytesMax)) {
      // An early difference usually shows between the first and the last key.
      let shared = this.#sharedBytes(first, this.#addresses[group.to - 1] as VersionAddress, depth, window);
      yield* visitInSteps(group.from, group.to, (from, to) => {
        shared = this.#sharedByAll(first, from, to, depth, shared);
      });
      depth += shared;
      if (shared < window) return depth;
    }
  }

  #sharedByAll(first: VersionAddress, from: number, to: number, depth: number, bytesMax: number): number {
    let shared = bytesMax;
    for (let i = from; i < to && shared > 0; i++) {
      shared = this.#sharedBytes(first, this.#addresses[i] as VersionAddress, depth, shared);
    }
    return shared;
  }

  #extractDigits(from: number, to: number, depth: number): void {
    for (let i = from; i < to; i++) this.#digits[i] = this.#digitAt(this.#addresses[i] as VersionAddress, depth);
  }

  /** Whether insertion sort can finish the group. It compares at most `keyBytesMax` bytes of each key. */
  #isSmall(from: number, to: number, depth: number): boolean {
    if (to - from > insertionSortMax) return false;
    for (let i = from; i < to; i++) {
      const address = this.#addresses[i] as VersionAddress;
      if (keyLengthAt(this.#blocks.blockAt(address).words, wordOffset(address)) > depth + keyBytesMax) return false;
    }
    return true;
  }

  /** Returns the work done, in items. */
  #insertionSort(from: number, to: number, depth: number): number {
    const addresses = this.#addresses;
    let moves = 0;
    for (let i = from + 1; i < to; i++) {
      const address = addresses[i] as VersionAddress;
      let at = i;
      for (; at > from && this.#isGreater(addresses[at - 1] as VersionAddress, address, depth); at--) {
        addresses[at] = addresses[at - 1] as VersionAddress;
      }
      addresses[at] = address;
      moves += i - at;
    }
    return itemsPerWorkUnit + moves;
  }

  #isGreater(a: VersionAddress, b: VersionAddress, depth: number): boolean {
    const mismatchAt = depth + this.#sharedBytes(a, b, depth, keyBytesMax);
    return this.#digitAt(a, mismatchAt) >>> 0 > this.#digitAt(b, mismatchAt) >>> 0;
  }

  /** Number of bytes from `depth` on that two keys share, up to `bytesMax`. */
  #sharedBytes(a: VersionAddress, b: VersionAddress, depth: number, bytesMax: number): number {
    const left = this.#blocks.blockAt(a);
    const right = this.#blocks.blockAt(b);
    const shortest = Math.min(keyLengthAt(left.words, wordOffset(a)), keyLengthAt(right.words, wordOffset(b)));
    const leftAt = keyStartAt(left, wordOffset(a)) + depth;
    const rightAt = keyStartAt(right, wordOffset(b)) + depth;
    return commonPrefixLength(left.view, leftAt, right.view, rightAt, Math.min(bytesMax, shortest - depth));
  }

  #digitAt(address: VersionAddress, depth: number): number {
    const block = this.#blocks.blockAt(address);
    const { view } = block;
    const start = keyStartAt(block, wordOffset(address)) + depth;
    const count = keyLengthAt(block.words, wordOffset(address)) - depth;
    // One read of four bytes is fastest. It begins one byte early, where the block always has data, and the shift drops
    // that byte.
    if (count >= DIGIT_BYTES) return (view.getInt32(start - 1) << 8) | DIGIT_BYTES;
    return (count > 0 ? view.getUint8(start) << 24 : 0) | (count > 1 ? view.getUint8(start + 1) << 16 : 0) | count;
  }
}
