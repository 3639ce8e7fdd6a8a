/**
 * A set of key ranges with a membership test. The ranges stay sorted and merged, so that validating a txn of a hundred
 * thousand operations takes only as long as sorting them.
 */
import { type ByteString, compareByteStrings } from '../../../base/bytes.ts';

/** Keys in [from, to); empty unless `to` is above `from`. */
export interface KeyRange {
  readonly from: ByteString;
  readonly to: ByteString;
}

export class KeySet {
  /**
   * Runs of ranges, each ascending and without ranges that touch. A run has at least twice as many ranges as the next
   * one, so that adding ranges one by one sorts each of them only a few times.
   */
  #runs: (readonly KeyRange[])[] = [];

  /** Merges all runs, and returns the whole set as ascending, non-empty ranges that neither overlap nor touch. */
  mergeAll(): readonly KeyRange[] {
    if (this.#runs.length > 1) this.#runs = [mergeRanges(this.#runs.flat())];
    return this.#runs[0] ?? [];
  }

  get rangeCount(): number {
    return this.#runs.reduce((sum, run) => sum + run.length, 0);
  }

  add(ranges: readonly KeyRange[]): void {
    let run = mergeRanges(ranges.filter(({ from, to }) => from < to));
    if (run.length === 0) return;
    for (let last = this.#runs.at(-1); last !== undefined && last.length < 2 * run.length; last = this.#runs.at(-1)) {
      this.#runs.pop();
      run = mergeRanges([...last, ...run]);
    }
    this.#runs.push(run);
  }

  has(key: ByteString): boolean {
    return this.#runs.some((run) => covers(run, key));
  }
}

/** Sorts ranges and merges those that overlap or touch. */
function mergeRanges(ranges: readonly KeyRange[]): readonly KeyRange[] {
  const all = [...ranges].sort((a, b) => compareByteStrings(a.from, b.from));
  const result: { from: ByteString; to: ByteString }[] = [];
  for (const { from, to } of all) {
    const last = result[result.length - 1];
    if (last === undefined || last.to < from) result.push({ from, to });
    else if (last.to < to) last.to = to;
  }
  return result;
}

function covers(run: readonly KeyRange[], key: ByteString): boolean {
  let low = 0;
  let high = run.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((run[middle] as KeyRange).from <= key) low = middle + 1;
    else high = middle;
  }
  const found = run[low - 1];
  return found !== undefined && key < found.to;
}
