/**
 * The backend interface: an ordered map of opaque records that mirrors the applied state. It can be rebuilt, so a
 * damaged backend is replaced. `DiskBackend` and `MemoryBackend` implement it, and `core/store/records/records.ts`
 * encodes the records.
 * Invariants: S1 (acknowledged writes survive power loss), S2 (corrupt data is never used), D3 (replay is idempotent),
 * R11 (atomic snapshot installation).
 */

import type { WriteCallback } from '../raft/wal.ts';
import type { RecordPack } from './records/record-pack.ts';

/** A stored record; records are in byte order of their keys. */
export interface BackendRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** One record or a pack. Only key versions are packed. */
export type RecordOrPack = BackendRecord | RecordPack;

/** Records in key order. An undefined item means that the next record has not been read from disk yet. */
export type RecordStream = Iterable<RecordOrPack | undefined>;

/** One change to a record; `value` undefined deletes it. Later operations of a batch win over earlier ones. */
export interface BackendOp {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
  /** For the deletion of a version, the size of its record. */
  readonly freedBytes?: number;
}

/** A list of operations that can be iterated repeatedly. They may be created on demand, so do not keep them. */
export interface BackendOps extends Iterable<BackendOp> {
  readonly length: number;
  /** Yields the same operations, with new versions grouped into packs. */
  packed?(): Iterable<BackendOp | RecordPack>;
}

/** An atomic write: after a crash it is found whole or not at all. `ops` include the meta record. */
export interface BackendBatch {
  readonly ops: BackendOps;
  /** Once this batch is on disk, the backend reflects every entry up to here. */
  readonly appliedIndex: number;
}

export interface Backend {
  /** Writes and syncs the batch. At most one write may be in flight. `done` is never called synchronously. */
  write(batch: BackendBatch, done: WriteCallback): void;
}
