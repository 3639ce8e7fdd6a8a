/** A ring buffer of the most recent ids. Its memory is allocated on first use. */
export class RecentIds {
  readonly #max: number;
  #ids = new BigInt64Array(0);
  /** Ids ever added, including overwritten ones. */
  count = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Returns the id's index in the ring. Once the ring is full, this overwrites the oldest id. */
  add(id: bigint): number {
    if (this.count === 0) this.#ids = new BigInt64Array(this.#max);
    const at = this.count++ % this.#max;
    this.#ids[at] = id;
    return at;
  }

  at(index: number): bigint {
    return this.#ids[index] as bigint;
  }

  /** Returns the index of the id's newest occurrence, or -1. */
  indexOf(id: bigint): number {
    const next = this.count % this.#max;
    const newest = next === 0 ? -1 : this.#ids.lastIndexOf(id, next - 1);
    return newest >= 0 || this.count < this.#max ? newest : this.#ids.lastIndexOf(id);
  }
}
