/**
 * The backend's meta record, which holds its format and the last applied entry. Format 3 is current. Format 2 is
 * only read. An unknown format is not corruption, and such a backend must be left unmodified.
 * Invariants: S7 (data is kept until durably replaced), D5 (formats are declared before use).
 *
 * All other records are the same in both formats. Format 2 did not support compaction.
 *
 * The message for an unknown format calls the backend an "image".
 */
import { defineLayout } from '../../../base/binary/layout.ts';
import { unknownFormatMessage } from '../../../base/data-format.ts';
import type { Index } from '../../raft/entry.ts';
import type { BackendBatch } from '../backend.ts';
import type { Position } from '../mvcc/revision.ts';
import { CRC_BYTES, type RawRecord, readUint64, writeUint64 } from './fields.ts';

/** Incremented when a record layout changes. */
export const BACKEND_FORMAT = 3;
/** The previous format, which can be read. */
export const LEGACY_BACKEND_FORMAT = 2;

/** The configuration follows. In format 2, it follows at `legacyEnd`, and `compactRevision` is 0. */
const metaHeader = defineLayout({
  family: 1,
  format: 2,
  formatEnd: 0,
  appliedIndex: 8,
  appliedTerm: 8,
  revision: 8,
  compactRevision: 8,
  stamps: 8,
  digest: 16,
  legacyEnd: 0,
  sweepRevision: 8,
  sweepSub: 4,
  swept: 16,
});
const emptySum = '0'.repeat(32);

export interface BackendMeta {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly revision: number;
  /** -1 if the store was never compacted. */
  readonly compactRevision: number;
  /** Position of the sweep; undefined if nothing is left to sweep. */
  readonly sweep: Position | undefined;
  /** Sum of the hashes of the version records removed by sweeps, 32 hexadecimal digits. */
  readonly swept: string;
  /** The newest lease stamp issued. */
  readonly stamps: number;
  /** See `stateDigest`. */
  readonly digest: string;
  /** The payload of the last applied configuration entry; empty before the first. */
  readonly configuration: Uint8Array;
}

/** A decoded meta record. In format 2, the digest follows that format's formula. */
export interface MetaRecord {
  readonly type: 'meta';
  readonly format: number;
  readonly meta: BackendMeta;
}

/** An intact record in an unsupported format. `message` says which release wrote it and what to do. */
export interface UnknownRecord {
  readonly type: 'unknown';
  readonly message: string;
}

export function metaRecord(meta: BackendMeta): RawRecord {
  const bytes = Buffer.allocUnsafe(metaHeader.size + meta.configuration.length + CRC_BYTES);
  bytes[metaHeader.family] = 0;
  bytes.writeUInt16BE(BACKEND_FORMAT, metaHeader.format);
  writeUint64(bytes, meta.appliedIndex, metaHeader.appliedIndex);
  writeUint64(bytes, meta.appliedTerm, metaHeader.appliedTerm);
  writeUint64(bytes, meta.revision, metaHeader.revision);
  bytes.writeBigInt64BE(BigInt(meta.compactRevision), metaHeader.compactRevision);
  writeUint64(bytes, meta.stamps, metaHeader.stamps);
  bytes.write(meta.digest, metaHeader.digest, 'hex');
  // Revision 0 does not exist, so it stands for no sweep.
  writeUint64(bytes, meta.sweep?.revision ?? 0, metaHeader.sweepRevision);
  bytes.writeUInt32BE(meta.sweep?.sub ?? 0, metaHeader.sweepSub);
  bytes.write(meta.swept, metaHeader.swept, 'hex');
  bytes.set(meta.configuration, metaHeader.size);
  return { bytes, keyLength: META_KEY.length };
}

/** Decodes the key and body in `bytes[0, end)`, after the checksum test. Returns an error message if invalid. */
export function decodeMeta(bytes: Buffer, end: number): MetaRecord | UnknownRecord | string {
  if (end < metaHeader.formatEnd) return 'a meta record of the wrong size';
  const format = bytes.readUInt16BE(metaHeader.format);
  const isLegacy = format === LEGACY_BACKEND_FORMAT;
  if (format !== BACKEND_FORMAT && !isLegacy) {
    return { type: 'unknown', message: unknownFormatMessage('image format', format, BACKEND_FORMAT) };
  }
  const headerBytes = isLegacy ? metaHeader.legacyEnd : metaHeader.size;
  if (end < headerBytes) return 'a meta record of the wrong size';
  const sweepRevision = isLegacy ? 0 : readUint64(bytes, metaHeader.sweepRevision);
  const meta: BackendMeta = {
    appliedIndex: readUint64(bytes, metaHeader.appliedIndex),
    appliedTerm: readUint64(bytes, metaHeader.appliedTerm),
    revision: readUint64(bytes, metaHeader.revision),
    stamps: readUint64(bytes, metaHeader.stamps),
    digest: bytes.toString('hex', metaHeader.digest, metaHeader.legacyEnd),
    configuration: Uint8Array.from(bytes.subarray(headerBytes, end)),
    compactRevision: isLegacy ? -1 : Number(bytes.readBigInt64BE(metaHeader.compactRevision)),
    sweep: sweepRevision === 0 ? undefined : { revision: sweepRevision, sub: bytes.readUInt32BE(metaHeader.sweepSub) },
    swept: isLegacy ? emptySum : bytes.toString('hex', metaHeader.swept, metaHeader.size),
  };
  return { type: 'meta', format, meta };
}

/** The meta record's key is just the byte that identifies its record type. */
const META_KEY = Uint8Array.of(0);

/**
 * Invalidates a backend by deleting its meta record. It then fails verification at startup, and the member requests a
 * snapshot. This is used when the state has diverged although its records are intact. `appliedIndex` is the backend's
 * current index.
 * Invariants: D6 (diverged members stop serving).
 */
export function invalidationBatch(appliedIndex: Index): BackendBatch {
  return { ops: [{ key: META_KEY, value: undefined }], appliedIndex };
}
