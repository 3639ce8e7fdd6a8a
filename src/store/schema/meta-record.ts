/**
 * The backend's meta record, which holds its format and the last applied entry. Format 3 is current. Format 2, from before release 0.1.0,
 * is only read. An unknown format is not corruption, and such a backend must be left unmodified.
 * Invariants (docs/internals/invariants.md): S7 (data is kept until durably replaced), D5 (formats are declared before use).
 *
 *     format 3   00 | format u16 · index · term · revision · compacted · stamps · digest 4×u32 ·
 *                   | sweep revision · sweep sub u32 · swept 4×u32 · configuration
 *     format 2   00 | format u16 · index · term · revision · 0 · stamps · digest 4×u32 · configuration
 *
 * `BackendMeta` below explains the fields. All other records are the same in both formats. Format 2 did not support compaction.
 *
 * The message for an unknown format calls the backend an "image".
 */
import { unknownFormatMessage } from '../../base/data-format.ts';
import type { Index } from '../../raft/entry.ts';
import type { BackendBatch } from '../backend.ts';
import type { Position } from '../mvcc/revision.ts';
import { CRC_BYTES, type RawRecord, readUint64, writeUint64 } from './fields.ts';

/** Incremented when a record layout changes. */
export const BACKEND_FORMAT = 3;
/** The previous format, which can be read. */
export const LEGACY_BACKEND_FORMAT = 2;

const LEGACY_HEADER_BYTES = 1 + 2 + 40 + 16;
const HEADER_BYTES = LEGACY_HEADER_BYTES + 12 + 16;
const emptySum = '0'.repeat(32);

export interface BackendMeta {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly revision: number;
  /** -1 if the store was never compacted. */
  readonly compactRevision: number;
  /** Position of the sweep, which removes obsolete versions in batches after a compaction; undefined if nothing is left to sweep. */
  readonly sweep: Position | undefined;
  /** Sum of the hashes of the version records removed by sweeps, 32 hexadecimal digits. */
  readonly swept: string;
  /**
   * The newest lease stamp issued. Stamps are serial numbers that detect stale lease commands (see `StampedLease` in
   * `store/commands/command.ts`).
   */
  readonly stamps: number;
  /** The hash of the whole state, from `StateMachine.digest()` (`state/state-machine.ts`). */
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
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + meta.configuration.length + CRC_BYTES);
  bytes[0] = 0;
  bytes.writeUInt16BE(BACKEND_FORMAT, 1);
  writeUint64(bytes, meta.appliedIndex, 3);
  writeUint64(bytes, meta.appliedTerm, 11);
  writeUint64(bytes, meta.revision, 19);
  bytes.writeBigInt64BE(BigInt(meta.compactRevision), 27);
  writeUint64(bytes, meta.stamps, 35);
  bytes.write(meta.digest, 43, 'hex');
  // Revision 0 does not exist, so it stands for no sweep.
  writeUint64(bytes, meta.sweep?.revision ?? 0, 59);
  bytes.writeUInt32BE(meta.sweep?.sub ?? 0, 67);
  bytes.write(meta.swept, 71, 'hex');
  bytes.set(meta.configuration, HEADER_BYTES);
  return { bytes, keyLength: 1 };
}

/** Decodes the key and body in `bytes[0, end)`, whose checksum has been verified. Returns an error message if they are invalid. */
export function decodeMeta(bytes: Buffer, end: number): MetaRecord | UnknownRecord | string {
  if (end < 3) return 'a meta record of the wrong size';
  const format = bytes.readUInt16BE(1);
  const isLegacy = format === LEGACY_BACKEND_FORMAT;
  if (format !== BACKEND_FORMAT && !isLegacy)
    return { type: 'unknown', message: unknownFormatMessage('image format', format, BACKEND_FORMAT) };
  const headerBytes = isLegacy ? LEGACY_HEADER_BYTES : HEADER_BYTES;
  if (end < headerBytes) return 'a meta record of the wrong size';
  const sweepRevision = isLegacy ? 0 : readUint64(bytes, 59);
  const meta: BackendMeta = {
    appliedIndex: readUint64(bytes, 3),
    appliedTerm: readUint64(bytes, 11),
    revision: readUint64(bytes, 19),
    stamps: readUint64(bytes, 35),
    digest: bytes.toString('hex', 43, 59),
    configuration: Uint8Array.from(bytes.subarray(headerBytes, end)),
    compactRevision: isLegacy ? -1 : Number(bytes.readBigInt64BE(27)),
    sweep: sweepRevision === 0 ? undefined : { revision: sweepRevision, sub: bytes.readUInt32BE(67) },
    swept: isLegacy ? emptySum : bytes.toString('hex', 71, HEADER_BYTES),
  };
  return { type: 'meta', format, meta };
}

/** The meta record's key is just the byte that identifies its record type. */
const META_KEY = Uint8Array.of(0);

/**
 * Invalidates a backend by deleting its meta record. It then fails verification at startup, and the member requests a snapshot. This is
 * used when the state has diverged although its records are intact. `appliedIndex` is the backend's current index.
 * Invariants (docs/internals/invariants.md): D6 (diverged members stop serving).
 */
export function invalidationBatch(appliedIndex: Index): BackendBatch {
  return { ops: [{ key: META_KEY, value: undefined }], appliedIndex };
}
