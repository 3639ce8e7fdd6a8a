/**
 * A record of the image whose checksum is made when somebody asks for its bytes, which are then a copy. It was just made, or a sum over
 * many records has covered it. Its last four bytes in `room` are not its own, and may be missing.
 */
import { crc32Viewed } from '../base/crc.ts';
import { JoinedRecord } from '../store/joined-record.ts';
import { CRC_BYTES, writeWord } from './image-fields.ts';

export class UnsealedRecord extends JoinedRecord {
  override get value(): Buffer {
    return this.#sealedFrom(this.start + this.keyLength);
  }

  override get bytes(): Buffer {
    return this.#sealedFrom(this.start);
  }

  #sealedFrom(from: number): Buffer {
    const end = this.end - CRC_BYTES;
    const sealed = Buffer.allocUnsafe(this.end - from);
    sealed.set(this.room.part(from, end));
    writeWord(sealed, crc32Viewed(this.room, this.start, end), end - from);
    return sealed;
  }
}
