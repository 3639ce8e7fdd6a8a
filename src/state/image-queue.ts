/**
 * Queued image records of keys, members and alarms, and the digest's sum over the existing ones. Writes them into a few
 * large buffers: thousands of small ones, alive until the next batch, were most of the garbage collector's work. Splits them only as the
 * batch is read: at once, a full batch blocked everything for 10 to 40 ms. Knows nothing of their meaning.
 */

import type { GrowingList } from '../base/pages.ts';
import { atLeast, copyWords, Viewed } from '../base/viewed.ts';
import type { ImageOp, ImageOps } from '../store/image.ts';
import { RecordSum } from './digest.ts';
import { CRC_BYTES, type Maker, type Unsealed } from './image-fields.ts';
import { hashedLength } from './image-records.ts';
import { UnsealedRecord } from './unsealed-record.ts';

/** A larger record gets a buffer of its own. */
const CHUNK_BYTES = 256 * 1024;
const REUSED_CHUNKS_MAX = 16;
/** Beyond so many bytes, items are kept in place of records: those of a million deletions have 100 MB. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;

/** Records of neighbouring operations. */
interface Part {
  readonly length: number;
  ops(): Generator<ImageOp>;
}

/** A buffer and its records: start, length of the key and size of each. A deletion has only its key here, and a negative size. */
class Chunk extends Viewed implements Part {
  readonly marks: number[] = [];

  get length(): number {
    return this.marks.length / 3;
  }

  *ops(): Generator<ImageOp> {
    const { marks } = this;
    for (let i = 0; i < marks.length; i += 3) {
      const start = marks[i] as number;
      const keyLength = marks[i + 1] as number;
      const size = marks[i + 2] as number;
      if (size > 0) yield new UnsealedRecord(this, start, keyLength, start + size);
      else yield { key: this.part(start, start + keyLength), value: undefined, freedBytes: -size };
    }
  }
}

/** Items whose records are made when they are read. */
class Later<T> implements Part {
  readonly maker: Maker<T>;
  readonly items: GrowingList<T>;

  constructor(maker: Maker<T>) {
    this.maker = maker;
    this.items = maker.newList();
  }

  get length(): number {
    return this.items.length;
  }

  *ops(): Generator<ImageOp> {
    const { maker } = this;
    let room = new Viewed(Buffer.alloc(0));
    let at = 0;
    for (const item of this.items) {
      const length = maker.lengthOf(item);
      if (at + length > room.bytes.length)
        [room, at] = [new Viewed(Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, length))), 0];
      maker.write(room, at, item);
      yield new UnsealedRecord(room, at, maker.keyLength, at + length);
      at += length;
    }
  }
}

class PartOps implements ImageOps {
  readonly length: number;
  readonly #parts: readonly Part[];

  constructor(parts: readonly Part[]) {
    this.#parts = parts;
    this.length = parts.reduce((sum, { length }) => sum + length, 0);
  }

  *[Symbol.iterator](): Generator<ImageOp> {
    for (const part of this.#parts) yield* part.ops();
  }
}

export class ImageQueue {
  readonly sum = new RecordSum();
  #parts: Part[] = [];
  /** Memory of the chunks that were drained last, and of those before, which nobody reads any more. */
  #lent: Buffer[] = [];
  #spare: Buffer[] = [];
  /** Offset of the free part of the last chunk. */
  #at = 0;
  #bytes = 0;
  /** Room for a record that is not kept, for the sums. */
  #room = new Viewed(Buffer.alloc(1024));

  /** Bytes queued. */
  get pendingBytes(): number {
    return this.#bytes;
  }

  /** Queues a new record and adds it to the sum. Of many, only the items are kept, and their records made again when they are read. */
  putItem<T>(maker: Maker<T>, item: T): void {
    const length = maker.lengthOf(item);
    if (this.#bytes + length <= KEPT_BYTES_MAX) {
      const chunk = this.#chunkFor(length);
      maker.write(chunk, this.#at, item);
      this.#put(chunk, maker.keyLength, length);
      return;
    }
    const { bytes, view } = this.#made(maker, item, length);
    this.sum.add(bytes, 0, length - CRC_BYTES, view);
    this.#laterFor(maker).items.push(item);
    this.#bytes += length;
  }

  /** Queues the deletion of an item's record and moves it from the sum to `gone`. */
  removeItem<T>(maker: Maker<T>, item: T, gone: RecordSum): void {
    const length = maker.lengthOf(item);
    this.#remove(this.#made(maker, item, length), maker.keyLength, length, gone);
  }

  /** Queues a complete record and adds it to the sum. */
  putRecord({ bytes, keyLength }: Unsealed): void {
    const chunk = this.#chunkFor(bytes.length);
    bytes.copy(chunk.bytes, this.#at);
    this.#put(chunk, keyLength, bytes.length);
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
  drain(): ImageOps {
    const drained = new PartOps(this.#parts);
    this.#spare = this.#lent;
    this.#lent = this.#parts
      .flatMap((part) => (part instanceof Chunk && part.bytes.length === CHUNK_BYTES ? [part.bytes] : []))
      .slice(0, REUSED_CHUNKS_MAX);
    this.#parts = [];
    this.#bytes = 0;
    return drained;
  }

  /** The record stands in the chunk's free part. */
  #put({ bytes, view, marks }: Chunk, keyLength: number, length: number): void {
    this.sum.add(bytes, this.#at, this.#at + length - CRC_BYTES, view);
    marks.push(this.#at, keyLength, length);
    this.#at += length;
    this.#bytes += length;
  }

  #remove(record: Viewed, keyLength: number, length: number, gone: RecordSum): void {
    this.sum.moveTo(gone, record.bytes, 0, length - CRC_BYTES, record.view);
    const { view, marks } = this.#chunkFor(keyLength);
    marks.push(this.#at, keyLength, -length);
    this.#at = copyWords(record.view, 0, keyLength, view, this.#at);
    this.#bytes += keyLength;
  }

  #made<T>(maker: Maker<T>, item: T, length: number): Viewed {
    this.#room = atLeast(this.#room, length);
    maker.write(this.#room, 0, item);
    return this.#room;
  }

  #chunkFor(length: number): Chunk {
    const last = this.#parts.at(-1);
    if (last instanceof Chunk && this.#at + length <= last.bytes.length) return last;
    const chunk = new Chunk(
      (length <= CHUNK_BYTES ? this.#spare.pop() : undefined) ?? Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, length)),
    );
    this.#parts.push(chunk);
    this.#at = 0;
    return chunk;
  }

  #laterFor<T>(maker: Maker<T>): Later<T> {
    const last = this.#parts.at(-1);
    if (last instanceof Later && last.maker === maker) return last;
    const later = new Later(maker);
    this.#parts.push(later);
    return later;
  }
}
