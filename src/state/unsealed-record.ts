/**
 * A record of the image with room for its checksum, which is written when somebody asks for its bytes. It was just made, or a sum over
 * many records has covered it. Version files store none, so most are never computed.
 */
import { crc32Viewed } from '../base/crc.ts';
import { JoinedRecord } from '../store/joined-record.ts';
import { CRC_BYTES } from './image-fields.ts';

export class UnsealedRecord extends JoinedRecord {
  #isSealed = false;

  override get value(): Buffer {
    this.#seal();
    return this.room.part(this.start + this.keyLength, this.end);
  }

  override get bytes(): Buffer {
    this.#seal();
    return this.room.part(this.start, this.end);
  }

  #seal(): void {
    if (this.#isSealed) return;
    this.#isSealed = true;
    const at = this.end - CRC_BYTES;
    this.room.view.setUint32(at, crc32Viewed(this.room, this.start, at));
  }
}
