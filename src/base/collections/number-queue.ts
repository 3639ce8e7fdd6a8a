/**
 * A queue of uint32 values with stable indexes. It consists of chunks, so growth copies nothing and dropped chunks can
 * be freed. A full chunk whose values ascend in small increments, as the addresses of key versions in `History` usually
 * do, is packed (delta-encoded) to about half its size, unless a slice already refers to it.
 */
import { allocStateMemory } from '../bytes.ts';
import type { List } from './paged-list.ts';

const CHUNK_BITS = 12;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;
const CHUNK_LENGTH = 1 << CHUNK_BITS;
/** In a packed chunk, each group of 32 values shares a base. */
const GROUP_BITS = 5;
const GROUP_LENGTH = 1 << GROUP_BITS;

/**
 * A packed chunk (`Uint16Array`) holds each value's delta from the first of its group, followed by the two halves of
 * each base.
 */
type Chunk = Uint32Array | Uint16Array;

export class NumberQueue {
  #chunks: Chunk[] = [];
  /** Chunks that a slice refers to. A change copies them, but `push` need not: it writes past every slice. */
  readonly #shared = new WeakSet<Chunk>();
  /** The most recent slice, cached because thousands of watchers may request the same one. */
  #lastSlice: { readonly from: number; readonly slice: Slice } | undefined;
  /** Index of the first value in `#chunks`. It is a multiple of the chunk length. */
  #origin = 0;
  #start = 0;
  #end = 0;
  /** Memory left over from a failed attempt to pack a chunk. */
  #spare: Uint16Array | undefined;

  /** Index of the first retained value. Equals `end` if the queue is empty. */
  get start(): number {
    return this.#start;
  }

  /** Index of the next number. */
  get end(): number {
    return this.#end;
  }

  push(value: number): void {
    const at = this.#end - this.#origin;
    if (at >>> CHUNK_BITS === this.#chunks.length) this.#addChunk();
    (this.#chunks[at >>> CHUNK_BITS] as Uint32Array)[at & CHUNK_MASK] = value;
    this.#end += 1;
  }

  /**
   * If the full chunk can be packed, the packed copy takes its place, and its memory is reused as the new last chunk.
   * Discarded memory from `allocStateMemory` triggers no garbage collection, so it would otherwise linger.
   */
  #addChunk(): void {
    const full = this.#chunks.at(-1) as Uint32Array | undefined;
    const packed = full === undefined || this.#shared.has(full) ? undefined : this.#tryPack(full);
    if (packed === undefined) this.#chunks.push(newChunk());
    else this.#chunks.splice(-1, 0, packed);
  }

  /** Returns a packed copy of a full chunk, or undefined if the deltas do not fit. */
  #tryPack(numbers: Uint32Array): Uint16Array | undefined {
    const chunk = this.#spare ?? new Uint16Array(allocStateMemory(2 * baseIndex(CHUNK_LENGTH)));
    const fits = fillPacked(numbers, chunk);
    this.#spare = fits ? undefined : chunk;
    return fits ? chunk : undefined;
  }

  /** `index` must be in [start, end). */
  at(index: number): number {
    return readNumber(this.#chunks, index - this.#origin);
  }

  set(index: number, value: number): void {
    const at = index - this.#origin;
    let chunk = this.#chunks[at >>> CHUNK_BITS] as Chunk;
    if (chunk instanceof Uint16Array || this.#shared.has(chunk)) {
      this.#lastSlice = undefined;
      chunk = newChunk();
      for (let i = 0; i < CHUNK_LENGTH; i++) chunk[i] = readNumber(this.#chunks, (at & ~CHUNK_MASK) + i);
      this.#chunks[at >>> CHUNK_BITS] = chunk;
    }
    chunk[at & CHUNK_MASK] = value;
  }

  /** Returns an immutable view of [from, to) without copying the values. */
  slice(from: number, to: number): List<number> {
    if (this.#lastSlice?.from === from && this.#lastSlice.slice.length === to - from) return this.#lastSlice.slice;
    const [first, end] = [from - this.#origin, to - this.#origin];
    const chunks = this.#chunks.slice(first >>> CHUNK_BITS, (end + CHUNK_MASK) >>> CHUNK_BITS);
    for (const chunk of chunks) this.#shared.add(chunk);
    this.#lastSlice = { from, slice: new Slice(chunks, first & CHUNK_MASK, to - from) };
    return this.#lastSlice.slice;
  }

  dropBelow(index: number): void {
    this.#start = Math.max(this.#start, Math.min(index, this.#end));
    const unused = Math.floor((this.#start - this.#origin) / CHUNK_LENGTH);
    if (unused === 0) return;
    this.#lastSlice = undefined;
    this.#chunks = this.#chunks.slice(unused);
    this.#origin += unused * CHUNK_LENGTH;
  }
}

class Slice implements List<number> {
  readonly #chunks: readonly Chunk[];
  readonly #first: number;
  readonly length: number;

  /** `first` is the offset in the first chunk. */
  constructor(chunks: readonly Chunk[], first: number, length: number) {
    this.#chunks = chunks;
    this.#first = first;
    this.length = length;
  }

  at(index: number): number | undefined {
    return index >= 0 && index < this.length ? readNumber(this.#chunks, this.#first + index) : undefined;
  }
}

function newChunk(): Uint32Array {
  return new Uint32Array(allocStateMemory(4 * CHUNK_LENGTH));
}

function readNumber(chunks: readonly Chunk[], at: number): number {
  const chunk = chunks[at >>> CHUNK_BITS] as Chunk;
  const i = at & CHUNK_MASK;
  if (chunk instanceof Uint32Array) return chunk[i] as number;
  const base = baseIndex(i);
  return (((chunk[base] as number) << 16) + (chunk[base + 1] as number) + (chunk[i] as number)) >>> 0;
}

/** Fills a packed chunk. Returns false if a delta is negative or exceeds 16 bits. */
function fillPacked(numbers: Uint32Array, chunk: Uint16Array): boolean {
  for (let first = 0; first < CHUNK_LENGTH; first += GROUP_LENGTH) {
    const base = (numbers[first] as number) | 0;
    let deltas = 0;
    for (let i = first; i < first + GROUP_LENGTH; i++) {
      const delta = ((numbers[i] as number) - base) | 0;
      chunk[i] = delta;
      deltas |= delta;
    }
    if (deltas >>> 16 !== 0) return false;
    chunk[baseIndex(first)] = base >>> 16;
    chunk[baseIndex(first) + 1] = base & 0xffff;
  }
  return true;
}

/** Returns the index in a packed chunk of the base for value `i`. */
function baseIndex(i: number): number {
  return CHUNK_LENGTH + 2 * (i >>> GROUP_BITS);
}
