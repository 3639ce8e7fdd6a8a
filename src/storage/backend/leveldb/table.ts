/** Reads an uncompressed LevelDB table (LevelDB doc/table_format.md). It checks bounds, but not checksums. */

import { BufferView, copyWords } from '../../../base/binary/buffer-view.ts';
import { compareViews } from '../../../base/binary/key-order.ts';
import { defineLayout } from '../../../base/binary/layout.ts';
import { ContiguousRecord } from '../../../core/store/records/contiguous-record.ts';
import { keyTag, sequenceBytes } from './manifest.ts';
import { type BlockHandle, VarintReader } from './varint-reader.ts';

/** `handles` locates the meta index and the index, and is padded with zeros. */
export const tableFooter = defineLayout({ handles: 40, magicLow: 4, magicHigh: 4 });
/** The size of a restart point, and of their count. */
const restartBytes = 4;

export class MalformedTableError extends Error {}

/**
 * Returns the blocks that an index block points to. Its entries are (shared key length, unshared key length, value
 * length, key suffix, value). The restart points follow, and then their count.
 */
export function parseIndexBlock(file: Buffer, { offset, size }: BlockHandle): BlockHandle[] | undefined {
  if (size < restartBytes) return undefined;
  const end = offset + size;
  const restarts = end - restartBytes - restartBytes * file.readUInt32LE(end - restartBytes);
  if (restarts < offset) return undefined;
  const blocks: BlockHandle[] = [];
  const reader = new VarintReader(file, offset, restarts);
  while (!reader.isAtEnd) {
    const shared = reader.varint();
    const unshared = reader.varint();
    const valueLength = reader.varint();
    const keySuffix = reader.bytes(unshared);
    const value = reader.bytes(valueLength);
    if (shared === undefined || keySuffix === undefined || value === undefined) return undefined;
    const block = new VarintReader(value).blockHandle();
    if (block === undefined) return undefined;
    blocks.push(block);
  }
  return blocks;
}

/** Iterates over a table's entries in key order, newest first among equal keys. Throws `MalformedTableError`. */
export class TableCursor {
  readonly file: Buffer;
  /** The current key and its tag. An entry stores only the suffix that differs from the previous key. */
  key = new BufferView(Buffer.alloc(64));
  keyLength = 0;
  readonly #fileView: BufferView;
  readonly #blocks: Iterator<BlockHandle>;
  #valueStart = 0;
  /** The end of the current entry. */
  #offset = 0;
  #blockEntriesEnd = 0;

  /** The cursor starts before the first entry. */
  constructor(file: Buffer) {
    this.file = file;
    this.#fileView = new BufferView(file);
    const footer = new VarintReader(file, file.length - tableFooter.size);
    // The footer's second handle points to the index block.
    const index = footer.blockHandle() && footer.blockHandle();
    const isInside = ({ offset, size }: BlockHandle): boolean => size >= restartBytes && offset + size <= file.length;
    const blocks = index !== undefined && isInside(index) ? parseIndexBlock(file, index) : undefined;
    if (blocks === undefined || !blocks.every(isInside)) throw new MalformedTableError('no index');
    this.#blocks = blocks.values();
  }

  get isDeletion(): boolean {
    return this.key.bytes[this.keyLength + keyTag.kind] === 0;
  }

  /** Later writes have higher sequence numbers. */
  get sequence(): number {
    return this.key.bytes.readUIntLE(this.keyLength + keyTag.sequence, sequenceBytes);
  }

  /**
   * Returns the current record, which is valid until the cursor moves. The key is copied in front of the value, over
   * bytes of `file` that were already read.
   */
  buildRecord(): ContiguousRecord {
    const start = this.#valueStart - this.keyLength;
    copyWords(this.key.view, 0, this.keyLength, this.#fileView.view, start);
    return new ContiguousRecord(this.#fileView, start, this.keyLength, this.#offset);
  }

  /** Compares the current key with the first `length` bytes of `other`. */
  compare(other: BufferView, length: number): number {
    return compareViews(this.key.view, 0, this.keyLength, other.view, 0, length);
  }

  /** Moves to the next entry; false if there is none. */
  next(): boolean {
    while (this.#offset >= this.#blockEntriesEnd) if (!this.#nextBlock()) return false;
    const shared = this.#varint();
    const length = shared + this.#varint();
    const valueLength = this.#varint();
    const from = this.#offset - shared;
    const isInside = from >= 0 && from + length + valueLength <= this.#blockEntriesEnd;
    if (!isInside || shared > this.keyLength + keyTag.size || length < keyTag.size) {
      throw new MalformedTableError('an entry of the wrong size');
    }
    if (length > this.key.bytes.length) this.key = new BufferView(Buffer.concat([this.key.bytes], 2 * length));
    copyWords(this.#fileView.view, this.#offset, length - shared, this.key.view, shared);
    this.keyLength = length - keyTag.size;
    this.#valueStart = from + length;
    this.#offset = this.#valueStart + valueLength;
    return true;
  }

  #nextBlock(): boolean {
    const next = this.#blocks.next();
    if (next.done === true) return false;
    const end = next.value.offset + next.value.size - restartBytes;
    this.#offset = next.value.offset;
    this.#blockEntriesEnd = end - restartBytes * this.file.readUInt32LE(end);
    return true;
  }

  #varint(): number {
    let value = 0;
    for (let shift = 0; shift < 32 && this.#offset < this.#blockEntriesEnd; shift += 7) {
      const byte = this.file[this.#offset++] as number;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value >>> 0;
    }
    throw new MalformedTableError('unterminated varint');
  }
}
