/**
 * A number that orders keys which are not below a pivot key (offset-value coding): the more bytes a key shares with the pivot, the lower it
 * is, and then by the next bytes. A lower rank means a lower key; equal ranks say nothing.
 */
import { sharedBytes } from '../base/key-order.ts';
import { type Block, keyLengthAt, keyStartAt } from './block.ts';

/** Shared bytes that count. With the five bytes behind them, a rank is a safe integer. */
export const rankedBytesMax = 1_024;
const NEXT_BYTES = 5;

export class KeyRanks {
  #view: DataView = new DataView(new ArrayBuffer(0));
  #start = 0;
  #length = 0;

  /** The key of this version is the pivot from now on, instead of the empty one. Earlier ranks are void. */
  pivotOn(block: Block, at: number): void {
    this.#view = block.view;
    this.#start = keyStartAt(block, at);
    this.#length = keyLengthAt(block.words, at);
  }

  /** Of the key of the version at word `at`. */
  of(block: Block, at: number): number {
    const start = keyStartAt(block, at);
    const length = keyLengthAt(block.words, at);
    const shared = sharedBytes(
      block.view,
      start,
      this.#view,
      this.#start,
      Math.min(length, this.#length, rankedBytesMax),
    );
    let rank = rankedBytesMax - shared;
    for (let i = shared; i < shared + NEXT_BYTES; i++)
      rank = rank * 256 + (i < length ? (block.bytes[start + i] as number) : 0);
    return rank;
  }
}
