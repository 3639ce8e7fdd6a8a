/**
 * Compact lists of versions, at four bytes per element. They hold references to the blocks that contain the versions,
 * so slow responses and watchers can still read versions that the store has removed.
 */
import type { GrowingList, List, Sequence } from '../../../../base/collections/paged-list.ts';
import type { Block } from './block.ts';
import { blockNumberOf, makeAddress, type VersionAddress, wordOffset } from './blocks.ts';
import { KeyVersion } from './key-version.ts';

const PAGE_BITS = 11;
const PAGE_MASK = (1 << PAGE_BITS) - 1;

export class VersionList<V extends KeyVersion | undefined = KeyVersion> implements GrowingList<V> {
  /** Indexed by block numbers that are local to this list. */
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
    const address = index < this.#length ? (this.#pages[index >>> PAGE_BITS]?.[index & PAGE_MASK] ?? 0) : 0;
    return address === 0
      ? undefined
      : (new KeyVersion(this.#blocks[blockNumberOf(address)] as Block, wordOffset(address)) as V);
  }

  push(version: V): void {
    this.put(this.#length, version);
  }

  put(index: number, version: V): void {
    const address = version === undefined ? 0 : makeAddress(this.#internBlock(version.block), version.at);
    if (index >>> PAGE_BITS === this.#pages.length) this.#pages.push(new Uint32Array(1 << PAGE_BITS));
    (this.#pages[index >>> PAGE_BITS] as Uint32Array)[index & PAGE_MASK] = address;
    if (index === this.#length) this.#length++;
  }

  truncate(length: number): void {
    this.#pages.length = (length + PAGE_MASK) >>> PAGE_BITS;
    this.#length = length;
  }

  *[Symbol.iterator](): Generator<V> {
    for (let i = 0; i < this.#length; i++) yield this.at(i) as V;
  }

  #internBlock(block: Block): number {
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

/** Versions by address. `blocks` is a copy of the store's block list, because block numbers are reused. */
export class VersionSlice implements Sequence<KeyVersion> {
  readonly #blocks: readonly (Block | undefined)[];
  readonly #addresses: List<VersionAddress>;

  constructor(blocks: readonly (Block | undefined)[], addresses: List<VersionAddress>) {
    this.#blocks = blocks;
    this.#addresses = addresses;
  }

  get length(): number {
    return this.#addresses.length;
  }

  at(index: number): KeyVersion | undefined {
    const address = this.#addresses.at(index);
    return address === undefined
      ? undefined
      : new KeyVersion(this.#blocks[blockNumberOf(address)] as Block, wordOffset(address));
  }

  *[Symbol.iterator](): Generator<KeyVersion> {
    for (let i = 0; i < this.length; i++) yield this.at(i) as KeyVersion;
  }
}

export function newVersionList(): VersionList {
  return new VersionList();
}
