/**
 * Queues the pending backend writes of one part of the state, and maintains the sum of the hashes of that part's
 * records, which goes into the state digest (see `RecordSum`).
 *
 * With an object and a buffer for each write, thousands of them would dominate garbage collection. So the queue is a
 * list of two kinds of large parts, which create the operations only while the backend reads them:
 *
 * - A `Chunk` has encoded records, one after another. Consecutive new versions form a pack (`RecordPack`), which the
 *   backend copies as it is.
 * - `DeferredVersions` only refers to versions in memory. It takes the new versions once the queue is very long.
 *   Its list keeps their blocks alive, so they stay readable even if a sweep removes them from the store.
 *
 * A record's size includes `CRC_BYTES` for its checksum, which are only reserved here and are never hashed. Checksums
 * are added later, to a whole pack, or to a single record by `UnsealedRecord`.
 */

import { BufferView, copyWords, ensureCapacity } from '../../../base/binary/buffer-view.ts';
import type { BackendOp } from '../backend.ts';
import type { KeyVersion } from '../mvcc/memory/key-version.ts';
import { newVersionList } from '../mvcc/memory/version-list.ts';
import { CRC_BYTES, type RawRecord } from './fields.ts';
import { type OpsPart, PackedOps } from './packed-ops.ts';
import { UnsealedRecord } from './record-checker.ts';
import { RecordPack, SIZE_BYTES } from './record-pack.ts';
import { RecordSum } from './record-sum.ts';
import { hashedLength, versionRecordBytes, writeVersionRecord } from './records.ts';
import { packVersions } from './version-pack.ts';
import { VERSION_KEY_BYTES } from './version-record.ts';

/** A larger record gets a buffer of its own. */
const CHUNK_BYTES = 256 * 1024;
const REUSED_CHUNKS_MAX = 16;
/** Beyond this size, the queue stores version references, not records. A million encoded tombstones take 100 MB. */
const ENCODED_BYTES_MAX = 8 * 1024 * 1024;

/** A buffer of encoded operations. */
class Chunk extends BufferView implements OpsPart {
  /**
   * Three numbers describe each span of the buffer. Their signs tell the kinds apart:
   *
   *     put of a record         start    key length    size of the record
   *     deletion (only a key)   start    key length    -size of the deleted record
   *     pack of versions        start    -count        size of the pack
   */
  readonly #spans: number[] = [];
  /** The number of operations. */
  length = 0;
  /** Offset of the unused space. */
  end = 0;

  hasSpace(size: number): boolean {
    return this.end + size <= this.bytes.length;
  }

  /**
   * Appends a version to the pack at the end, and returns the offset of its record. In a pack, a record has a size
   * field before it instead of a checksum behind it. Both have four bytes, so the record still takes `size` bytes.
   */
  addVersion(version: KeyVersion, size: number): number {
    const spans = this.#spans;
    const { end: at } = this;
    const endsWithPack = spans.length > 0 && this.#isPack(spans.length - 3);
    if (!endsWithPack) spans.push(at, 0, 0);
    const negatedCountIndex = spans.length - 2;
    const packSizeIndex = spans.length - 1;
    (spans[negatedCountIndex] as number) -= 1;
    (spans[packSizeIndex] as number) += size;
    this.view.setUint32(at, size);
    writeVersionRecord(this, at + SIZE_BYTES, version);
    this.#advance(size);
    return at + SIZE_BYTES;
  }

  addRecord({ bytes, keyLength }: RawRecord): void {
    this.#spans.push(this.end, keyLength, bytes.length);
    this.#advance(bytes.copy(this.bytes, this.end));
  }

  addDeletion(record: BufferView, keyLength: number, size: number): void {
    this.#spans.push(this.end, keyLength, -size);
    copyWords(record.view, 0, keyLength, this.view, this.end);
    this.#advance(keyLength);
  }

  *packed(): Generator<BackendOp | RecordPack> {
    const spans = this.#spans;
    for (let i = 0; i < spans.length; i += 3) {
      const start = spans[i] as number;
      const size = spans[i + 2] as number;
      if (this.#isPack(i)) {
        const count = -(spans[i + 1] as number);
        yield new RecordPack(this, start, start + size, count);
        continue;
      }
      const keyLength = spans[i + 1] as number;
      const isPut = size > 0;
      if (isPut) yield new UnsealedRecord(this, start, keyLength, start + size);
      else yield { key: this.subarray(start, start + keyLength), value: undefined, freedBytes: -size };
    }
  }

  #isPack(spanIndex: number): boolean {
    return (this.#spans[spanIndex + 1] as number) < 0;
  }

