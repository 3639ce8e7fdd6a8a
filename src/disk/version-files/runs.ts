/**
 * The bytes of a version file: runs, one for each write. The layout is frozen (a golden in the tests); integers are big-endian. Keeps S2.
 *
 *     run   bytes before the checksum u32 · (size u32 · record without its checksum) for each version, ascending ·
 *           CRC-32 of all that · zeros up to a multiple of 4 KiB
 *
 * `state/image-records.ts` has a record's layout; `size` counts its checksum. No write touches a page of an earlier one, which a power cut
 * could damage.
 */
import { crc32 } from '../../base/crc.ts';
import { copyWords, Viewed, wordsBytesMax } from '../../base/viewed.ts';
import { CRC_BYTES } from '../../state/image-fields.ts';
import { UnsealedRecord } from '../../state/unsealed-record.ts';
import { VERSION_HEAD_BYTES, VERSION_KEY_BYTES } from '../../state/version-record.ts';
import type { ImageRecord } from '../../store/image.ts';
import { JoinedRecord, sizeOfRecord } from '../../store/joined-record.ts';
import { VersionFileDamage } from './damage.ts';

const SIZE_BYTES = 4;
const PAGE_BYTES = 4_096;
/** A run ends with the record that brings it to this size. Its checksum is one step of the event loop. */
const runBytes = 2 * 1024 * 1024;
/** More memory is not kept for the next run. */
const keptBytesMax = 2 * runBytes;

function padded(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

/** Makes one run after the other in the same memory. */
export class RunWriter {
  #room = new Viewed(Buffer.alloc(0));
  #at = SIZE_BYTES;

  /** Size of the records so far. */
  get recordBytes(): number {
    return this.#at - SIZE_BYTES;
  }

  get isFull(): boolean {
    return this.#at >= runBytes;
  }

  /** Copies a version's record. Its checksum is neither read nor checked. */
  add(record: ImageRecord): void {
    const size = sizeOfRecord(record);
    const start = this.#at + SIZE_BYTES;
    if (start + size > this.#room.bytes.length) this.#grow(padded(start + size));
    const { bytes, view } = this.#room;
    view.setUint32(this.#at, size);
    if (!(record instanceof JoinedRecord)) {
      bytes.set(record.key, start);
      bytes.set(record.value, start + VERSION_KEY_BYTES);
    } else if (size <= wordsBytesMax) copyWords(record.room.view, record.start, size, view, start);
    else bytes.set(record.room.part(record.start, record.end), start);
    this.#at += size;
  }

  /** Ends the run. Its bytes are valid until the next `add`. */
  take(): Buffer {
    const [room, end] = [this.#room, this.#at];
    room.view.setUint32(0, end);
    room.view.setUint32(end, crc32(room.part(0, end)));
    this.#at = SIZE_BYTES;
    if (room.bytes.length > keptBytesMax) this.#room = new Viewed(Buffer.alloc(0));
    return room.part(0, padded(end + CRC_BYTES)).fill(0, end + CRC_BYTES);
  }

  #grow(bytesMin: number): void {
    const bytes = Buffer.allocUnsafeSlow(Math.max(bytesMin, Math.min(4 * bytesMin, keptBytesMax)));
    this.#room.bytes.copy(bytes, 0, 0, this.#at);
    this.#room = new Viewed(bytes);
  }
}

/** Reads the records of a file, each run once its checksum matches. Throws `VersionFileDamage`. */
export class RunReader {
  readonly #name: string;
  readonly #file: Viewed;
  /** The next record's size, and where it stands. It is read ahead: the record before may write its checksum there. */
  #size = 0;
  #at = 0;
  /** End of this run's records, and start of the next run. */
  #end = 0;
  #next = 0;

  constructor(name: string, file: Buffer) {
    this.#name = name;
    this.#file = new Viewed(file);
  }

  /** A view of the file; undefined behind the last one. */
  next(): UnsealedRecord | undefined {
    if (this.#at === this.#end && !this.#nextRun()) return undefined;
    const size = this.#size;
    const start = this.#at + SIZE_BYTES;
    if (size < VERSION_HEAD_BYTES + CRC_BYTES || this.#at + size > this.#end)
      throw this.#damage('record', 'has the wrong size');
    this.#at += size;
    this.#size = this.#file.view.getUint32(this.#at);
    return new UnsealedRecord(this.#file, start, VERSION_KEY_BYTES, start + size);
  }

  #nextRun(): boolean {
    const { bytes, view } = this.#file;
    const start = this.#next;
    if (start + PAGE_BYTES > bytes.length) return false;
    const end = start + view.getUint32(start);
    this.#at = start;
    if (end + CRC_BYTES > bytes.length) throw this.#damage('run', 'reaches beyond the file');
    if (crc32(this.#file.part(start, end)) !== view.getUint32(end))
      throw this.#damage('run', 'does not match its checksum');
    this.#at += SIZE_BYTES;
    this.#size = view.getUint32(this.#at);
    this.#end = end;
    this.#next = padded(end + CRC_BYTES);
    return true;
  }

  #damage(thing: string, what: string): VersionFileDamage {
    return new VersionFileDamage(`${this.#name}: the ${thing} at byte ${this.#at} ${what}`);
  }
}
