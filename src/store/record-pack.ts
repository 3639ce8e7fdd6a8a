/**
 * Records of the image that follow each other in one buffer, and are copied as one: from the state to a version file, and from there to
 * another member. Whatever carries a pack has one checksum for all of it. The layout is frozen; `size` is big-endian.
 *
 *     (size u32 · key · value without its checksum) for each record        `size` counts these three, as many bytes as the whole record has
 */
import type { Viewed } from '../base/viewed.ts';

export const SIZE_BYTES = 4;

export class RecordPack {
  readonly room: Viewed;
  /** The pack is `room.bytes[start, end)`. Whoever makes it has checked that the sizes of `count` records, one or more, add up to that. */
  readonly start: number;
  readonly end: number;
  readonly count: number;

  constructor(room: Viewed, start: number, end: number, count: number) {
    this.room = room;
    this.start = start;
    this.end = end;
    this.count = count;
  }

  get bytes(): Buffer {
    return this.room.part(this.start, this.end);
  }

  /** End of the record whose size stands at `at`. */
  after(at: number): number {
    return at + this.room.view.getUint32(at);
  }
}
