/**
 * Queued image records of keys, members and alarms, and the digest's sum over the existing ones. Writes them into a few
 * large buffers: thousands of small ones, alive until the next batch, were most of the garbage collector's work. New versions stand there
 * as packs, which the image copies whole. The rest is split as the batch is read: at once, that would block everything for 10 to 40 ms.
 */

import { atLeast, copyWords, Viewed } from '../base/viewed.ts';
import type { ImageOp } from '../store/image.ts';
import { RecordPack, SIZE_BYTES } from '../store/record-pack.ts';
import { RecordSum } from './digest.ts';
import { CRC_BYTES, type Unsealed } from './image-fields.ts';
import { hashedLength, versionRecordBytes, writeVersionRecord } from './image-records.ts';
import type { KeyVersion } from './key-version.ts';
import { type OpsPart, PackedOps } from './packed-ops.ts';
import { UnsealedRecord } from './unsealed-record.ts';
import { newList } from './version-list.ts';
import { VERSION_KEY_BYTES } from './version-record.ts';

/** A larger record gets a buffer of its own. */
const CHUNK_BYTES = 256 * 1024;
/** Records that are made in one step as they are read. */
const LATER_CHUNK_BYTES = 64 * 1024;
const REUSED_CHUNKS_MAX = 16;
/** Beyond so many bytes, versions are kept in place of records: those of a million deletions have 100 MB. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;

/** A buffer and what is in it. */
class Chunk extends Viewed implements OpsPart {
  /** Three numbers for each. A record: start, length of its key, size. A deletion: the same, but -size. A pack: start, -count, size. */
  readonly #marks: number[] = [];
  length = 0;
  /** Where its free part begins. */
  end = 0;

  hasRoom(bytes: number): boolean {
    return this.end + bytes <= this.bytes.length;
  }

  /** Writes a version whose record has `size` bytes. Returns where that begins. */
  addVersion(version: KeyVersion, size: number): number {
    const marks = this.#marks;
    const { end: at } = this;
    if (marks.length === 0 || (marks[marks.length - 2] as number) > 0) marks.push(at, 0, 0);
    (marks[marks.length - 2] as number)--;
    (marks[marks.length - 1] as number) += size;
    this.view.setUint32(at, size);
    writeVersionRecord(this, at + SIZE_BYTES, version);
    this.#took(size);
    return at + SIZE_BYTES;
  }

  addRecord({ bytes, keyLength }: Unsealed): void {
    this.#marks.push(this.end, keyLength, bytes.length);
    this.#took(bytes.copy(this.bytes, this.end));
  }

  addDeletion(record: Viewed, keyLength: number, size: number): void {
    this.#marks.push(this.end, keyLength, -size);
    copyWords(record.view, 0, keyLength, this.view, this.end);
    this.#took(keyLength);
  }

  *packed(): Generator<ImageOp | RecordPack> {
    const marks = this.#marks;
    for (let i = 0; i < marks.length; i += 3) {
      const start = marks[i] as number;
      const keyLength = marks[i + 1] as number;
      const size = marks[i + 2] as number;
      if (keyLength < 0) yield new RecordPack(this, start, start + size, -keyLength);
      else if (size > 0) yield new UnsealedRecord(this, start, keyLength, start + size);
      else yield { key: this.part(start, start + keyLength), value: undefined, freedBytes: -size };
    }
  }

  #took(bytes: number): void {
    this.end += bytes;
    this.length += 1;
  }
}

/** Versions whose records are made when they are read. */
class Later implements OpsPart {
  readonly versions = newList();

  get length(): number {
    return this.versions.length;
  }

  *packed(): Generator<ImageOp | RecordPack> {
    let chunk = new Chunk(Buffer.alloc(0));
    for (const version of this.versions) {
      const size = versionRecordBytes(version);
      if (!chunk.hasRoom(size)) {
        yield* chunk.packed();
        chunk = new Chunk(Buffer.allocUnsafeSlow(Math.max(LATER_CHUNK_BYTES, size)));
      }
      chunk.addVersion(version, size);
    }
    yield* chunk.packed();
  }
}

