/**
 * Growable numeric arrays indexed by slot. A column consists of fixed-size chunks that are allocated on first write, so
 * growth copies nothing, and unwritten ranges use no memory and read as 0. Each element type has its own class because
 * shared code would be polymorphic and make V8 box doubles.
 */
import { allocStateMemory } from '../bytes.ts';

/** A chunk has 2^14 slots, which is at most 128 KiB. */
const CHUNK_BITS = 14;
const CHUNK_SLOTS = 1 << CHUNK_BITS;
const CHUNK_MASK = CHUNK_SLOTS - 1;

export class Float64Column<T extends number = number> {
  readonly #chunks: (Float64Array | undefined)[] = [];

  get(slot: number): T {
    const chunk = this.#chunks[slot >>> CHUNK_BITS];
    return (chunk === undefined ? 0 : chunk[slot & CHUNK_MASK]) as T;
  }

  set(slot: number, value: T | 0): void {
    let chunk = this.#chunks[slot >>> CHUNK_BITS];
    if (chunk === undefined) {
      chunk = new Float64Array(allocStateMemory(8 * CHUNK_SLOTS));
      storeChunk(this.#chunks, slot >>> CHUNK_BITS, chunk);
    }
    chunk[slot & CHUNK_MASK] = value;
  }
}

export class Int32Column {
  readonly #chunks: (Int32Array | undefined)[] = [];

  get(slot: number): number {
    const chunk = this.#chunks[slot >>> CHUNK_BITS];
    return chunk === undefined ? 0 : (chunk[slot & CHUNK_MASK] as number);
  }

  set(slot: number, value: number): void {
    let chunk = this.#chunks[slot >>> CHUNK_BITS];
    if (chunk === undefined) {
      chunk = new Int32Array(allocStateMemory(4 * CHUNK_SLOTS));
      storeChunk(this.#chunks, slot >>> CHUNK_BITS, chunk);
    }
    chunk[slot & CHUNK_MASK] = value;
  }
}

export class Uint8Column {
  readonly #chunks: (Uint8Array | undefined)[] = [];

  get(slot: number): number {
    const chunk = this.#chunks[slot >>> CHUNK_BITS];
    return chunk === undefined ? 0 : (chunk[slot & CHUNK_MASK] as number);
  }

  set(slot: number, value: number): void {
    let chunk = this.#chunks[slot >>> CHUNK_BITS];
    if (chunk === undefined) {
      chunk = new Uint8Array(allocStateMemory(CHUNK_SLOTS));
      storeChunk(this.#chunks, slot >>> CHUNK_BITS, chunk);
    }
    chunk[slot & CHUNK_MASK] = value;
  }
}

/** Stores a chunk without leaving holes in the array, which would make access slower. */
function storeChunk<T>(chunks: (T | undefined)[], at: number, chunk: T): void {
  while (chunks.length <= at) chunks.push(undefined);
  chunks[at] = chunk;
}
