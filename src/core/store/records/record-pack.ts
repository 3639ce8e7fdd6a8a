/**
 * A pack holds consecutive backend records in one buffer, so that they are copied as a unit to a version file, and from
 * there to another member. The enclosing file or message has one checksum for all of them. The layout is frozen; `size`
 * is big-endian.
 *
 *     (size u32 · key · value without its checksum) for each record
 *
 * `size` covers all three, which equals the unpacked record's size.
 */
import type { BufferView } from '../../../base/binary/buffer-view.ts';

export const SIZE_BYTES = 4;

export class RecordPack {
  readonly buffer: BufferView;
  /** The pack is `buffer.bytes[start, end)`. Its creator checks that `count` records, at least one, fill it exactly. */
  readonly start: number;
  readonly end: number;
  readonly count: number;

  constructor(buffer: BufferView, start: number, end: number, count: number) {
    this.buffer = buffer;
    this.start = start;
    this.end = end;
    this.count = count;
  }

  get bytes(): Buffer {
    return this.buffer.subarray(this.start, this.end);
  }

  /** Returns the end of the record that starts at `offset`. */
  recordEnd(offset: number): number {
    return offset + this.buffer.view.getUint32(offset);
  }
}
