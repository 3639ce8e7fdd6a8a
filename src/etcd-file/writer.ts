/**
 * Writes a bbolt file (`pages.ts`) from its beginning to its end, without holding it. The beginning names the end, so a first pass over the
 * items counts pages, by lengths alone (`TreeSize`); a second one makes them (`TreeWriter`). Every page below the end is in use, as etcd's
 * tools check.
 */
import { assert } from '../base/assert.ts';
import {
  bucketBytes,
  bucketFlag,
  elementBytes,
  emptyPage,
  freelistPage,
  metaPage,
  pageBytes,
  pageFlags,
  pageHeadBytes,
} from './pages.ts';

interface PageItem {
  readonly key: Uint8Array;
  /** Of a leaf. */
  readonly value?: Uint8Array;
  readonly isBucket?: boolean;
  /** Of a branch: the page below. */
  readonly child?: number;
}

/** Says where a page ends: before the item that would overfill it. A page has two items at least, unless it is the last one. */
class Cut {
  #items = 0;
  #bytes = pageHeadBytes;

  /** Takes the next item. Returns whether a page is full before it. */
  before(itemBytes: number): boolean {
    const isFull = this.#items >= 2 && this.#bytes + elementBytes + itemBytes > pageBytes;
    if (isFull) {
      this.#items = 0;
      this.#bytes = pageHeadBytes;
    }
    this.#items += 1;
    this.#bytes += elementBytes + itemBytes;
    return isFull;
  }

  /** Pages that the items since then take. */
  get pages(): number {
    return Math.ceil(this.#bytes / pageBytes);
  }
}

interface LevelSize {
  readonly cut: Cut;
  /** Of the first item. */
  readonly keyBytes: number;
  /** Pages that are full, and how many elements lead to them. */
  pages: number;
  full: number;
}

/** Counts the pages of a bucket's tree. */
export class TreeSize {
  /** The leaves first. */
  readonly #levels: LevelSize[] = [];

  /** The next item, in the order of the file. */
  add(keyBytes: number, valueBytes: number): void {
    this.#add(0, keyBytes, valueBytes);
  }

  get pages(): number {
    return this.#levels.reduce((sum, { pages, cut }) => sum + pages + cut.pages, 0);
  }

  /** The pages of the root, which are the last ones. */
  get rootPages(): number {
    return this.#levels.at(-1)?.cut.pages ?? 0;
  }

  #add(at: number, keyBytes: number, valueBytes: number): void {
    this.#levels[at] ??= { cut: new Cut(), keyBytes, pages: 0, full: 0 };
    const level = this.#levels[at];
    const { pages } = level.cut;
    if (!level.cut.before(keyBytes + valueBytes)) return;
    level.pages += pages;
    level.full += 1;
    if (level.full === 1) this.#add(at + 1, level.keyBytes, 0);
    this.#add(at + 1, keyBytes, 0);
  }
}

const pagesPerPart = 1_024;

/** First keys and numbers of a level's pages. A large file has hundreds of thousands, so they are kept in parts: to move all takes long. */
class Level {
  readonly #parts: LevelPart[] = [];
  length = 0;

  add(key: Uint8Array, page: number): void {
    if (this.length++ % pagesPerPart === 0) this.#parts.push(new LevelPart());
    this.#parts.at(-1)?.add(key, page);
  }

  *items(): Generator<PageItem> {
    for (const part of this.#parts) yield* part.items();
  }
}

/** Some of them, in few bytes each. */
class LevelPart {
  #keys = Buffer.alloc(1024);
  #keysEnd = 0;
  /** End of each key, and its page. */
  readonly #marks: number[] = [];

  add(key: Uint8Array, page: number): void {
    const end = this.#keysEnd + key.length;
    if (end > this.#keys.length) {
      const wider = Buffer.alloc(end * 2);
      this.#keys.copy(wider, 0, 0, this.#keysEnd);
      this.#keys = wider;
    }
    this.#keys.set(key, this.#keysEnd);
    this.#keysEnd = end;
    this.#marks.push(end, page);
  }

  *items(): Generator<PageItem> {
    for (let i = 0, start = 0; i < this.#marks.length; i += 2) {
      const end = this.#marks[i] as number;
      yield { key: this.#keys.subarray(start, end), child: this.#marks[i + 1] as number };
      start = end;
    }
  }
}

/** Makes the pages of a bucket's tree, as `TreeSize` counted them. Each is valid until the next one is asked for. */
export class TreeWriter {
  /** Room for nearly all pages: a new one for each would leave more behind than is collected meanwhile. */
  readonly #room = Buffer.alloc(pageBytes);
  #next: number;
  #cut = new Cut();
  #items: PageItem[] = [];
  #level = new Level();

