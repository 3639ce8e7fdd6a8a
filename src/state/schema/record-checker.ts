/** Verifies the checksums of backend records. A separate key and value are first copied into one reused buffer. */

import { BufferView, ensureCapacity } from '../../base/binary/buffer-view.ts';
import { crc32View } from '../../base/binary/crc.ts';
import type { BackendRecord } from '../../storage/format/backend.ts';
import { ContiguousRecord } from '../../storage/format/contiguous-record.ts';
import { CRC_BYTES } from './fields.ts';
import { UnsealedRecord } from './unsealed-record.ts';

export type VerifiedRecord = ContiguousRecord;

export class RecordChecker {
  #buffer = new BufferView(Buffer.alloc(4096));

  /** Returns the record in contiguous form, valid until the next call, or undefined on a checksum mismatch. */
  verify(record: BackendRecord): VerifiedRecord | undefined {
    // An unsealed record has no checksum of its own. It was just encoded, or was verified as part of a larger buffer.
    if (record instanceof UnsealedRecord) return record;
    const joined = record instanceof ContiguousRecord ? record : this.#join(record);
    const { buffer, start, keyLength } = joined;
    const end = joined.end - CRC_BYTES;
    if (keyLength === 0 || end < start + keyLength) return undefined;
    return (crc32View(buffer, start, end) | 0) === buffer.view.getInt32(end) ? joined : undefined;
  }

  #join({ key, value }: BackendRecord): ContiguousRecord {
    const length = key.length + value.length;
    this.#buffer = ensureCapacity(this.#buffer, length);
    const { bytes } = this.#buffer;
    // Keys are short, so a loop is faster than `set`.
    for (let at = 0; at < key.length; at++) bytes[at] = key[at] as number;
    bytes.set(value, key.length);
    return new ContiguousRecord(this.#buffer, 0, key.length, length);
  }
}
