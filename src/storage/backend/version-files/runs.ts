/**
 * A version file is a sequence of checksummed runs, one per write. A golden test freezes the layout. Integers are
 * big-endian.
 *
 *     run   bytes before the checksum u32 · versions, ascending · CRC-32 of all that · zeros up to a multiple of 4 KiB
 *
 * The versions are length-prefixed records, as in a `RecordPack`. The padding keeps a write off the pages of earlier
 * ones, which a power failure could damage.
 * Invariants: S2 (corrupt data is never used).
 */

import { BufferView } from '../../../base/binary/buffer-view.ts';
import { crc32 } from '../../../base/binary/crc.ts';
import type { RecordOrPack } from '../../../core/store/backend.ts';
import { recordsByteLength } from '../../../core/store/records/contiguous-record.ts';
import { CRC_BYTES } from '../../../core/store/records/fields.ts';
import { RecordPack, SIZE_BYTES } from '../../../core/store/records/record-pack.ts';
import { readPack, versionEnd } from '../../../core/store/records/version-pack.ts';
import { VERSION_KEY_BYTES } from '../../../core/store/records/version-record.ts';
import { PAGE_BYTES, roundUpToPage } from '../../format/wal-segment.ts';
import { VersionFileError } from '../errors.ts';
import type { FileBytes } from './file-bytes.ts';

/** A run ends once it reaches this size, because its checksum is computed without yielding. */
const runBytes = 2 * 1024 * 1024;
/** A larger buffer is not reused for the next run. */
const reusedBytesMax = 2 * runBytes;

/** Encodes successive runs in a reused buffer. */
export class RunWriter {
  #buffer = new BufferView(Buffer.alloc(0));
  #offset = SIZE_BYTES;

  get recordBytes(): number {
    return this.#offset - SIZE_BYTES;
  }

  get isFull(): boolean {
    return this.#offset >= runBytes;
  }

  /** Appends a copy of a record or a pack, without verifying it. */
  add(item: RecordOrPack): void {
    const offset = this.#offset;
    const end = offset + recordsByteLength(item);
    if (end + CRC_BYTES > this.#buffer.bytes.length) this.#grow(roundUpToPage(end + CRC_BYTES));
    const { bytes, view } = this.#buffer;
    if (item instanceof RecordPack) bytes.set(item.bytes, offset);
    else {
      view.setUint32(offset, end - offset);
      bytes.set(item.key, offset + SIZE_BYTES);
      bytes.set(item.value, offset + SIZE_BYTES + VERSION_KEY_BYTES);
    }
    this.#offset = end;
  }

  /** Ends the run. Its bytes are valid until the next `add`. */
  take(): Buffer {
    const [buffer, end] = [this.#buffer, this.#offset];
    buffer.view.setUint32(0, end);
    buffer.view.setUint32(end, crc32(buffer.subarray(0, end)));
    this.#offset = SIZE_BYTES;
    if (buffer.bytes.length > reusedBytesMax) this.#buffer = new BufferView(Buffer.alloc(0));
    return buffer.subarray(0, roundUpToPage(end + CRC_BYTES)).fill(0, end + CRC_BYTES);
  }

  #grow(bytesMin: number): void {
    const bytes = Buffer.allocUnsafeSlow(Math.max(bytesMin, Math.min(4 * bytesMin, reusedBytesMax)));
    this.#buffer.bytes.copy(bytes, 0, 0, this.#offset);
    this.#buffer = new BufferView(bytes);
  }
}

/** Reads the records of a file, verifying each run before its first record. Throws `VersionFileError`. */
export class RunReader {
  readonly #name: string;
  readonly #file: FileBytes;
  readonly #verifiesChecksums: boolean;
  /** The offset of the next record. */
  #offset = 0;
  /** The end of the current run's records. */
  #end = 0;
  #nextRunStart = 0;

  /** Turn `verifiesChecksums` off only if the caller has a stronger check of every record. */
  constructor(name: string, file: FileBytes, verifiesChecksums = true) {
    this.#name = name;
    this.#verifiesChecksums = verifiesChecksums;
    this.#file = file;
  }

  /**
   * Returns the next pack as a view of the file's buffer, the size of a skipped record, or undefined at the end.
   * `shouldSkip` receives the offset of each key in that buffer, and `countMax` limits the records in the pack.
   */
  next(shouldSkip?: (keyStart: number) => boolean, countMax?: number): RecordPack | number | undefined {
    if (this.#offset === this.#end && !this.#nextRun()) return undefined;
    const file = this.#file;
    if (this.#offset + SIZE_BYTES <= this.#end) {
      file.load(this.#offset, Math.min(this.#end, this.#offset + this.#wordAt(this.#offset)));
    }
    const from = this.#offset - file.start;
    const to = Math.min(this.#end, file.end) - file.start;
    const pack = readPack(file.buffer, from, to, shouldSkip, countMax);
    const end = pack?.end ?? versionEnd(file.buffer, from, to);
    if (end < 0) throw this.#damageError('record', 'has the wrong size');
    this.#offset += end - from;
    return pack ?? end - from;
  }

  #nextRun(): boolean {
    const file = this.#file;
    const start = this.#nextRunStart;
    if (start + PAGE_BYTES > file.length) return false;
    const end = start + this.#wordAt(start);
    this.#offset = start;
    if (end + CRC_BYTES > file.length) throw this.#damageError('run', 'reaches beyond the file');
    if (this.#verifiesChecksums) {
      file.load(start, end + CRC_BYTES);
      const checksum = crc32(file.buffer.subarray(start - file.start, end - file.start));
      if (checksum !== this.#wordAt(end)) throw this.#damageError('run', 'does not match its checksum');
    }
    this.#offset += SIZE_BYTES;
    this.#end = end;
    this.#nextRunStart = roundUpToPage(end + CRC_BYTES);
    return true;
  }

  #wordAt(offset: number): number {
    const file = this.#file;
    file.load(offset, offset + SIZE_BYTES);
    return file.buffer.view.getUint32(offset - file.start);
  }

  #damageError(subject: string, description: string): VersionFileError {
    return new VersionFileError(`${this.#name}: the ${subject} at byte ${this.#offset} ${description}`);
  }
}
