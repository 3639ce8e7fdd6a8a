/**
 * Verifies a whole image, record by record in key order (S2, D1): checksums, order and layouts, and at the end that the meta record exists
 * and its digest matches the records. Damage is a value that describes the fault; callers then discard the image and rebuild it from the
 * log or peers.
 */

import { oldestDataFormat, usersDataFormat } from '../base/data-format.ts';
import { LastKey } from '../base/key-order.ts';
import type { ImagePiece, ImageRecord } from '../store/image.ts';
import { RecordPack } from '../store/record-pack.ts';
import { RecordSum } from './digest.ts';
import { CRC_BYTES } from './image-fields.ts';
import { IMAGE_FORMAT, type ImageMeta, type MetaRecord } from './image-meta.ts';
import {
  decodeRecord,
  type KnownRecord,
  LEASE_BYTES,
  LEASE_PAGE_HEAD_BYTES,
  type LeasePage,
  leasesIn,
} from './image-records.ts';
import { dataFormatOfNumber } from './numbers.ts';
import { Opener } from './opener.ts';
import { stateDigest } from './state-digest.ts';
import { sumsInOrder } from './version-pack.ts';

/** The reason why an image cannot be used. A value, never thrown. */
export class ImageDamage {
  /** One line, for the log. */
  readonly what: string;

  constructor(what: string) {
    this.what = what;
  }
}

/**
 * Not damage: undamaged records in a format that this program does not know. `what` names the release that wrote them and the remedy.
 * Callers leave such an image untouched (S7).
 */
export class UnknownImage extends ImageDamage {}

export class ImageVerifier {
  /** Sums of the records read so far, by family. */
  readonly sums = {
    lease: new RecordSum(),
    version: new RecordSum(),
    member: new RecordSum(),
    alarms: new RecordSum(),
    auth: new RecordSum(),
    number: new RecordSum(),
  };
  /** The data format that the records read so far need, besides that of the image and its member list. */
  dataFormat = oldestDataFormat;
  readonly #opener = new Opener();
  #meta: MetaRecord | undefined;
  readonly #lastKey = new LastKey();
  #count = 0;

  /** Checks and decodes the next record. The image as a whole is good only if `finish` says so. */
  read(record: ImageRecord): KnownRecord | ImageDamage {
    this.#count += 1;
    const opened = this.#opener.open(record);
    if (opened === undefined) return this.#damage(record, 'checksum does not fit');
    const { room, start, end } = opened;
    if (!this.#lastKey.ascendsTo(room.view, start, opened.keyLength)) return this.#damage(record, 'out of order');
    const decoded = decodeRecord(opened);
    if (typeof decoded === 'string') return this.#damage(record, decoded);
    if (decoded.type === 'unknown') return new UnknownImage(decoded.what);
    if (decoded.type === 'auth') this.dataFormat = usersDataFormat;
    if (decoded.type === 'number') this.dataFormat = Math.max(this.dataFormat, dataFormatOfNumber(decoded.id));
    if (decoded.type === 'meta') this.#meta = decoded;
    else if (decoded.type === 'lease') this.#addLeases(decoded);
    else this.sums[decoded.type].add(room.bytes, start, end - CRC_BYTES, room.view);
    return decoded;
  }

  /** As `read`, also for a pack, and returns only the damage. */
  check(piece: ImagePiece): ImageDamage | undefined {
    if (!(piece instanceof RecordPack)) {
      const read = this.read(piece);
      return read instanceof ImageDamage ? read : undefined;
    }
    const first = this.#count + 1;
    this.#count += piece.count;
    if (sumsInOrder(piece, this.sums.version, this.#lastKey)) return undefined;
    return new ImageDamage(`records ${first} to ${this.#count}: out of order`);
  }

  #addLeases(page: LeasePage): void {
    const end = LEASE_PAGE_HEAD_BYTES + leasesIn(page) * LEASE_BYTES;
    for (let at = LEASE_PAGE_HEAD_BYTES; at < end; at += LEASE_BYTES)
      this.sums.lease.add(page.bytes, at, at + LEASE_BYTES);
  }

  #damage({ key }: ImageRecord, what: string): ImageDamage {
    return new ImageDamage(`record ${this.#count} (key ${Buffer.from(key).toString('hex')}): ${what}`);
  }

  /** The image's format, from its first record. */
  get format(): number {
    return this.#meta?.format ?? IMAGE_FORMAT;
  }

  /** Checks the image after its last record. The digest returned is always of the current format. */
  finish(): ImageMeta | ImageDamage {
    if (this.#meta === undefined) return new ImageDamage('the meta record is missing');
    const { format, meta } = this.#meta;
    const sums = Object.values(this.sums);
    const digest = stateDigest(sums, meta, format);
    if (digest !== meta.digest)
      return new ImageDamage(`digest of the records is ${digest}, the meta record says ${meta.digest}`);
    return format === IMAGE_FORMAT ? meta : { ...meta, digest: stateDigest(sums, meta) };
  }
}

/** Reads all records of an image, in key order. */
export function verifyRecords(records: Iterable<ImageRecord>): ImageMeta | ImageDamage {
  const verifier = new ImageVerifier();
  for (const record of records) {
    const read = verifier.read(record);
    if (read instanceof ImageDamage) return read;
  }
  return verifier.finish();
}
