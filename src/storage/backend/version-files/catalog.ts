/**
 * The catalog is a set of LevelDB records that describe the backend's version files. Those files are append-only, so a
 * version that is *swept* (deleted by compaction) stays in its file, and the catalog lists it as swept. Each file has:
 * - One `swept` record for each backend write that swept versions from it, with the positions of those versions.
 * - One `file` record after these, with its number and sizes.
 *
 * The records sort after the versions that LevelDB holds itself, and are not part of snapshots. A golden test freezes
 * their layouts. Each ends in a CRC-32, like those of `core/store/records/records.ts`.
 * Invariants: S2 (corrupt data is never used), D3 (replay is idempotent).
 */

import { defineLayout } from '../../../base/binary/layout.ts';
import type { BackendOp, BackendRecord } from '../../../core/store/backend.ts';
import { CRC_BYTES, readUint64, writeUint64 } from '../../../core/store/records/fields.ts';
import { RecordChecker } from '../../../core/store/records/record-checker.ts';
import { sealRecord } from '../../../core/store/records/records.ts';
import { VERSION_FAMILY, VERSION_KEY_BYTES, versionHeader } from '../../../core/store/records/version-record.ts';
import { VersionFileError } from '../errors.ts';

/** The catalog's keys are in [from, to). */
export const catalogRange = { from: Uint8Array.of(VERSION_FAMILY, 0xff), to: Uint8Array.of(VERSION_FAMILY + 1) };
/** The *position* of a version is its revision and sub-revision, which is its record's key without the family byte. */
export const positionLayout = defineLayout({ revision: 8, sub: 4 });
export const POSITION_BYTES = positionLayout.size;
/**
 * The key of both kinds of record. `prefix` is `catalogRange.from`. `first` is a position that identifies the file: it
 * holds the versions from there up to the `first` of the next file. `n` numbers the file's `swept` records from 0.
 */
const catalogKey = defineLayout({ prefix: 2, first: POSITION_BYTES, n: 4 });
/** Takes the place of `n` in the key of a `file` record, which therefore sorts after the file's `swept` records. */
const FILE_RECORD_NUMBER = 0xffff_ffff;
const fileBody = defineLayout({ number: 8, length: 8, liveBytes: 8, sweptListCount: 4 });

export interface VersionFile {
  /** 0 until the file is created. */
  number: number;
  /** A lower bound on the record keys in this file. */
  readonly firstKey: Uint8Array;
  /** The committed length. After a crash the file may be longer. */
  length: number;
  /** Size of the records that are not swept. */
  liveBytes: number;
  /** Number of its `swept` records. Each backend write that sweeps versions from the file adds one. */
  sweptListCount: number;
}

/** A file and its lists of swept versions. */
export interface CatalogEntry {
  readonly file: VersionFile;
  readonly swept: readonly Uint8Array[];
}

export function fileName(number: number): string {
  return `${String(number).padStart(6, '0')}.versions`;
}

export function parseFileNumber(name: string): number | undefined {
  return /^\d{6,15}\.versions$/.test(name) ? Number.parseInt(name, 10) : undefined;
}

export function isCatalogRecord({ key }: BackendRecord): boolean {
  return key.length === catalogKey.size && catalogRange.from.every((byte, i) => key[i] === byte);
}

/** The keys of one file's records are in [from, to). `to` is the key of its last record, with a zero byte appended. */
export function fileKeyRange(file: VersionFile): typeof catalogRange {
  return { from: allocateRecord(file, 0, 0), to: allocateRecord(file, FILE_RECORD_NUMBER, 1) };
}

export function encodeFileRecord(file: VersionFile): BackendRecord {
  const bytes = allocateRecord(file, FILE_RECORD_NUMBER, fileBody.size + CRC_BYTES);
  writeUint64(bytes, file.number, catalogKey.size + fileBody.number);
  writeUint64(bytes, file.length, catalogKey.size + fileBody.length);
  writeUint64(bytes, file.liveBytes, catalogKey.size + fileBody.liveBytes);
  bytes.writeUInt32BE(file.sweptListCount, catalogKey.size + fileBody.sweptListCount);
  return sealRecord({ bytes, keyLength: catalogKey.size });
}

/**
 * The versions that one write sweeps from a file. They are packed into a buffer, so that the garbage collector need not
 * copy thousands of keys.
 */
export class SweptList {
  #bytes = Buffer.alloc(0);
  #length = 0;

  get positions(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  add(key: Uint8Array): void {
    if (this.#length === this.#bytes.length) {
      this.#bytes = Buffer.concat([this.#bytes], 2 * this.#length + POSITION_BYTES);
    }
    for (let i = versionHeader.modRevision; i < VERSION_KEY_BYTES; i++) this.#bytes[this.#length++] = key[i] as number;
  }
}

export function encodeSweptRecord(file: VersionFile, n: number, positions: Uint8Array): BackendRecord {
  const bytes = allocateRecord(file, n, positions.length + CRC_BYTES);
  bytes.set(positions, catalogKey.size);
  return sealRecord({ bytes, keyLength: catalogKey.size });
}

/** The deletions that remove a file from the catalog. */
export function* removalOps(file: VersionFile): Generator<BackendOp> {
  for (let n = 0; n < file.sweptListCount; n++) yield { key: allocateRecord(file, n, 0), value: undefined };
  yield { key: allocateRecord(file, FILE_RECORD_NUMBER, 0), value: undefined };
}

/** Allocates a record key followed by `extraBytes` zeros. */
function allocateRecord({ firstKey }: VersionFile, n: number, extraBytes: number): Buffer<ArrayBuffer> {
  const bytes = Buffer.allocUnsafe(catalogKey.size + extraBytes).fill(0);
  bytes.set(firstKey.subarray(versionHeader.modRevision), catalogKey.first);
  bytes.set(catalogRange.from);
  bytes.writeUInt32BE(n, catalogKey.n);
  return bytes;
}

export class CatalogReader {
  readonly #checker = new RecordChecker();
  #swept: Uint8Array[] = [];

  /**
   * Consumes the next record in key order, without retaining it. Returns a file after its last record. Throws
   * `VersionFileError`.
   */
  add(record: BackendRecord): CatalogEntry | undefined {
    const bytes = isCatalogRecord(record) ? this.#checker.verify(record)?.bytes : undefined;
    if (bytes === undefined) throw catalogError(record);
    const n = bytes.readUInt32BE(catalogKey.n);
    const body = bytes.subarray(catalogKey.size, -CRC_BYTES);
    const swept = this.#swept;
    const isNextSweptRecord = n === swept.length && body.length % POSITION_BYTES === 0;
    if (isNextSweptRecord) {
      swept.push(new Uint8Array(body));
      return undefined;
    }
    const isFileRecord = n === FILE_RECORD_NUMBER && body.length === fileBody.size;
    if (!isFileRecord || body.readUInt32BE(fileBody.sweptListCount) !== swept.length) throw catalogError(record);
    this.#swept = [];
    const file = {
      number: readUint64(body, fileBody.number),
      firstKey: Uint8Array.of(VERSION_FAMILY, ...bytes.subarray(catalogKey.first, catalogKey.n)),
      length: readUint64(body, fileBody.length),
      liveBytes: readUint64(body, fileBody.liveBytes),
      sweptListCount: swept.length,
    };
    return { file, swept };
  }
}

function catalogError({ key }: BackendRecord): VersionFileError {
  return new VersionFileError(`the catalog of version files is damaged at key ${Buffer.from(key).toString('hex')}`);
}
