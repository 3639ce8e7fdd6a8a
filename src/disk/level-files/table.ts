/**
 * Reads the entries of one of LevelDB's tables (LevelDB doc/table_format.md), which is not compressed. Checks no checksum, and reads
 * nothing outside the file.
 */
import { compareViews } from '../../base/key-order.ts';
import { copyWords, Viewed } from '../../base/viewed.ts';
import { JoinedRecord } from '../../store/joined-record.ts';
import { keyTagBytes } from './manifest.ts';
import { type Block, VarintReader } from './varint-reader.ts';

export const footerBytes = 48;

/** Bytes that are no table. */
export class MalformedTable extends Error {}

/**
 * The blocks that an index block points to. Its entries are (shared length, rest length, value length, rest of the key, value). The restart
 * points follow, 4 bytes each, and then their count.
 */
export function blocksNamedIn(file: Buffer, { offset, size }: Block): Block[] | undefined {
  if (size < 4) return undefined;
  const end = offset + size;
  const restarts = end - 4 - 4 * file.readUInt32LE(end - 4);
  if (restarts < offset) return undefined;
  const blocks: Block[] = [];
  const reader = new VarintReader(file, offset, restarts);
  while (!reader.finished) {
    const shared = reader.varint();
    const rest = reader.varint();
    const valueLength = reader.varint();
    if (shared === undefined || rest === undefined || valueLength === undefined) return undefined;
    reader.skip(rest);
    const value = reader.take(valueLength);
    const block = value?.block();
    if (block === undefined) return undefined;
    blocks.push(block);
  }
  return blocks;
}

/** Stands at one entry after the other: by key, and of equal keys the newest first. Throws `MalformedTable`. */
export class TableCursor {
  readonly file: Buffer;
  /** The key and its tag begin here; an entry has only the part that differs from the key before. */
  key = new Viewed(Buffer.alloc(64));
  keyLength = 0;
  readonly #viewed: Viewed;
  readonly #blocks: Iterator<Block>;
  #valueStart = 0;
  /** End of this entry, and of the last one in its block. */
  #at = 0;
  #end = 0;

  /** Stands before the first entry. */
  constructor(file: Buffer) {
    this.file = file;
    this.#viewed = new Viewed(file);
    const footer = new VarintReader(file, file.length - footerBytes, file.length);
    const index = footer.block() && footer.block();
    const isInside = ({ offset, size }: Block): boolean => size >= 4 && offset + size <= file.length;
    const blocks = index !== undefined && isInside(index) ? blocksNamedIn(file, index) : undefined;
    if (blocks === undefined || !blocks.every(isInside)) throw new MalformedTable('no index');
    this.#blocks = blocks.values();
  }

  get isDeletion(): boolean {
    return this.key.bytes[this.keyLength] === 0;
  }

  /** Later writes have higher ones. */
  get sequence(): number {
    return this.key.bytes.readUIntLE(this.keyLength + 1, 6);
  }

  /** Valid until the cursor moves. Writes the key before the value, over bytes of the file that are read already. */
  record(): JoinedRecord {
    const start = this.#valueStart - this.keyLength;
    copyWords(this.key.view, 0, this.keyLength, this.#viewed.view, start);
    return new JoinedRecord(this.#viewed, start, this.keyLength, this.#at);
  }

  /** Order of its key and the first `length` bytes of `other`. */
  compare(other: Viewed, length: number): number {
    return compareViews(this.key.view, 0, this.keyLength, other.view, 0, length);
  }

  /** Moves to the next entry; false if there is none. */
  next(): boolean {
    while (this.#at >= this.#end) if (!this.#nextBlock()) return false;
    const shared = this.#varint();
    const length = shared + this.#varint();
    const valueLength = this.#varint();
    const from = this.#at - shared;
    const isInside = from >= 0 && from + length + valueLength <= this.#end;
    if (!isInside || shared > this.keyLength + keyTagBytes || length < keyTagBytes)
      throw new MalformedTable('an entry of the wrong size');
    if (length > this.key.bytes.length) this.key = new Viewed(Buffer.concat([this.key.bytes], 2 * length));
    copyWords(this.#viewed.view, this.#at, length - shared, this.key.view, shared);
    this.keyLength = length - keyTagBytes;
    this.#valueStart = from + length;
    this.#at = this.#valueStart + valueLength;
    return true;
  }

  #nextBlock(): boolean {
    const next = this.#blocks.next();
    if (next.done === true) return false;
    const end = next.value.offset + next.value.size - 4;
    this.#at = next.value.offset;
    this.#end = end - 4 * this.file.readUInt32LE(end);
    return true;
  }

  #varint(): number {
    let value = 0;
    for (let shift = 0; shift < 32 && this.#at < this.#end; shift += 7) {
      const byte = this.file[this.#at++] as number;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value >>> 0;
    }
    throw new MalformedTable('a length without an end');
  }
}
