/** Lists for up to millions of items. A plain array of that size takes 10 ms to reallocate each time it grows. */
const pageBits = 11;
const pageMask = (1 << pageBits) - 1;

/** The interface common to arrays and `PagedList`. */
export interface List<T> {
  readonly length: number;
  at(index: number): T | undefined;
}

export type Sequence<T> = List<T> & Iterable<T>;

export interface GrowingList<T> extends Sequence<T> {
  push(item: T): void;
  /** Replaces an existing item, or appends one if `index` equals the length. */
  put(index: number, item: T): void;
  truncate(length: number): void;
}

export class PagedList<T> implements GrowingList<T> {
  readonly #pages: T[][] = [];
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(item: T): void {
    if ((this.#length & pageMask) === 0) this.#pages.push([item]);
    else this.#pages[this.#length >>> pageBits]?.push(item);
    this.#length++;
  }

  at(index: number): T | undefined {
    return this.#pages[index >>> pageBits]?.[index & pageMask];
  }

  put(index: number, item: T): void {
    if (index === this.#length) this.push(item);
    else (this.#pages[index >>> pageBits] as T[])[index & pageMask] = item;
  }

  truncate(length: number): void {
    this.#pages.length = (length + pageMask) >>> pageBits;
    if ((length & pageMask) !== 0) (this.#pages[length >>> pageBits] as T[]).length = length & pageMask;
    this.#length = length;
  }

  *[Symbol.iterator](): Generator<T> {
    for (let i = 0; i < this.#length; i++) yield this.at(i) as T;
  }
}

/** Longer arrays take too long to grow. */
const arrayMax = 2048;

/** Appends an item, converting an array to a paged list when it gets long. Returns the list to use from then on. */
export function appendToList<T>(
  list: T[] | GrowingList<T>,
  item: T,
  newList: () => GrowingList<T> = () => new PagedList<T>(),
): T[] | GrowingList<T> {
  if (!Array.isArray(list) || list.length < arrayMax) {
    list.push(item);
    return list;
  }
  const paged = newList();
  for (const each of list) paged.push(each);
  paged.push(item);
  return paged;
}
