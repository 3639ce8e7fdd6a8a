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
 * The sort can pause. It yields the *work* of each step, in work units (see `base/load-steps.ts`).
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
 * sorts `a` before `a\0`. Digits are stored as int32, and ordered as unsigned numbers, here and in `PairSort`.
 */
const DIGIT_BYTES = 3;
/** The work of visiting or moving one address, of starting on a group, and of a step. */
const workPerAddress = 1 / itemsPerWorkUnit;
const workPerGroup = 1;
const workPerStep = itemsPerStep * workPerAddress;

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

  *sort(): Generator<number, void> {
    yield this.#sortOrQueue(0, this.#addresses.length, 0);
    for (let group = this.#groups.pop(); group !== undefined; group = this.#groups.pop()) yield* this.#partition(group);
  }

  /** Sorts a group by the first digit in which its keys differ, and splits it into subgroups with equal digits. */
  *#partition(group: Group): Generator<number, void> {
    const depth = yield* this.#commonPrefixDepth(group);
    yield* visitInSteps(group.from, group.to, (from, to) => this.#extractDigits(from, to, depth));
    yield* this.#pairs.sort(group.from, group.to);
    yield* this.#splitByDigit(group, depth + DIGIT_BYTES);
  }

  /** Makes a new group of each sequence of equal digits. Its keys share `depth` bytes. */
  *#splitByDigit({ from, to }: Group, depth: number): Generator<number, void> {
    const digits = this.#digits;
    let equalFrom = from;
    let work = 0;
    for (let at = from + 1; at <= to; at++) {
      if (work >= workPerStep) {
        yield work;
        work = 0;
      }
      work += workPerAddress;
      const digit = digits[equalFrom] as number;
      if (at < to && digits[at] === digit) continue;
      // If the digit has fewer than three bytes, its keys end there. They are equal then, and need no more sorting.
      if (at - equalFrom > 1 && byteCountOf(digit) === DIGIT_BYTES) work += this.#sortOrQueue(equalFrom, at, depth);
      equalFrom = at;
    }
    yield work;
  }

  /** Sorts a small group immediately and queues a large one. Returns the work done. */
  #sortOrQueue(from: number, to: number, depth: number): number {
    if (this.#isSmall(from, to, depth)) return workPerGroup + workPerAddress * this.#insertionSort(from, to, depth);
    this.#groups.push({ from, to, depth });
    return workPerGroup;
  }

  /**
   * Returns the length of the group's common prefix. Each pass compares the next `window` bytes of every key. The
   * window starts small, because a single key that differs early makes the longer comparisons of the other keys
   * useless.
   */
  *#commonPrefixDepth(group: Group): Generator<number, number> {
    const first = this.#addresses[group.from] as VersionAddress;
    const last = this.#addresses[group.to - 1] as VersionAddress;
    let { depth } = group;
    for (let window = keyBytesMin; ; window = Math.min(2 * window, keyBytesMax)) {
      // An early difference usually shows between the first and the last key.
      let shared = this.#sharedBytes(first, last, depth, window);
      for (let from = group.from; from < group.to; from += itemsPerStep) {
        const to = Math.min(group.to, from + itemsPerStep);
        shared = this.#sharedByAll(first, from, to, depth, shared);
        yield (to - from) * workPerAddress;
      }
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

  /** Returns the number of moves. */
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
    return moves;
  }

  #isGreater(a: VersionAddress, b: VersionAddress, depth: number): boolean {
    const mismatchAt = depth + this.#sharedBytes(a, b, depth, keyBytesMax);
    return unsigned(this.#digitAt(a, mismatchAt)) > unsigned(this.#digitAt(b, mismatchAt));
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

function byteCountOf(digit: number): number {
  return digit & 0xff;
}

function unsigned(digit: number): number {
  return digit >>> 0;
}
