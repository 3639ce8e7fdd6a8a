/** A stable k-way merge of version lists that are sorted by key. */
import { compareKeysAt } from '../mvcc/memory/block.ts';
import { type Blocks, type VersionAddress, wordOffset } from '../mvcc/memory/blocks.ts';

export interface SortedAddresses {
  readonly sorted: Uint32Array;
  /** Added to each address. A worker thread numbers its blocks from 0, and the main thread renumbers them. */
  readonly base: VersionAddress;
}

interface Cursor extends SortedAddresses {
  readonly listIndex: number;
  at: number;
}

export class KeyMerge {
  readonly #blocks: Blocks;
  /** A min-heap ordered by each list's next version. */
  readonly #heap: Cursor[];

  /** The lists must be non-empty and in revision order, which breaks ties between equal keys. */
  constructor(blocks: Blocks, lists: readonly SortedAddresses[]) {
    this.#blocks = blocks;
    this.#heap = lists.map(({ sorted, base }, listIndex) => ({ sorted, base, listIndex, at: 0 }));
    this.#heap.sort((a, b) => this.#compare(a, b));
  }

  /** Takes the next version. One must remain. */
  next(): VersionAddress {
    const lowest = this.#heap[0] as Cursor;
    const address = addressOf(lowest);
    const root = ++lowest.at < lowest.sorted.length ? lowest : (this.#heap.pop() as Cursor);
    if (this.#heap.length > 0) this.#replaceRoot(root);
    return address;
  }

  #replaceRoot(cursor: Cursor): void {
    const heap = this.#heap;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && this.#compare(heap[child + 1] as Cursor, heap[child] as Cursor) < 0) child++;
      if (this.#compare(cursor, heap[child] as Cursor) < 0) break;
      heap[at] = heap[child] as Cursor;
      at = child;
    }
    heap[at] = cursor;
  }

  #compare(a: Cursor, b: Cursor): number {
    const blocks = this.#blocks;
    const left = addressOf(a);
    const right = addressOf(b);
    const order = compareKeysAt(blocks.blockAt(left), wordOffset(left), blocks.blockAt(right), wordOffset(right));
    return order || a.listIndex - b.listIndex;
  }
}

function addressOf({ sorted, base, at }: Cursor): VersionAddress {
  return ((sorted[at] as VersionAddress) + base) >>> 0;
}
