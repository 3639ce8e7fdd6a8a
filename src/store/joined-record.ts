/** A record of the image whose value follows its key in one buffer. Its reader needs no view of either, and makes no copy to sum them. */

import type { Viewed } from '../base/viewed.ts';
import type { ImagePiece, ImageRecord } from './image.ts';
import { RecordPack } from './record-pack.ts';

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

/** Bytes of keys and values. */
export function sizeOfPiece(piece: ImagePiece): number {
  const isJoined = piece instanceof JoinedRecord || piece instanceof RecordPack;
  return isJoined ? piece.end - piece.start : piece.key.length + piece.value.length;
}

/** Number of records. */
export function countOfPiece(piece: ImagePiece): number {
  return piece instanceof RecordPack ? piece.count : 1;
}
