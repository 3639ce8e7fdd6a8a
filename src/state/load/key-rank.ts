/**
 * Offset-value coding: maps each key at or above a pivot to a numeric rank. A longer common prefix with the pivot gives a lower rank, and
 * the following bytes break ties. A lower rank implies a lower key. Keys with equal ranks must be compared in full.
 *
 * `KeyMerge` (`key-merge.ts`) uses ranks to avoid most key comparisons. A key is given as the buffer (`Block`) and word offset of one of
 * its versions.
 */
import { commonPrefixLength } from '../../base/binary/key-order.ts';
import { type Block, keyLengthAt, keyStartAt } from '../mvcc/memory/block.ts';

/** The longest prefix considered. Its length and the five following bytes fit in a safe integer. */
export const rankedBytesMax = 1_024;
const NEXT_BYTES = 5;

export class KeyRanks {
  #view: DataView = new DataView(new ArrayBuffer(0));
  #start = 0;
  #length = 0;

  /** Makes this version's key the pivot, which invalidates earlier ranks. The initial pivot is the empty key. */
  setPivot(block: Block, at: number): void {
    this.#view = block.view;
    this.#start = keyStartAt(block, at);
    this.#length = keyLengthAt(block.words, at);
  }

  /** Returns the rank of the key of the version at word `at`. */
  rank(block: Block, at: number): number {
    const start = keyStartAt(block, at);
    const length = keyLengthAt(block.words, at);
    const comparedBytes = Math.min(length, this.#length, rankedBytesMax);
    const shared = commonPrefixLength(block.view, start, this.#view, this.#start, comparedBytes);
    let rank = rankedBytesMax - shared;
    for (let i = shared; i < shared + NEXT_BYTES; i++)
      rank = rank * 256 + (i < length ? (block.bytes[start + i] as number) : 0);
    return rank;
  }
}
