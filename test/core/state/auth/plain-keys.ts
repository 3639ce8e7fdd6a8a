/** Ranges as plain sets of keys. */

/**
 * The given boundary keys and their immediate successors. These suffice to test containment among ranges with those
 * boundaries.
 */
export class PlainKeys {
  readonly #all: readonly string[];

  constructor(ends: readonly string[]) {
    this.#all = [...new Set([...ends, ...ends.map((key) => `${key}\0`)])].filter((key) => key !== '');
  }

  /** The keys of a request's range. */
  of(key: string, end: string): string[] {
    if (end === '') return [key];
    return this.#all.filter((each) => each >= key && (end === '\0' || each < end));
  }

  /** Whether `keys` contains the whole range. An empty range is treated as its start key. */
  containsRange(keys: ReadonlySet<string>, key: string, end: string): boolean {
    return [key, ...this.of(key, end)].every((each) => keys.has(each));
  }
}
