/**
 * The catalog: records in LevelDB that say which version files belong to the image, and which of their versions are swept. They follow
 * the versions that LevelDB holds itself, and never leave the member. Layouts are frozen (a golden in the tests); each ends in a CRC-32 as
 * those of `state/image-records.ts` do. Invariants: S2, D3.
 *
 *     swept   02 ff first · n u32        | (revision u64 · sub u32) for each; n counts the file's lists from 0
 *     file    02 ff first · ffffffff     | number u64 · length u64 · live bytes u64 · lists u32
 *
 * `first` is a revision and sub. A file has the versions from there up to the next file's.
 */
import { CRC_BYTES, readUint64, writeUint64 } from '../../state/image-fields.ts';
import { sealed } from '../../state/image-records.ts';
import { Opener } from '../../state/opener.ts';
import { VERSION_FAMILY, VERSION_KEY_BYTES } from '../../state/version-record.ts';
import type { ImageOp, ImageRecord } from '../../store/image.ts';
import { VersionFileDamage } from './damage.ts';

/** The catalog's keys are in [from, to). */
export const catalogRange = { from: Uint8Array.of(VERSION_FAMILY, 0xff), to: Uint8Array.of(VERSION_FAMILY + 1) };
/** Size of revision and sub. */
export const POSITION_BYTES = VERSION_KEY_BYTES - 1;
const N_AT = 2 + POSITION_BYTES;
const KEY_BYTES = N_AT + 4;
const FILE_N = 0xffff_ffff;
const FILE_BYTES = 28;

export interface VersionFile {
  /** 0 until the file is made. */
  number: number;
  /** A key of the image: none of its versions has a lower one. */
  readonly firstKey: Uint8Array;
  /** Bytes that belong to the image; a crash may leave more. */
  length: number;
  /** Size of the records that are not swept. */
  liveBytes: number;
  /** Number of its lists of swept versions. */
  listCount: number;
}

/** All that a reader needs to know, as plain data. */
export interface ListedFile {
  readonly file: VersionFile;
  readonly swept: readonly Uint8Array[];
}

export function fileName(number: number): string {
  return `${String(number).padStart(6, '0')}.versions`;
}

/** Undefined for other files. */
export function fileNumberOf(name: string): number | undefined {
  return /^\d{6,15}\.versions$/.test(name) ? Number.parseInt(name, 10) : undefined;
}

export function isOfCatalog({ key }: ImageRecord): boolean {
  return key.length === KEY_BYTES && key[0] === VERSION_FAMILY && key[1] === 0xff;
}

/** The keys of one file's records are in [from, to). */
export function rangeOf(file: VersionFile): typeof catalogRange {
  return { from: withKey(file, 0, 0), to: withKey(file, FILE_N, 1) };
}

export function fileRecord(file: VersionFile): ImageRecord {
  const bytes = withKey(file, FILE_N, FILE_BYTES + CRC_BYTES);
  writeUint64(bytes, file.number, KEY_BYTES);
  writeUint64(bytes, file.length, KEY_BYTES + 8);
  writeUint64(bytes, file.liveBytes, KEY_BYTES + 16);
  bytes.writeUInt32BE(file.listCount, KEY_BYTES + 24);
  return sealed({ bytes, keyLength: KEY_BYTES });
}

/** Versions that a file loses in one write. Keeps no key: V8's young collections would copy tens of thousands. */
export class SweptList {
  #bytes = Buffer.alloc(0);
  #length = 0;

  get positions(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  add(key: Uint8Array): void {
    if (this.#length === this.#bytes.length)
      this.#bytes = Buffer.concat([this.#bytes], 2 * this.#length + POSITION_BYTES);
    for (let i = 1; i < VERSION_KEY_BYTES; i++) this.#bytes[this.#length++] = key[i] as number;
  }
}

/** A file's list number `n`. */
export function sweptRecord(file: VersionFile, n: number, positions: Uint8Array): ImageRecord {
  const bytes = withKey(file, n, positions.length + CRC_BYTES);
  bytes.set(positions, KEY_BYTES);
  return sealed({ bytes, keyLength: KEY_BYTES });
}

/** Deletes all records of a file. */
export function* removalOf(file: VersionFile): Generator<ImageOp> {
  for (let n = 0; n < file.listCount; n++) yield { key: withKey(file, n, 0), value: undefined };
  yield { key: withKey(file, FILE_N, 0), value: undefined };
}

/** A record's key, and `more` zeros. */
function withKey({ firstKey }: VersionFile, n: number, more: number): Buffer<ArrayBuffer> {
  const bytes = Buffer.allocUnsafe(KEY_BYTES + more).fill(0);
  bytes.set(firstKey, 1);
  bytes.set(catalogRange.from);
  bytes.writeUInt32BE(n, N_AT);
  return bytes;
}

export class CatalogReader {
  readonly #opener = new Opener();
  #swept: Uint8Array[] = [];

  /** Takes the next record, in key order, and keeps none of its memory. Returns a file with its last one. Throws `VersionFileDamage`. */
  add(record: ImageRecord): ListedFile | undefined {
    const bytes = isOfCatalog(record) ? this.#opener.open(record)?.bytes : undefined;
    if (bytes === undefined) throw damage(record);
    const [n, body, swept] = [bytes.readUInt32BE(N_AT), bytes.subarray(KEY_BYTES, -CRC_BYTES), this.#swept];
    if (n === swept.length && body.length % POSITION_BYTES === 0) return void swept.push(new Uint8Array(body));
    if (n !== FILE_N || body.length !== FILE_BYTES || body.readUInt32BE(24) !== swept.length) throw damage(record);
    this.#swept = [];
    const file = {
      number: readUint64(body, 0),
      firstKey: Uint8Array.of(VERSION_FAMILY, ...bytes.subarray(2, N_AT)),
      length: readUint64(body, 8),
      liveBytes: readUint64(body, 16),
      listCount: swept.length,
    };
    return { file, swept };
  }
}

function damage({ key }: ImageRecord): VersionFileDamage {
  return new VersionFileDamage(`the catalog of version files is damaged at key ${Buffer.from(key).toString('hex')}`);
}
