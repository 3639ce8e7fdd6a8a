/** Joins the keys and values of an image's records, one at a time, in a reused buffer, and checks their checksums. */

import { crc32Viewed } from '../base/crc.ts';
import { atLeast, Viewed } from '../base/viewed.ts';
import type { ImageRecord } from '../store/image.ts';
import { JoinedRecord } from '../store/joined-record.ts';
import { CRC_BYTES } from './image-fields.ts';
import { UnsealedRecord } from './unsealed-record.ts';

/** A record with a good checksum. */
export type Opened = JoinedRecord;

export class Opener {
  #room = new Viewed(Buffer.alloc(4096));

  /** The record, valid until the next call; undefined if the checksum is wrong. */
  open(record: ImageRecord): Opened | undefined {
    if (record instanceof UnsealedRecord) return record;
    const joined = record instanceof JoinedRecord ? record : this.#joined(record);
    const { room, start, keyLength } = joined;
    const end = joined.end - CRC_BYTES;
    if (keyLength === 0 || end < start + keyLength) return undefined;
    return (crc32Viewed(room, start, end) | 0) === room.view.getInt32(end) ? joined : undefined;
  }

  #joined({ key, value }: ImageRecord): JoinedRecord {
    const length = key.length + value.length;
    this.#room = atLeast(this.#room, length);
    const { bytes } = this.#room;
    // Keys are short.
    for (let at = 0; at < key.length; at++) bytes[at] = key[at] as number;
    bytes.set(value, key.length);
    return new JoinedRecord(this.#room, 0, key.length, length);
  }
}
