/** Verifies the checksums of backend records. A separate key and value are first copied into one reused buffer. */

import { BufferView, ensureCapacity } from '../../../base/binary/buffer-view.ts';
import { crc32View } from '../../../base/binary/crc.ts';
import type { BackendRecord } from '../backend.ts';
import { ContiguousRecord } from './contiguous-record.ts';
import { CRC_BYTES, writeWord } from './fields.ts';

export type VerifiedRecord = ContiguousRecord;

export class RecordChecker {
  #buffer = new BufferView(Buffer.alloc(4096));

  /** Returns the record in contiguous form, valid until the next call, or undefined on a checksum mismatch. */
  verify(record: BackendRecord): VerifiedRecord | undefined {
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

/**
 * A backend record whose checksum is computed lazily, into a copy, when its bytes are requested. `RecordChecker`
 * accepts it without a check, because it was just encoded or was covered by a checksum over many records. The copy is
 * needed because, in the underlying buffer, the four checksum bytes belong to other data or are out of bounds.
 */
export class UnsealedRecord extends ContiguousRecord {
  override get value(): Buffer {
    return this.#copyWithChecksum(this.start + this.keyLength);
  }

  override get bytes(): Buffer {
    return this.#copyWithChecksum(this.start);
  }

  #copyWithChecksum(from: number): Buffer {
    const end = this.end - CRC_BYTES;
    const sealed = Buffer.allocUnsafe(this.end - from);
    sealed.set(this.buffer.subarray(from, end));
    writeWord(sealed, crc32View(this.buffer, this.start, end), end - from);
    return sealed;
  }
}
