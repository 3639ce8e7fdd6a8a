/** A record of the image whose value follows its key in one buffer. Its reader needs no view of either, and makes no copy to sum them. */
import type { Viewed } from '../base/viewed.ts';
import type { ImageRecord } from './image.ts';

export class JoinedRecord implements ImageRecord {
  readonly room: Viewed;
  /** The record is `room.bytes[start, end)`. */
  readonly start: number;
  readonly end: number;
  readonly keyLength: number;

  constructor(room: Viewed, start: number, keyLength: number, end: number) {
    this.room = room;
    this.start = start;
    this.end = end;
    this.keyLength = keyLength;
  }

  get key(): Buffer {
    return this.room.part(this.start, this.start + this.keyLength);
  }

  get value(): Buffer {
    return this.room.part(this.start + this.keyLength, this.end);
  }

  /** Both. */
  get bytes(): Buffer {
    return this.room.part(this.start, this.end);
  }
}

/** Bytes of key and value. */
export function sizeOfRecord(record: ImageRecord): number {
  return record instanceof JoinedRecord ? record.end - record.start : record.key.length + record.value.length;
}
