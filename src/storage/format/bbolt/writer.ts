/**
 * Writes a bbolt file, etcd's format for snapshots, sequentially and without buffering it:
 *
 *     two meta pages · freelist · the tree of each bucket · a page that lists the buckets and their roots
 *
 * A bucket is a B+ tree. Its *leaves* hold the items, and each *branch* holds the first key and the page number of its
 * children. Each such node takes one page, plus *overflow* pages if its items are large. A tree is written bottom-up:
 * all leaves, then each level of branches, and the root last.
 *
 * The meta pages record the file's size, so a first pass counts pages from the item lengths (`TreeSize`), and a second
 * pass encodes them (`TreeWriter`). No page is unused, which etcd's tools check.
 */
import { assert } from '../../../base/assert.ts';
import {
  branchElement,
  bucketFlag,
  bucketHeader,
  elementBytes,
  emptyPage,
  encodeMetaPage,
  freelistPage,
  leafElement,
  pageBytes,
  pageFlags,
  pageHeader,
} from './pages.ts';

interface PageItem {
  readonly key: Uint8Array;
  /** Set in a leaf. */
  readonly value?: Uint8Array;
  readonly isBucket?: boolean;
  /** The child page. Set in a branch. */
  readonly child?: number;
}

/**
 * Decides where the nodes of one level end, for both passes. A node ends before the item that would overfill its page,
 * but not before it has two items, so that each level has fewer nodes than the one below.
 */
class PageSplitter {
  #items = 0;
  #bytes = pageHeader.size;

  /** Adds an item, and returns whether it starts a new page. */
  add(itemBytes: number): boolean {
    const isFull = this.#items >= 2 && this.#bytes + elementBytes + itemBytes > pageBytes;
    if (isFull) {
      this.#items = 0;
      this.#bytes = pageHeader.size;
    }
    this.#items += 1;
    this.#bytes += elementBytes + itemBytes;
    return isFull;
  }

  /** The size of the current node in pages, including overflow pages. */
  get pages(): number {
    return Math.ceil(this.#bytes / pageBytes);
  }
}

/** The count for one level of a tree. */
interface LevelSize {
  readonly splitter: PageSplitter;
  /** The length of the level's very first key. */
  readonly firstKeyBytes: number;
  /** The pages used by completed nodes, and the number of those nodes. */
  pages: number;
  fullNodes: number;
}

/** Counts the pages of a bucket's tree. */
export class TreeSize {
  /** Level 0 holds the leaves. */
  readonly #levels: LevelSize[] = [];

  /** Adds the next item in key order. */
  add(keyBytes: number, valueBytes: number): void {
    this.#add(0, keyBytes, valueBytes);
  }

  get pages(): number {
    return this.#levels.reduce((sum, { pages, splitter }) => sum + pages + splitter.pages, 0);
  }

  /** The pages of the root, which are the last ones. */
  get rootPages(): number {
    return this.#levels.at(-1)?.splitter.pages ?? 0;
  }

  #add(height: number, keyBytes: number, valueBytes: number): void {
    this.#levels[height] ??= { splitter: new PageSplitter(), firstKeyBytes: keyBytes, pages: 0, fullNodes: 0 };
    const level = this.#levels[height];
    const { pages } = level.splitter;
    const startsNode = level.splitter.add(keyBytes + valueBytes);
    if (!startsNode) return;
    level.pages += pages;
    level.fullNodes += 1;
    // Each node needs an item in the level above. A level with one node is the root and has no such level, so the item
    // for the first node is added only when the second node starts.
    if (level.fullNodes === 1) this.#add(height + 1, level.firstKeyBytes, 0);
    this.#add(height + 1, keyBytes, 0);
  }
}

const nodesPerPart = 1_024;

/**
 * The first key and page number of each node on one level of a tree. There can be hundreds of thousands, so they are
 * stored in parts to avoid long copies.
 */
class TreeLevel {
  readonly #parts: LevelPart[] = [];
  length = 0;

  add(key: Uint8Array, page: number): void {
    if (this.length++ % nodesPerPart === 0) this.#parts.push(new LevelPart());
    this.#parts.at(-1)?.add(key, page);
  }

  *items(): Generator<PageItem> {
    for (const part of this.#parts) yield* part.items();
  }
}

/** A compactly stored part of a `TreeLevel`. */
class LevelPart {
  #keys = Buffer.alloc(1024);
  #keysEnd = 0;
  /** Pairs of a key's end offset and its page number. */
  readonly #entries: number[] = [];

