/**
 * Reads the buckets of a bbolt file. It checks that pages lie within the file and that keys ascend, so that a damaged
 * file causes an `EtcdFileError` and never an endless loop.
 */
import { type ByteString, byteString, compareBytes } from '../../../base/bytes.ts';
import {
  branchElement,
  bucketFlag,
  bucketHeader,
  elementBytes,
  leafElement,
  type Meta,
  metaBody,
  pageFlags,
  pageHeader,
  readMeta,
} from './pages.ts';

export interface FileBytes {
  readonly length: number;
  /** Reads a range that lies within the file. The next call may overwrite the result. */
  read(offset: number, length: number): Buffer;
}

/** The file is invalid. The message does not include its name. */
export class EtcdFileError extends Error {
  override readonly name = 'EtcdFileError';
}

/** One key of a bucket. `key` and `value` are views that keep a copy of the whole page in memory. */
export interface Item {
  readonly key: Buffer;
  readonly value: Buffer;
  /** Whether the value is a nested bucket. */
  readonly isBucket: boolean;
}

/** A deeper tree must be corrupt: even with two keys per page, it would not fit in a file. */
const depthMax = 64;
const metaPageUsedBytes = pageHeader.size + metaBody.size;
/** Page sizes at which the second meta page is looked for, if the first one is damaged. */
const pageSizes = Array.from({ length: 15 }, (_, i) => 1024 * 2 ** i);

export function isEtcdFile(file: FileBytes): boolean {
  return findMeta(file) !== undefined;
}

export class EtcdFile {
  readonly #file: FileBytes;
  readonly #meta: Meta;
  readonly #buckets = new Map<ByteString, Buffer>();

  constructor(file: FileBytes) {
    const meta = findMeta(file);
    if (meta === undefined) throw new EtcdFileError('it has no valid meta page');
    this.#file = file;
    this.#meta = meta;
    for (const { key, value, isBucket } of this.#walk(this.#readPage(meta.root), 0)) {
      if (isBucket) this.#buckets.set(byteString(key), Buffer.from(value));
    }
  }

  /** Names of its buckets, ascending. */
  get buckets(): readonly string[] {
    return [...this.#buckets.keys()];
  }

  /** The items of a bucket, ascending by key; none if there is no such bucket. */
  *items(bucket: string): Generator<Item> {
    const root = this.#buckets.get(bucket);
    if (root === undefined) return;
    if (root.length < bucketHeader.size) throw new EtcdFileError(`its bucket ${bucket} is cut off`);
    const page = Number(root.readBigUInt64LE(bucketHeader.root));
    let last: Buffer | undefined;
    for (const item of this.#walk(page === 0 ? root.subarray(bucketHeader.size) : this.#readPage(page), 0)) {
      if (last !== undefined && compareBytes(last, item.key) >= 0) {
        throw new EtcdFileError(`keys of its bucket ${bucket} do not ascend`);
      }
      last = item.key;
      yield item;
    }
  }

  *#walk(page: Buffer, depth: number): Generator<Item> {
    if (depth > depthMax) throw new EtcdFileError('its pages form a cycle');
    if (page.length < pageHeader.size) throw new EtcdFileError('a page is cut off');
    const [flags, count] = [page.readUInt16LE(pageHeader.flags), page.readUInt16LE(pageHeader.count)];
    if (pageHeader.size + count * elementBytes > page.length) throw new EtcdFileError('a page has too many elements');
    if (flags === pageFlags.leaf) {
      for (let i = 0; i < count; i++) yield decodeElement(page, pageHeader.size + i * elementBytes);
      return;
    }
    if (flags !== pageFlags.branch) throw new EtcdFileError(`a page is of the unknown kind ${flags}`);
    for (let i = 0; i < count; i++) {
      const child = Number(page.readBigUInt64LE(pageHeader.size + i * elementBytes + branchElement.child));
      yield* this.#walk(this.#readPage(child), depth + 1);
    }
  }

  /** Returns a copy of a page, including its overflow pages. */
  #readPage(id: number): Buffer {
    const { pageBytes } = this.#meta;
    const offset = id * pageBytes;
    if (offset + pageBytes > this.#file.length) throw new EtcdFileError(`it ends before its page ${id}`);
    const pages = 1 + this.#file.read(offset, pageHeader.size).readUInt32LE(pageHeader.overflowPages);
    if (offset + pages * pageBytes > this.#file.length) throw new EtcdFileError(`it ends within its page ${id}`);
    const page = Buffer.from(this.#file.read(offset, pages * pageBytes));
    if (Number(page.readBigUInt64LE(pageHeader.id)) !== id) throw new EtcdFileError(`wrong ID in page ${id}`);
    return page;
  }
}

/** Returns the newest valid meta page. */
function findMeta(file: FileBytes): Meta | undefined {
  const readAt = (offset: number): Meta | undefined =>
    offset + metaPageUsedBytes > file.length ? undefined : readMeta(file.read(offset, metaPageUsedBytes));
  const first = readAt(0);
  const others = first === undefined ? pageSizes.map(readAt) : [readAt(first.pageBytes)];
  return [first, ...others].reduce((best, meta) =>
    best === undefined || (meta !== undefined && meta.txid > best.txid) ? meta : best,
  );
}

function decodeElement(page: Buffer, offset: number): Item {
  const keyOffset = offset + page.readUInt32LE(offset + leafElement.position);
  const valueOffset = keyOffset + page.readUInt32LE(offset + leafElement.keyLength);
  const end = valueOffset + page.readUInt32LE(offset + leafElement.valueLength);
  if (end > page.length) throw new EtcdFileError('a key or value reaches beyond its page');
  const isBucket = (page.readUInt32LE(offset + leafElement.flags) & bucketFlag) !== 0;
  return { isBucket, key: page.subarray(keyOffset, valueOffset), value: page.subarray(valueOffset, end) };
}