export class ImageQueue {
  readonly sum = new RecordSum();
  #parts: OpsPart[] = [];
  /** Memory of the chunks that were drained last, and of those before, which nobody reads any more. */
  #lent: Buffer[] = [];
  #spare: Buffer[] = [];
  #bytes = 0;
  /** Room for a record that is not kept, for the sums. */
  #room = new Viewed(Buffer.alloc(1024));

  /** Bytes queued. */
  get pendingBytes(): number {
    return this.#bytes;
  }

  /** Queues a new version and adds it to the sum. Of many, no records are kept: they are made again when they are read. */
  putVersion(version: KeyVersion): void {
    const size = versionRecordBytes(version);
    this.#bytes += size;
    if (this.#bytes <= KEPT_BYTES_MAX) {
      const chunk = this.#chunkFor(size);
      this.sum.add(chunk.bytes, chunk.addVersion(version, size), chunk.end, chunk.view);
      return;
    }
    const { bytes, view } = this.#made(version, size);
    this.sum.add(bytes, 0, size - CRC_BYTES, view);
    this.#later().versions.push(version);
  }

  /** Queues the deletion of a version and moves it from the sum to `gone`. */
  removeVersion(version: KeyVersion, gone: RecordSum): void {
    const size = versionRecordBytes(version);
    this.#remove(this.#made(version, size), VERSION_KEY_BYTES, size, gone);
  }

  /** Queues a complete record and adds it to the sum. */
  putRecord(record: Unsealed): void {
    this.#chunkFor(record.bytes.length).addRecord(record);
    this.#bytes += record.bytes.length;
    this.addToSum(record);
  }

  /** Queues the deletion of a complete record and subtracts it from the sum. */
  removeRecord({ bytes, keyLength }: Unsealed): void {
    this.#remove(new Viewed(bytes), keyLength, bytes.length, new RecordSum());
  }

  /** Adds a record to the sum that is in the image already. */
  addToSum(record: Unsealed): void {
    this.sum.add(record.bytes, 0, hashedLength(record));
  }

  /** Subtracts a record from the sum, as another replaces it. */
  takeFromSum(record: Unsealed): void {
    this.sum.subtract(record.bytes, 0, hashedLength(record));
  }

  /** Returns the queued operations and empties the queue. They are valid until the next call, which reuses their memory. */
  drain(): PackedOps {
    const drained = new PackedOps(this.#parts);
    this.#spare = this.#lent;
    this.#lent = this.#parts
      .flatMap((part) => (part instanceof Chunk && part.bytes.length === CHUNK_BYTES ? [part.bytes] : []))
      .slice(0, REUSED_CHUNKS_MAX);
    this.#parts = [];
    this.#bytes = 0;
    return drained;
  }

  #remove(record: Viewed, keyLength: number, length: number, gone: RecordSum): void {
    this.sum.moveTo(gone, record.bytes, 0, length - CRC_BYTES, record.view);
    this.#chunkFor(keyLength).addDeletion(record, keyLength, length);
    this.#bytes += keyLength;
  }

  #made(version: KeyVersion, length: number): Viewed {
    this.#room = atLeast(this.#room, length);
    writeVersionRecord(this.#room, 0, version);
    return this.#room;
  }

  #chunkFor(length: number): Chunk {
    const last = this.#parts.at(-1);
    if (last instanceof Chunk && last.hasRoom(length)) return last;
    const chunk = new Chunk(
      (length <= CHUNK_BYTES ? this.#spare.pop() : undefined) ?? Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, length)),
    );
    this.#parts.push(chunk);
    return chunk;
  }

  #later(): Later {
    const last = this.#parts.at(-1);
    if (last instanceof Later) return last;
    const later = new Later();
    this.#parts.push(later);
    return later;
  }
}
