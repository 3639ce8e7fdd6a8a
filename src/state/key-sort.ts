/**
 * Sorts the places of versions by their keys; those of one key keep their order. A radix sort from the first byte on: it reads millions of
 * keys in passes whose misses of the processor's cache overlap, where each comparison of a search waits for its own.
 */
import { keyLengthAt, keyStartAt, roomFor } from './block.ts';
import { type Blocks, type Place, wordOf } from './blocks.ts';

/** Places in [from, to) whose keys have the same first `depth` bytes. */
interface Group {
  readonly from: number;
  readonly to: number;
  readonly depth: number;
}

/** Up to so many keys are compared with each other, unless they are long. */
const fewKeys = 16;
/** Bytes of one key that a pass compares: at first, and at most. */
const keyBytesMin = 8;
const keyBytesMax = 256;
/** Places that a step looks at, and how many of them are as much work as a small record. */
const placesPerStep = 1_024;
const placesPerRecord = 32;
/** A digit is a byte of a key plus 1, or 0 behind its end. */
const digitCount = 257;

export class KeySort {
  readonly #blocks: Blocks;
  readonly #places: Uint32Array;
  /** By the same indexes. */
  readonly #spare: Uint32Array;
  readonly #digits: Uint16Array;
  /** By digit: how many keys of a group have it, and then where they go. */
  readonly #counts = new Uint32Array(digitCount);
  /** The digits of a group ascend so far. */
  #ascends = true;
  readonly #groups: Group[];

  constructor(blocks: Blocks, places: Uint32Array) {
    const { length } = places;
    const room = roomFor(6 * length);
    this.#blocks = blocks;
    this.#places = places;
    this.#spare = new Uint32Array(room, 0, length);
    this.#digits = new Uint16Array(room, 4 * length, length);
    this.#groups = [{ from: 0, to: length, depth: 0 }];
    blocks.givenUpBytes += room.byteLength;
  }

  /** Each step yields its work, counted in small records. */
  *sorting(): Generator<number, void> {
    for (let group = this.#groups.pop(); group !== undefined; group = this.#groups.pop()) {
      if (!this.#isSmall(group)) yield* this.#dividing(group);
      else yield this.#insertAll(group);
    }
  }

  /** Sorts a group by the first byte in which its keys differ, and leaves a smaller group for each such byte. */
  *#dividing(group: Group): Generator<number, void> {
    const depth = yield* this.#depthOfDifference(group);
    const counts = this.#counts.fill(0);
    this.#ascends = true;
    yield* inSteps(group, (from, to) => this.#count(from, to, depth, from === group.from));
    // The last one first, so that they are taken in order. Keys that have ended are equal.
    for (let digit = digitCount - 1, to = group.to; digit >= 0; digit--) {
      const from = to - (counts[digit] as number);
      if (digit > 0 && to - from > 1) this.#groups.push({ from, to, depth: depth + 1 });
      counts[digit] = from;
      to = from;
    }
    if (this.#ascends) return;
    yield* inSteps(group, (from, to) => this.#scatter(from, to));
    yield* inSteps(group, (from, to) => {
      for (let i = from; i < to; i++) this.#places[i] = this.#spare[i] as Place;
    });
  }

  /** Looks further ahead only as the keys prove equal: the last key may differ at once, and all that was compared is then in vain. */
  *#depthOfDifference(group: Group): Generator<number, number> {
    const first = this.#places[group.from] as Place;
    for (let { depth } = group, ahead = keyBytesMin; ; ahead = Math.min(2 * ahead, keyBytesMax)) {
      let shared = Math.min(this.#lengthOf(first) - depth, ahead);
      yield* inSteps(group, (from, to) => {
        for (let i = from; i < to && shared > 0; i++)
          shared = this.#sharedBytes(first, this.#places[i] as Place, depth, shared);
      });
      depth += shared;
      if (shared < ahead) return depth;
    }
  }

  #count(from: number, to: number, depth: number, isFirst: boolean): void {
    const digits = this.#digits;
    const counts = this.#counts;
    for (let i = from; i < to; i++) digits[i] = this.#digitOf(this.#places[i] as Place, depth);
    for (let i = from, before = isFirst ? 0 : (digits[from - 1] as number); i < to; i++) {
      const digit = digits[i] as number;
      counts[digit] = (counts[digit] as number) + 1;
      if (digit < before) this.#ascends = false;
      before = digit;
    }
  }

  #scatter(from: number, to: number): void {
    const counts = this.#counts;
    for (let i = from; i < to; i++) {
      const digit = this.#digits[i] as number;
      const at = counts[digit] as number;
      this.#spare[at] = this.#places[i] as Place;
      counts[digit] = at + 1;
    }
  }

  #isSmall({ from, to, depth }: Group): boolean {
    if (to - from > fewKeys) return false;
    for (let i = from; i < to; i++) if (this.#lengthOf(this.#places[i] as Place) > depth + keyBytesMax) return false;
    return true;
  }

  /** An insertion sort. Returns its work. */
  #insertAll({ from, to, depth }: Group): number {
    const places = this.#places;
    let moves = 0;
    for (let i = from + 1; i < to; i++) {
      const place = places[i] as Place;
      let at = i;
      for (; at > from && this.#isAbove(places[at - 1] as Place, place, depth); at--)
        places[at] = places[at - 1] as Place;
      places[at] = place;
      moves += i - at;
    }
    return 1 + moves / placesPerRecord;
  }

  #isAbove(a: Place, b: Place, depth: number): boolean {
    const differs = depth + this.#sharedBytes(a, b, depth, this.#lengthOf(a) - depth);
    return this.#digitOf(a, differs) > this.#digitOf(b, differs);
  }

  /** Number of bytes from `depth` on that two keys share, up to `bytesMax`, which the first one has. */
  #sharedBytes(a: Place, b: Place, depth: number, bytesMax: number): number {
    const left = this.#blocks.blockAt(a);
    const right = this.#blocks.blockAt(b);
    const leftAt = keyStartAt(left, wordOf(a)) + depth;
    const rightAt = keyStartAt(right, wordOf(b)) + depth;
    const end = Math.min(bytesMax, keyLengthAt(right.words, wordOf(b)) - depth);
    let shared = 0;
    while (shared < end && left.bytes[leftAt + shared] === right.bytes[rightAt + shared]) shared++;
    return shared;
  }

  #digitOf(place: Place, depth: number): number {
    const block = this.#blocks.blockAt(place);
    const at = wordOf(place);
    return depth < keyLengthAt(block.words, at) ? (block.bytes[keyStartAt(block, at) + depth] as number) + 1 : 0;
  }

  #lengthOf(place: Place): number {
    return keyLengthAt(this.#blocks.blockAt(place).words, wordOf(place));
  }
}

function* inSteps(group: Group, visit: (from: number, to: number) => void): Generator<number, void> {
  for (let from = group.from; from < group.to; from += placesPerStep) {
    const to = Math.min(group.to, from + placesPerStep);
    visit(from, to);
    yield (to - from) / placesPerRecord;
  }
}
