/** A stable LSD radix sort of 32-bit key-value pairs by unsigned key. */
import { visitInSteps } from '../load-steps.ts';

/** Parallel arrays. */
interface Pairs {
  readonly keys: Int32Array;
  readonly values: Int32Array;
}

export class PairSort {
  readonly #pairs: Pairs;
  readonly #spare: Pairs;
  /** For each byte value, first its count and then its next output index. */
  readonly #counts = new Int32Array(256);

  /** `spare` is scratch space of the same size as `pairs`. */
  constructor(pairs: Pairs, spare: Pairs) {
    this.#pairs = pairs;
    this.#spare = spare;
  }

  /** Sorts [from, to), skipping bytes that are equal in all keys. Yields the cost of each step. */
  *sort(from: number, to: number): Generator<number, void> {
    let [source, target] = [this.#pairs, this.#spare];
    let differing = 0;
    let descents = 0;
    yield* visitInSteps(from, to, (start, end) => {
      differing |= differingBits(source.keys, Math.max(start, from + 1), end);
      descents += countDescents(source.keys, Math.max(start, from + 1), end);
    });
    for (let shift = 0; shift < 32 && descents > 0; shift += 8) {
      if (((differing >>> shift) & 0xff) === 0) continue;
      const counts = this.#counts.fill(0);
      yield* visitInSteps(from, to, (start, end) => count(source.keys, start, end, shift, counts));
      for (let byte = 0, next = from; byte < counts.length; byte++) {
        const first = next;
        next += counts[byte] as number;
        counts[byte] = first;
      }
      yield* visitInSteps(from, to, (start, end) => this.#scatter(source, target, start, end, shift));
      [source, target] = [target, source];
    }
    if (source !== this.#pairs) yield* visitInSteps(from, to, (start, end) => copy(source, target, start, end));
  }

  #scatter(source: Pairs, target: Pairs, start: number, end: number, shift: number): void {
    const counts = this.#counts;
    for (let i = start; i < end; i++) {
      const key = source.keys[i] as number;
      const at = counts[(key >>> shift) & 0xff] as number;
      target.keys[at] = key;
      target.values[at] = source.values[i] as number;
      counts[(key >>> shift) & 0xff] = at + 1;
    }
  }
}

/** Returns the bits in which any key differs from its predecessor. */
function differingBits(keys: Int32Array, start: number, end: number): number {
  let bits = 0;
  for (let i = start; i < end; i++) bits |= (keys[i] as number) ^ (keys[i - 1] as number);
  return bits;
}

function countDescents(keys: Int32Array, start: number, end: number): number {
  let descents = 0;
  for (let i = start; i < end; i++) if ((keys[i] as number) >>> 0 < (keys[i - 1] as number) >>> 0) descents++;
  return descents;
}

function count(keys: Int32Array, start: number, end: number, shift: number, counts: Int32Array): void {
  for (let i = start; i < end; i++) {
    const byte = ((keys[i] as number) >>> shift) & 0xff;
    counts[byte] = (counts[byte] as number) + 1;
  }
}

/** A loop is faster than `set`, which copies shared memory byte by byte. */
function copy(source: Pairs, target: Pairs, start: number, end: number): void {
  for (let i = start; i < end; i++) {
    target.keys[i] = source.keys[i] as number;
    target.values[i] = source.values[i] as number;
  }
}