  #advance(size: number): void {
    this.end += size;
    this.length += 1;
  }
}

/** Versions whose records are encoded only when the backend reads them. */
class DeferredVersions implements OpsPart {
  readonly versions = newVersionList();

  get length(): number {
    return this.versions.length;
  }

  *packed(): Generator<RecordPack> {
    // `packVersions` yields undefined only for an undefined element, which this list does not have.
    for (const pack of packVersions(this.versions)) if (pack !== undefined) yield pack;
  }
}

export class WriteQueue {
  readonly sum = new RecordSum();
  #parts: OpsPart[] = [];
  /** The buffers of the last *batch*, the result of `drain`, which the backend may still be reading. */
  #inUse: Buffer[] = [];
  /** The buffers of the batch before that, which has been written. New chunks reuse them. */
  #spare: Buffer[] = [];
  #pendingBytes = 0;
  /** Used to encode records that are only hashed. */
  #scratch = new BufferView(Buffer.alloc(1024));

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Queues a new version and adds it to the sum. */
  putVersion(version: KeyVersion): void {
    const size = versionRecordBytes(version);
    this.#pendingBytes += size;
    if (this.#pendingBytes <= ENCODED_BYTES_MAX) {
      const chunk = this.#ensureChunk(size);
      const start = chunk.addVersion(version, size);
      this.sum.add(chunk.bytes, start, chunk.end, chunk.view);
      return;
    }
    // The sum needs the record now, so it is encoded for that, and again when the backend reads it.
    const { bytes, view } = this.#encodeToScratch(version, size);
    this.sum.add(bytes, 0, size - CRC_BYTES, view);
    this.#ensureDeferred().versions.push(version);
  }

  /** Queues the deletion of a swept version. Its hash moves from `sum` to `removedSum`, which HashKV still includes. */
  removeVersion(version: KeyVersion, removedSum: RecordSum): void {
    const size = versionRecordBytes(version);
    this.#remove(this.#encodeToScratch(version, size), VERSION_KEY_BYTES, size, removedSum);
  }

  /** Queues an encoded record and adds it to the sum. `previous` is the record that it overwrites, if any. */
  putRecord(record: RawRecord, previous?: RawRecord): void {
    if (previous !== undefined) this.sum.subtract(previous.bytes, 0, hashedLength(previous));
    this.#ensureChunk(record.bytes.length).addRecord(record);
    this.#pendingBytes += record.bytes.length;
    this.addToSum(record);
  }

  /** Queues the deletion of an encoded record and subtracts it from the sum. */
  removeRecord({ bytes, keyLength }: RawRecord): void {
    const discardedSum = new RecordSum();
    this.#remove(new BufferView(bytes), keyLength, bytes.length, discardedSum);
  }

  /** Adds a record to the sum without queueing a write, as for one that was loaded from the backend. */
  addToSum(record: RawRecord): void {
    this.sum.add(record.bytes, 0, hashedLength(record));
  }

  /** Removes and returns the queued operations. The previous batch must have been written: this reuses its memory. */
  drain(): PackedOps {
    const drained = new PackedOps(this.#parts);
    this.#spare = this.#inUse;
    this.#inUse = this.#parts
      .flatMap((part) => (part instanceof Chunk && part.bytes.length === CHUNK_BYTES ? [part.bytes] : []))
      .slice(0, REUSED_CHUNKS_MAX);
    this.#parts = [];
    this.#pendingBytes = 0;
    return drained;
  }

  #remove(record: BufferView, keyLength: number, size: number, removedSum: RecordSum): void {
    this.sum.moveTo(removedSum, record.bytes, 0, size - CRC_BYTES, record.view);
    this.#ensureChunk(keyLength).addDeletion(record, keyLength, size);
    this.#pendingBytes += keyLength;
  }

  #encodeToScratch(version: KeyVersion, size: number): BufferView {
    this.#scratch = ensureCapacity(this.#scratch, size);
    writeVersionRecord(this.#scratch, 0, version);
    return this.#scratch;
  }

  #ensureChunk(size: number): Chunk {
    const last = this.#parts.at(-1);
    if (last instanceof Chunk && last.hasSpace(size)) return last;
    const chunk = new Chunk(
      (size <= CHUNK_BYTES ? this.#spare.pop() : undefined) ?? Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, size)),
    );
    this.#parts.push(chunk);
    return chunk;
  }

  #ensureDeferred(): DeferredVersions {
    const last = this.#parts.at(-1);
    if (last instanceof DeferredVersions) return last;
    const deferred = new DeferredVersions();
    this.#parts.push(deferred);
    return deferred;
  }
}
