/** Joins the keys and values of an image's records, one at a time, in a reused buffer, and checks their checksums. */
import { crc32Viewed } from '../base/crc.ts';
import { Viewed } from '../base/viewed.ts';
import type { ImageRecord } from '../store/image.ts';
import { CRC_BYTES, readWord, type Unsealed } from './image-fields.ts';

/** A record with a good checksum. */
export interface Opened extends Unsealed {
  /** It begins with the record's bytes. */
  readonly room: Viewed;
}

export class Opener {
  #room = new Viewed(Buffer.alloc(4096));

  /** The record, valid until the next call; undefined if the checksum is wrong. */
  open({ key, value }: ImageRecord): Opened | undefined {
    const length = key.length + value.length;
    if (key.length === 0 || value.length < CRC_BYTES) return undefined;
    if (length > this.#room.bytes.length) this.#room = new Viewed(Buffer.alloc(length * 2));
    const room = this.#room;
    const bytes = room.part(0, length);
    // Keys are short.
    for (let at = 0; at < key.length; at++) bytes[at] = key[at] as number;
    bytes.set(value, key.length);
    const end = length - CRC_BYTES;
    return crc32Viewed(room, 0, end) === readWord(bytes, end) ? { bytes, keyLength: key.length, room } : undefined;
  }
}