  add(key: Uint8Array, page: number): void {
    const end = this.#keysEnd + key.length;
    if (end > this.#keys.length) this.#keys = Buffer.concat([this.#keys], 2 * end);
    this.#keys.set(key, this.#keysEnd);
    this.#keysEnd = end;
    this.#entries.push(end, page);
  }

  *items(): Generator<PageItem> {
    for (let i = 0, start = 0; i < this.#entries.length; i += 2) {
      const end = this.#entries[i] as number;
      yield { key: this.#keys.subarray(start, end), child: this.#entries[i + 1] as number };
      start = end;
    }
  }
}

/** Encodes the pages of a bucket's tree, as `TreeSize` counted them. Each page is valid until the next is taken. */
export class TreeWriter {
  /** Reused for all pages without overflow, because new buffers would accumulate faster than they are collected. */
  readonly #buffer = Buffer.alloc(pageBytes);
  #nextPage: number;
  #splitter = new PageSplitter();
  #items: PageItem[] = [];
  /** The nodes written so far on the current level, which become the items of the next. */
  #level = new TreeLevel();

  /** `start` is the number of the tree's first page. */
  constructor(start: number) {
    this.#nextPage = start;
  }

  /**
   * Adds an item, which is retained until its page is full. Returns a page if one was completed. Pass `valueBytes` if
   * `TreeSize` counted a larger value, so that the nodes end where they did in the count.
   */
  add(key: Uint8Array, value: Uint8Array, valueBytes = value.length): Buffer | undefined {
    return this.#add({ key, value }, key.length + valueBytes, pageFlags.leaf);
  }

  /** Yields the remaining pages. Call it after the last item. */
  *finish(): Generator<Buffer> {
    if (this.#items.length === 0) return;
    yield this.#flushPage(pageFlags.leaf);
    while (this.#level.length > 1) {
      const below = this.#level;
      this.#level = new TreeLevel();
      this.#splitter = new PageSplitter();
      for (const item of below.items()) {
        const page = this.#add(item, item.key.length, pageFlags.branch);
        if (page !== undefined) yield page;
      }
      yield this.#flushPage(pageFlags.branch);
    }
  }

  #add(item: PageItem, itemBytes: number, flags: number): Buffer | undefined {
    const { pages } = this.#splitter;
    const page = this.#splitter.add(itemBytes) ? this.#flushPage(flags, pages) : undefined;
    this.#items.push(item);
    return page;
  }

  #flushPage(flags: number, pages = this.#splitter.pages): Buffer {
    const buffer = pages === 1 ? this.#buffer.fill(0) : Buffer.alloc(pages * pageBytes);
    const page = encodePage(this.#nextPage, flags, this.#items, buffer);
    this.#level.add((this.#items[0] as PageItem).key, this.#nextPage);
    this.#nextPage += pages;
    this.#items = [];
    return page;
  }
}

/** Assigns consecutive page ranges to the buckets' trees. */
export class FileLayout {
  /** Root pages by name; 0 for an empty bucket. */
  readonly #roots = new Map<string, number>();
  /** After the metas and the freelist. */
  #nextPage = freelistPage + 1;

  /** Returns the tree's first page. */
  allocate(name: string, size: TreeSize): number {
    const start = this.#nextPage;
    this.#nextPage += size.pages;
    this.#roots.set(name, size.pages === 0 ? 0 : this.#nextPage - size.rootPages);
    return start;
  }

  /** Encodes the pages before and after the trees, and returns them with the file's size. */
  frame(): { readonly header: Buffer; readonly trailer: Buffer; readonly totalBytes: number } {
    const buckets = [...this.#roots].sort(([a], [b]) => (a < b ? -1 : 1));
    const items = buckets.map(([name, root]) => ({
      key: Buffer.from(name, 'latin1'),
      value: bucketValue(root),
      isBucket: true,
    }));
    const trailer = encodePage(this.#nextPage, pageFlags.leaf, items, Buffer.alloc(pageBytes));
    const end = this.#nextPage + 1;
    const metas = [0, 1].map((id) => encodeMetaPage(id, { root: this.#nextPage, end }));
    const header = Buffer.concat([...metas, emptyPage(freelistPage, pageFlags.freelist)]);
    return { header, trailer, totalBytes: end * pageBytes };
  }
}

/** The value in the list of buckets: the root page or, for an empty bucket, 0 and an empty leaf. */
function bucketValue(root: number): Buffer {
  const value = Buffer.alloc(root === 0 ? bucketHeader.size + pageHeader.size : bucketHeader.size);
  value.writeBigUInt64LE(BigInt(root), bucketHeader.root);
  if (root === 0) value.writeUInt16LE(pageFlags.leaf, bucketHeader.size + pageHeader.flags);
  return value;
}

/** Encodes a node into the zero-filled `page`: a header, one fixed-size element per item, and then the items' bytes. */
function encodePage(id: number, flags: number, items: readonly PageItem[], page: Buffer): Buffer {
  page.writeBigUInt64LE(BigInt(id), pageHeader.id);
  page.writeUInt16LE(flags, pageHeader.flags);
  page.writeUInt16LE(items.length, pageHeader.count);
  page.writeUInt32LE(page.length / pageBytes - 1, pageHeader.overflowPages);
  let offset = pageHeader.size + items.length * elementBytes;
  items.forEach(({ key, value, isBucket = false, child }, i) => {
    const element = pageHeader.size + i * elementBytes;
    if (child === undefined) {
      page.writeUInt32LE(isBucket ? bucketFlag : 0, element + leafElement.flags);
      page.writeUInt32LE(offset - element, element + leafElement.position);
      page.writeUInt32LE(key.length, element + leafElement.keyLength);
      page.writeUInt32LE(value?.length ?? 0, element + leafElement.valueLength);
    } else {
      page.writeUInt32LE(offset - element, element + branchElement.position);
      page.writeUInt32LE(key.length, element + branchElement.keyLength);
      page.writeBigUInt64LE(BigInt(child), element + branchElement.child);
    }
    page.set(key, offset);
    if (value !== undefined) page.set(value, offset + key.length);
    offset += key.length + (value?.length ?? 0);
  });
  assert(offset <= page.length, 'etcd file: items must fit the pages that were counted for them');
  return page;
}
