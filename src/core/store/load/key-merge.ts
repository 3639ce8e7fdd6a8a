/** A stable k-way merge of version lists that are sorted by key. */
import { compareKeysAt } from '../mvcc/memory/block.ts';
import { type Blocks, type VersionAddress, wordOffset } from '../mvcc/memory/blocks.ts';

interface Cursor {
  readonly sorted: Uint32Array;
  readonly listIndex: number;
  at: number;
}

export class KeyMerge {
  readonly #blocks: Blocks;
  /** A min-heap ordered by each list's next version. */
  readonly #heap: Cursor[];

  /** The lists must be non-empty and in revision order, which breaks ties between equal keys. */
  constructor(blocks: Blocks, lists: readonly Uint32Array[]) {
    this.#blocks = blocks;
    this.#heap = lists.map((sorted, listIndex) => ({ sorted, listIndex, at: 0 }));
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

function addressOf({ sorted, at }: Cursor): VersionAddress {
  return sorted[at] as VersionAddress;
}
