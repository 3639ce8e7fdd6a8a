/**
 * Sorts versions by key with a natural merge sort, which is fast if keys were written in mostly ascending order, as with imports,
 * timestamps or counters. It finds the ascending segments and merges them, and aborts early if they are so short that `KeySort`
 * (`key-sort.ts`) is faster. Each step yields its cost, so that the caller can pause.
 */
import { itemsPerStep, itemsPerWorkUnit, numbersPerItem } from '../../base/load-steps.ts';
import { compareKeysAt, keyLengthAt } from '../mvcc/memory/block.ts';
import { type Blocks, type VersionAddress, wordOffset } from '../mvcc/memory/blocks.ts';
import { KeyMerge } from './key-merge.ts';

/** The sort aborts if it meets more than `shortSegmentsMax` segments plus one per `segmentLengthMin` versions. */
const segmentLengthMin = 16;
const shortSegmentsMax = 16;
/** The heap operations for one segment cost as much as this many versions. */
const segmentCost = 32;
/** The sort aborts at a longer key, because comparing such keys would make a step too long. */
const shortKeyBytesMax = 255;

export class NaturalMergeSort {
  readonly #blocks: Blocks;
  readonly #addresses: Uint32Array;
  readonly #merge: KeyMerge;
  /** While scanning, the ascending segments found. While merging, the ranges copied. */
  #segmentCount = 0;
  /** Start index of the current segment. */
  #start = 0;

  /** `addresses` locate the versions in `blocks`, the in-memory version storage. They must be non-empty and in revision order. */
  constructor(blocks: Blocks, addresses: Uint32Array) {
    this.#blocks = blocks;
    this.#addresses = addresses;
    this.#merge = new KeyMerge(blocks);
  }

  /** Fills `sorted`. Returns false if it aborted. */
  *sort(sorted: Uint32Array): Generator<number, boolean> {
    const { length } = sorted;
    for (let at = 0; at < length; ) {
      at = this.#findSegments(at);
      if (at < 0) return false;
      yield itemsPerStep / itemsPerWorkUnit;
    }
    this.#endSegment(length);
    this.#segmentCount = 0;
    for (let at = 0; at < length; ) {
      at = this.#mergeStep(sorted, at);
      if (this.#isTooFragmented(at)) return false;
      yield itemsPerStep / itemsPerWorkUnit;
    }
    return true;
  }

  /** Scans one step's versions for segment boundaries, starting at `from`. Returns the next index, or -1 to abort. */
  #findSegments(from: number): number {
    const blocks = this.#blocks;
    let at = from;
    for (let budget = itemsPerStep; budget > 0 && at < this.#addresses.length; at++, budget--) {
      const address = this.#addresses[at] as VersionAddress;
      const previous = this.#addresses[Math.max(0, at - 1)] as VersionAddress;
      const block = blocks.blockAt(address);
      if (keyLengthAt(block.words, wordOffset(address)) > shortKeyBytesMax) return -1;
      if (compareKeysAt(block, wordOffset(address), blocks.blockAt(previous), wordOffset(previous)) < 0) {
        this.#endSegment(at);
        if (this.#isTooFragmented(at)) return -1;
        budget -= segmentCost;
      }
    }
    return at;
  }

  #endSegment(end: number): void {
    this.#merge.add({ sorted: this.#addresses.subarray(this.#start, end), base: 0 });
    this.#start = end;
    this.#segmentCount++;
  }

  /** Merges one step's versions into `sorted`, starting at `from`. Returns the next index. */
  #mergeStep(sorted: Uint32Array, from: number): number {
    const merge = this.#merge;
    let at = from;
    for (let budget = itemsPerStep; budget > 0 && merge.next(budget * numbersPerItem); this.#segmentCount++) {
      const count = merge.to - merge.from;
      sorted.set(merge.list.sorted.subarray(merge.from, merge.to), at);
      at += count;
      budget -= segmentCost + Math.ceil(count / numbersPerItem);
    }
    return at;
  }

  #isTooFragmented(versionCount: number): boolean {
    return this.#segmentCount > shortSegmentsMax + versionCount / segmentLengthMin;
  }
}
