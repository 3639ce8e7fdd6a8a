/**
 * Sorts the places of versions by their keys; those of one key keep their order. Each pass copies three bytes of each key beside its place,
 * and a radix sort orders those. So keys are read seldom, and the misses of the processor's cache overlap, where each comparison of a
 * search waits for its own.
 */
import { sharedBytes } from '../base/key-order.ts';
import { PairSort } from '../base/pair-sort.ts';
import { itemsPerRecord, itemsPerStep, passing } from '../base/passes.ts';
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
const keyBytesMin = 32;
const keyBytesMax = 256;
/** A piece is so many bytes of a key, zeros behind its end, and then the number of those that it has. Pieces sort as their keys do. */
const PIECE_BYTES = 3;

/** Memory for one sort after the other: V8 would leave that of each until the load has ended. */
export function sortRoom(placesMax: number): SharedArrayBuffer {
  return roomFor(12 * placesMax);
}

export class KeySort {
  readonly #blocks: Blocks;
  readonly #places: Uint32Array;
  /** By the same indexes. */
  readonly #pieces: Int32Array;
  readonly #pairs: PairSort;
  readonly #groups: Group[] = [];
  /** In a group that is sorted by its pieces: the next one to look at, and where those begin that are equal to the one before it. */
  #at = 0;
  #equalFrom = 0;

  /** `room`: of `sortRoom`, for at least so many places. */
  constructor(blocks: Blocks, places: Uint32Array, room: SharedArrayBuffer) {
    const { length, buffer, byteOffset } = places;
    this.#blocks = blocks;
    this.#places = places;
    this.#pieces = new Int32Array(room, 0, length);
    const spare = { keys: new Int32Array(room, 4 * length, length), values: new Int32Array(room, 8 * length, length) };
    this.#pairs = new PairSort({ keys: this.#pieces, values: new Int32Array(buffer, byteOffset, length) }, spare);
  }

  /** Each step yields its work, counted in small records. */
  *sorting(): Generator<number, void> {
    yield this.#take(0, this.#places.length, 0) / itemsPerRecord;
    for (let group = this.#groups.pop(); group !== undefined; group = this.#groups.pop()) yield* this.#dividing(group);
  }

  /** Sorts a group by the first piece in which its keys differ, and takes the smaller group of each such piece. */
  *#dividing(group: Group): Generator<number, void> {
    const depth = yield* this.#depthOfDifference(group);
    yield* passing(group.from, group.to, (from, to) => this.#copyPieces(from, to, depth));
    yield* this.#pairs.sorting(group.from, group.to);
    this.#equalFrom = group.from;
    for (this.#at = group.from + 1; this.#equalFrom < group.to; ) yield this.#takeEqual(group.to, depth + PIECE_BYTES);
  }

  /** Takes the next groups of equal pieces. Returns the work. */
  #takeEqual(to: number, depth: number): number {
    const pieces = this.#pieces;
    let [from, at, looks] = [this.#equalFrom, this.#at, 0];
    for (; looks < itemsPerStep && from < to; at++, looks++) {
      const piece = pieces[from] as number;
      if (at < to && pieces[at] === piece) continue;
      // Keys that end in this piece are equal.
      if (at - from > 1 && (piece & 0xff) === PIECE_BYTES) looks += this.#take(from, at, depth);
      from = at;
    }
    [this.#equalFrom, this.#at] = [from, at];
    return looks / itemsPerRecord;
  }

  /** Sorts a small group at once, and leaves any other for later. Returns the work, in places. */
  #take(from: number, to: number, depth: number): number {
    if (this.#isSmall(from, to, depth)) return this.#insertAll(from, to, depth);
    this.#groups.push({ from, to, depth });
    return itemsPerRecord;
  }

  /** Looks further ahead only as the keys prove equal: the last key may differ at once, and all that was compared is then in vain. */
  *#depthOfDifference(group: Group): Generator<number, number> {
    const first = this.#places[group.from] as Place;
    for (let { depth } = group, ahead = keyBytesMin; ; ahead = Math.min(2 * ahead, keyBytesMax)) {
      // Keys that part early mostly show it at both ends.
      let shared = this.#sharedBytes(first, this.#places[group.to - 1] as Place, depth, ahead);
      yield* passing(group.from, group.to, (from, to) => {
        shared = this.#sharedByAll(first, from, to, depth, shared);
      });
      depth += shared;
      if (shared < ahead) return depth;
    }
  }

  #sharedByAll(first: Place, from: number, to: number, depth: number, bytesMax: number): number {
    let shared = bytesMax;
    for (let i = from; i < to && shared > 0; i++)
      shared = this.#sharedBytes(first, this.#places[i] as Place, depth, shared);
    return shared;
  }

  #copyPieces(from: number, to: number, depth: number): void {
    for (let i = from; i < to; i++) this.#pieces[i] = this.#pieceOf(this.#places[i] as Place, depth);
  }

  #isSmall(from: number, to: number, depth: number): boolean {
    if (to - from > fewKeys) return false;
    for (let i = from; i < to; i++) {
      const place = this.#places[i] as Place;
      if (keyLengthAt(this.#blocks.blockAt(place).words, wordOf(place)) > depth + keyBytesMax) return false;
    }
    return true;
  }

  /** An insertion sort. Returns its work, in places. */
  #insertAll(from: number, to: number, depth: number): number {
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
    return itemsPerRecord + moves;
  }

  #isAbove(a: Place, b: Place, depth: number): boolean {
    const differs = depth + this.#sharedBytes(a, b, depth, keyBytesMax);
    return this.#pieceOf(a, differs) >>> 0 > this.#pieceOf(b, differs) >>> 0;
  }

  /** Number of bytes from `depth` on that two keys share, up to `bytesMax`. */
  #sharedBytes(a: Place, b: Place, depth: number, bytesMax: number): number {
    const left = this.#blocks.blockAt(a);
    const right = this.#blocks.blockAt(b);
    const shortest = Math.min(keyLengthAt(left.words, wordOf(a)), keyLengthAt(right.words, wordOf(b)));
    const leftAt = keyStartAt(left, wordOf(a)) + depth;
    const rightAt = keyStartAt(right, wordOf(b)) + depth;
    return sharedBytes(left.view, leftAt, right.view, rightAt, Math.min(bytesMax, shortest - depth));
  }

  #pieceOf(place: Place, depth: number): number {
    const block = this.#blocks.blockAt(place);
    const { view } = block;
    const start = keyStartAt(block, wordOf(place)) + depth;
    const count = keyLengthAt(block.words, wordOf(place)) - depth;
    // The byte before a key is of the same version.
    if (count >= PIECE_BYTES) return (view.getInt32(start - 1) << 8) | PIECE_BYTES;
    return (count > 0 ? view.getUint8(start) << 24 : 0) | (count > 1 ? view.getUint8(start + 1) << 16 : 0) | count;
  }
}
