/**
 * The contract of the image on disk: an ordered map of records that mirrors the applied state. It can be rebuilt, so a damaged image is
 * discarded. Implementations: `disk/disk-image.ts` and the twin `store/memory-image.ts`. `state/image-records.ts` makes record keys and
 * values; here they are bytes. Invariants: S1, S2, D3, R11.
 */
import type { RecordPack } from './record-pack.ts';
import type { DiskDone } from './wal.ts';

/** A larger batch goes to disk in several writes. */
export const imageWriteBytesMax = 4 * 1024 * 1024;

/** A stored record; records are in byte order of their keys. */
export interface ImageRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Only versions of keys come in packs. */
export type ImagePiece = ImageRecord | RecordPack;

/** Records in key order as a disk yields them: undefined stands where the next one is not read yet. */
export type RecordsAsRead = Iterable<ImagePiece | undefined>;

/** One change to a record; `value` undefined deletes it. Later operations of a batch win over earlier ones. */
export interface ImageOp {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
  /** Of the deletion of a version: the size of its record. */
  readonly freedBytes?: number;
}

/** Operations in order; may be read repeatedly. Reading may create them, so keep none that are not needed. */
export interface ImageOps extends Iterable<ImageOp> {
  readonly length: number;
  /** The same with new versions in packs. */
  packed?(): Iterable<ImageOp | RecordPack>;
}

/** An atomic write: after a crash it is found whole or not at all. `ops` include the meta record (applied index, digest). */
export interface ImageBatch {
  readonly ops: ImageOps;
  /** Once this batch is on disk, the image reflects every entry up to here. */
  readonly appliedIndex: number;
  /**
   * For a batch too large for one write: from this key on, to the end of its family, the image held nothing before. These records may be
   * written ahead of the others, as long as no reader sees them before the whole batch is there.
   */
  readonly newFrom?: Uint8Array | undefined;
}

export interface Image {
  /** Writes and syncs the batch. At most one is outstanding; `done` is never called in the same step. */
  write(batch: ImageBatch, done: DiskDone): void;
}
