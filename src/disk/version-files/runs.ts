/**
 * The bytes of a version file: runs, one for each write. The layout is frozen (a golden in the tests); integers are big-endian. Keeps S2.
 *
 *     run   bytes before the checksum u32 · versions, ascending · CRC-32 of all that · zeros up to a multiple of 4 KiB
 *
 * The versions stand as in `store/record-pack.ts`. No write touches a page of an earlier one, which a power cut could damage.
 */

import { crc32 } from '../../base/crc.ts';
import { Viewed } from '../../base/viewed.ts';
import { CRC_BYTES } from '../../state/image-fields.ts';
import { firstPack, versionEnd } from '../../state/version-pack.ts';
import { VERSION_KEY_BYTES } from '../../state/version-record.ts';
import type { ImagePiece } from '../../store/image.ts';
import { sizeOfPiece } from '../../store/joined-record.ts';
import { RecordPack, SIZE_BYTES } from '../../store/record-pack.ts';
import { VersionFileDamage } from './damage.ts';
import type { FileBytes } from './file-bytes.ts';

const PAGE_BYTES = 4_096;
/** A run ends with the record or pack that brings it to this size. Its checksum is one step of the event loop. */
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

  /** Copies versions. The checksum of a single one is not checked. */
  add(piece: ImagePiece): void {
    const at = this.#at;
    const end = at + sizeOfPiece(piece);
    if (end + CRC_BYTES > this.#room.bytes.length) this.#grow(padded(end + CRC_BYTES));
    const { bytes, view } = this.#room;
    if (piece instanceof RecordPack) bytes.set(piece.bytes, at);
    else {
      view.setUint32(at, end - at);
      bytes.set(piece.key, at + SIZE_BYTES);
      bytes.set(piece.value, at + SIZE_BYTES + VERSION_KEY_BYTES);
    }
    this.#at = end;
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

/** Reads the records of a file, and checks each run before its first one. Throws `VersionFileDamage`. */
export class RunReader {
  readonly #name: string;
  readonly #file: FileBytes;
  readonly #checks: boolean;
  /** Where the next record's size stands. */
  #at = 0;
  /** End of this run's records, and start of the next run. */
  #end = 0;
  #next = 0;

  /** `checks`: false leaves the checksums to a caller that has a stronger check of every record. */
  constructor(name: string, file: FileBytes, checks = true) {
    this.#name = name;
    this.#checks = checks;
    this.#file = file;
  }

  /** The next versions, in the file's room; undefined behind the last one. Arguments as for `firstPack`; of a skipped one, its size. */
  next(skips?: (keyStart: number) => boolean, countMax?: number): RecordPack | number | undefined {
    if (this.#at === this.#end && !this.#nextRun()) return undefined;
    const file = this.#file;
    if (this.#at + SIZE_BYTES <= this.#end) file.hold(this.#at, Math.min(this.#end, this.#at + this.#wordAt(this.#at)));
    const from = this.#at - file.start;
    const to = Math.min(this.#end, file.end) - file.start;
    const pack = firstPack(file.room, from, to, skips, countMax);
    const end = pack?.end ?? versionEnd(file.room, from, to);
    if (end < 0) throw this.#damage('record', 'has the wrong size');
    this.#at += end - from;
    return pack ?? end - from;
  }

  #nextRun(): boolean {
    const file = this.#file;
    const start = this.#next;
    if (start + PAGE_BYTES > file.length) return false;
    const end = start + this.#wordAt(start);
    this.#at = start;
    if (end + CRC_BYTES > file.length) throw this.#damage('run', 'reaches beyond the file');
    if (this.#checks) {
      file.hold(start, end + CRC_BYTES);
      const sum = crc32(file.room.part(start - file.start, end - file.start));
      if (sum !== this.#wordAt(end)) throw this.#damage('run', 'does not match its checksum');
    }
    this.#at += SIZE_BYTES;
    this.#end = end;
    this.#next = padded(end + CRC_BYTES);
    return true;
  }

  #wordAt(at: number): number {
    const file = this.#file;
    file.hold(at, at + SIZE_BYTES);
    return file.room.view.getUint32(at - file.start);
  }

  #damage(thing: string, what: string): VersionFileDamage {
    return new VersionFileDamage(`${this.#name}: the ${thing} at byte ${this.#at} ${what}`);
  }
}
