/** Gives the versions of all runs in the order of their keys; those of one key in the order of the runs. */
import { sharedBytes } from '../base/key-order.ts';
import { keyLengthAt, keyStartAt } from './block.ts';
import { type Blocks, type Place, wordOf } from './blocks.ts';
import type { VersionRun } from './version-run.ts';

/** Keys that a run reads ahead, so that the processor waits for all of them at once. */
const keysAhead = 32;

/** A run, and its first version that is not taken yet. */
class Head {
  readonly #blocks: Blocks;
  readonly #sorted: Uint32Array;
  readonly #base: Place;
  readonly #number: number;
  #at = -1;
  /** Takes what is read ahead. */
  readonly #ahead = new Uint8Array(1);
  #view: DataView;
  #keyStart = 0;
  #keyLength = 0;

  constructor(blocks: Blocks, { sorted, base }: VersionRun, number: number) {
    this.#blocks = blocks;
    this.#sorted = sorted;
    this.#base = base;
    this.#number = number;
    this.#view = blocks.blockAt(this.#placeAt(0)).view;
  }

  get place(): Place {
    return this.#placeAt(this.#at);
  }

  /** Returns false at the run's end. */
  advance(): boolean {
    const at = ++this.#at;
    if (at === this.#sorted.length) return false;
    if (at % keysAhead === 0) this.#readAhead(at, Math.min(at + keysAhead, this.#sorted.length));
    const place = this.#placeAt(at);
    const block = this.#blocks.blockAt(place);
    this.#view = block.view;
    this.#keyStart = keyStartAt(block, wordOf(place));
    this.#keyLength = keyLengthAt(block.words, wordOf(place));
    return true;
  }

  isBefore(other: Head): boolean {
    const shortest = Math.min(this.#keyLength, other.#keyLength);
    const shared = sharedBytes(this.#view, this.#keyStart, other.#view, other.#keyStart, shortest);
    if (shared < shortest)
      return this.#view.getUint8(this.#keyStart + shared) < other.#view.getUint8(other.#keyStart + shared);
    return (this.#keyLength - other.#keyLength || this.#number - other.#number) < 0;
  }

  #placeAt(index: number): Place {
    return ((this.#sorted[index] as Place) + this.#base) >>> 0;
  }

  /** The head of a version, and the line of the processor's cache in which a usual key ends. */
  #readAhead(from: number, to: number): void {
    for (let i = from; i < to; i++) {
      const place = this.#placeAt(i);
      const { bytes } = this.#blocks.blockAt(place);
      const start = 4 * wordOf(place);
      this.#ahead[0] = (bytes[start] as number) + (bytes[Math.min(start + 63, bytes.length - 1)] as number);
    }
  }
}

export class RunMerge {
  /** The run with the lowest key, apart from the heap of the others: while it stays that, a version takes one comparison. */
  #lowest: Head | undefined;
  readonly #heap: Head[];

  /** `runs`: in the order of history, none empty. */
  constructor(blocks: Blocks, runs: readonly VersionRun[]) {
    const heads = runs.map((run, number) => new Head(blocks, run, number)).filter((head) => head.advance());
    // What is sorted is a heap.
    this.#heap = heads.sort((a, b) => (a.isBefore(b) ? -1 : 1));
    this.#lowest = this.#heap.shift();
  }

  /** The next version; 0 behind the last one. */
  take(): Place {
    const lowest = this.#lowest;
    if (lowest === undefined) return 0;
    const { place } = lowest;
    const heap = this.#heap;
    if (!lowest.advance()) {
      const last = heap.pop();
      this.#lowest = last === undefined || heap.length === 0 ? last : this.#replaceTop(last);
    } else if (heap.length > 0 && (heap[0] as Head).isBefore(lowest)) this.#lowest = this.#replaceTop(lowest);
    return place;
  }

  /** Takes the heap's lowest one out, and puts another in. */
  #replaceTop(head: Head): Head {
    const heap = this.#heap;
    const top = heap[0] as Head;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && (heap[child + 1] as Head).isBefore(heap[child] as Head)) child += 1;
      if (head.isBefore(heap[child] as Head)) break;
      heap[at] = heap[child] as Head;
      at = child;
    }
    heap[at] = head;
    return top;
  }
}