  /** `start`: its first page. */
  constructor(start: number) {
    this.#next = start;
  }

  /** Takes the next item and keeps it until its page is full. Returns that page. `valueBytes`: what was counted, if that was more. */
  add(key: Uint8Array, value: Uint8Array, valueBytes = value.length): Buffer | undefined {
    return this.#add({ key, value }, key.length + valueBytes, pageFlags.leaf);
  }

  /** The other pages, after the last item. */
  *rest(): Generator<Buffer> {
    if (this.#items.length === 0) return;
    yield this.#page(pageFlags.leaf);
    while (this.#level.length > 1) {
      const below = this.#level;
      this.#level = new Level();
      this.#cut = new Cut();
      for (const item of below.items()) {
        const page = this.#add(item, item.key.length, pageFlags.branch);
        if (page !== undefined) yield page;
      }
      yield this.#page(pageFlags.branch);
    }
  }

  #add(item: PageItem, itemBytes: number, flags: number): Buffer | undefined {
    const { pages } = this.#cut;
    const page = this.#cut.before(itemBytes) ? this.#page(flags, pages) : undefined;
    this.#items.push(item);
    return page;
  }

  #page(flags: number, pages = this.#cut.pages): Buffer {
    const page = pageOf(
      this.#next,
      flags,
      this.#items,
      pages === 1 ? this.#room.fill(0) : Buffer.alloc(pages * pageBytes),
    );
    this.#level.add((this.#items[0] as PageItem).key, this.#next);
    this.#next += pages;
    this.#items = [];
    return page;
  }
}

/** Places the trees of the buckets, one behind the other. */
export class FileLayout {
  /** Root pages by name; 0 for an empty bucket. */
  readonly #roots = new Map<string, number>();
  /** After the metas and the freelist. */
  #next = freelistPage + 1;

  /** Returns the tree's first page. */
  place(name: string, size: TreeSize): number {
    const start = this.#next;
    this.#next += size.pages;
    this.#roots.set(name, size.pages === 0 ? 0 : this.#next - size.rootPages);
    return start;
  }

  /** The pages before and after all trees. */
  frame(): { readonly head: Buffer; readonly tail: Buffer; readonly bytes: number } {
    const buckets = [...this.#roots].sort(([a], [b]) => (a < b ? -1 : 1));
    const items = buckets.map(([name, root]) => ({
      key: Buffer.from(name, 'latin1'),
      value: bucketValue(root),
      isBucket: true,
    }));
    const tail = pageOf(this.#next, pageFlags.leaf, items, Buffer.alloc(pageBytes));
    const end = this.#next + 1;
    const metas = [0, 1].map((id) => metaPage(id, { root: this.#next, end }));
    const head = Buffer.concat([...metas, emptyPage(freelistPage, pageFlags.freelist)]);
    return { head, tail, bytes: end * pageBytes };
  }
}

function bucketValue(root: number): Buffer {
  const value = Buffer.alloc(root === 0 ? bucketBytes + pageHeadBytes : bucketBytes);
  value.writeBigUInt64LE(BigInt(root), 0);
  if (root === 0) value.writeUInt16LE(pageFlags.leaf, bucketBytes + 8);
  return value;
}

/** Writes a page into zeros of its length. */
function pageOf(id: number, flags: number, items: readonly PageItem[], page: Buffer): Buffer {
  page.writeBigUInt64LE(BigInt(id), 0);
  page.writeUInt16LE(flags, 8);
  page.writeUInt16LE(items.length, 10);
  page.writeUInt32LE(page.length / pageBytes - 1, 12);
  let at = pageHeadBytes + items.length * elementBytes;
  items.forEach(({ key, value, isBucket = false, child }, i) => {
    const element = pageHeadBytes + i * elementBytes;
    if (child === undefined) {
      page.writeUInt32LE(isBucket ? bucketFlag : 0, element);
      page.writeUInt32LE(at - element, element + 4);
      page.writeUInt32LE(key.length, element + 8);
      page.writeUInt32LE(value?.length ?? 0, element + 12);
    } else {
      page.writeUInt32LE(at - element, element);
      page.writeUInt32LE(key.length, element + 4);
      page.writeBigUInt64LE(BigInt(child), element + 8);
    }
    page.set(key, at);
    if (value !== undefined) page.set(value, at + key.length);
    at += key.length + (value?.length ?? 0);
  });
  assert(at <= page.length, 'etcd file: items fit the pages that were counted for them');
  return page;
}
