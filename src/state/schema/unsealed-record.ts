/**
 * A backend record whose checksum is computed lazily, into a copy, when its bytes are requested. `RecordChecker` (`record-checker.ts`)
 * accepts it without a check, because it was just encoded or was covered by a checksum over many records. The copy is needed because, in
 * the underlying buffer, the four checksum bytes belong to other data or are out of bounds.
 */
import { crc32View } from '../../base/binary/crc.ts';
import { ContiguousRecord } from '../../storage/format/contiguous-record.ts';
import { CRC_BYTES, writeWord } from './fields.ts';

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
