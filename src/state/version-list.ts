/**
 * Long lists of versions, four bytes each. They hold their blocks, so they stay readable after the store has moved on: answers and watchers
 * take their time.
 */
import type { GrowingList, List, Sequence } from '../base/pages.ts';
import type { Block } from './block.ts';
import { numberOf, type Place, placeOf, wordOf } from './blocks.ts';
import { KeyVersion } from './key-version.ts';

const PAGE_BITS = 11;
const PAGE_MASK = (1 << PAGE_BITS) - 1;

export class VersionList<V extends KeyVersion | undefined = KeyVersion> implements GrowingList<V> {
  /** By numbers of this list. */
  readonly #blocks: Block[] = [];
  readonly #numbers = new Map<Block, number>();
  readonly #pages: Uint32Array[] = [];
  #length = 0;
  #lastBlock: Block | undefined;
  #lastNumber = 0;

  get length(): number {
    return this.#length;
  }

  at(index: number): V | undefined {
    const place = index < this.#length ? (this.#pages[index >>> PAGE_BITS]?.[index & PAGE_MASK] ?? 0) : 0;
    return place === 0 ? undefined : (new KeyVersion(this.#blocks[numberOf(place)] as Block, wordOf(place)) as V);
  }

  push(version: V): void {
    this.put(this.#length, version);
  }

  put(index: number, version: V): void {
    const place = version === undefined ? 0 : placeOf(this.#numberOf(version.block), version.at);
    if (index >>> PAGE_BITS === this.#pages.length) this.#pages.push(new Uint32Array(1 << PAGE_BITS));
    (this.#pages[index >>> PAGE_BITS] as Uint32Array)[index & PAGE_MASK] = place;
    if (index === this.#length) this.#length++;
  }

  shorten(length: number): void {
    this.#pages.length = (length + PAGE_MASK) >>> PAGE_BITS;
    this.#length = length;
  }

  *[Symbol.iterator](): Generator<V> {
    for (let i = 0; i < this.#length; i++) yield this.at(i) as V;
  }

  #numberOf(block: Block): number {
    if (block === this.#lastBlock) return this.#lastNumber;
    let number = this.#numbers.get(block);
    if (number === undefined) {
      number = this.#blocks.push(block) - 1;
      this.#numbers.set(block, number);
    }
    this.#lastBlock = block;
    this.#lastNumber = number;
    return number;
  }
}

/** The versions at places of the store, with the store's blocks as they were then. */
export class PlacedVersions implements Sequence<KeyVersion> {
  readonly #blocks: readonly (Block | undefined)[];
  readonly #places: List<Place>;

  constructor(blocks: readonly (Block | undefined)[], places: List<Place>) {
    this.#blocks = blocks;
    this.#places = places;
  }

  get length(): number {
    return this.#places.length;
  }

  at(index: number): KeyVersion | undefined {
    const place = this.#places.at(index);
    return place === undefined ? undefined : new KeyVersion(this.#blocks[numberOf(place)] as Block, wordOf(place));
  }

  *[Symbol.iterator](): Generator<KeyVersion> {
    for (let i = 0; i < this.length; i++) yield this.at(i) as KeyVersion;
  }
}

/** For lists that grow. */
export function newList(): VersionList {
  return new VersionList();
}
