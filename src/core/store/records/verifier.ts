/**
 * Verifies a complete backend or snapshot. It checks each record's checksum, order and layout, and finally that the
 * records' hashes add up to the digest in the meta record. On corruption, callers discard the data and rebuild it from
 * the log or from peers.
 * Invariants: D1 (replicas have identical state), S2 (corrupt data is never used), S7 (data is kept until durably
 * replaced).
 */

import { LastKey } from '../../../base/binary/key-order.ts';
import { oldestDataFormat, usersDataFormat } from '../../../base/data-format.ts';
import type { BackendRecord, RecordOrPack } from '../backend.ts';
import { dataFormatOfScalar } from '../scalars.ts';
import { CRC_BYTES } from './fields.ts';
import { BACKEND_FORMAT, type BackendMeta, type MetaRecord } from './meta-record.ts';
import { RecordChecker } from './record-checker.ts';
import { RecordPack } from './record-pack.ts';
import { RecordSum } from './record-sum.ts';
import {
  countLeases,
  type DecodedRecord,
  decodeRecord,
  type LeasePage,
  leaseLayout,
  leasePageHeader,
} from './records.ts';
import { stateDigest } from './state-digest.ts';
import { addPackToSum } from './version-pack.ts';

/** Describes why a backend or snapshot is unusable. It is returned, never thrown. */
export class BackendCorruption {
  /** One line, for the log. */
  readonly message: string;

  constructor(message: string) {
    this.message = message;
  }
}

/** The records are intact, but this release does not support their format. Callers must not modify the backend (S7). */
export class UnsupportedBackend extends BackendCorruption {}

export class BackendVerifier {
  /** Sums of the hashes of the records read so far, by record type. */
  readonly sums = {
    lease: new RecordSum(),
    version: new RecordSum(),
    member: new RecordSum(),
    alarms: new RecordSum(),
    auth: new RecordSum(),
    scalar: new RecordSum(),
  };
  /** The data format required by the records read so far, not counting the backend format and the membership. */
  dataFormat = oldestDataFormat;
  readonly #checker = new RecordChecker();
  #meta: MetaRecord | undefined;
  readonly #lastKey = new LastKey();
  #count = 0;

  /** Checks and decodes the next record. The data is not fully verified until `finish` succeeds. */
  read(record: BackendRecord): DecodedRecord | BackendCorruption {
    this.#count += 1;
    const verified = this.#checker.verify(record);
    if (verified === undefined) return this.#corruption(record, 'checksum does not fit');
    const { buffer, start, end } = verified;
    if (!this.#lastKey.advanceTo(buffer.view, start, verified.keyLength)) {
      return this.#corruption(record, 'out of order');
    }
    const decoded = decodeRecord(verified);
    if (typeof decoded === 'string') return this.#corruption(record, decoded);
    if (decoded.type === 'unknown') return new UnsupportedBackend(decoded.message);
    if (decoded.type === 'auth') this.dataFormat = usersDataFormat;
    if (decoded.type === 'scalar') this.dataFormat = Math.max(this.dataFormat, dataFormatOfScalar(decoded.id));
    if (decoded.type === 'meta') this.#meta = decoded;
    else if (decoded.type === 'lease') this.#addLeases(decoded);
    else this.sums[decoded.type].add(buffer.bytes, start, end - CRC_BYTES, buffer.view);
    return decoded;
  }

  /** Like `read`, but also accepts a pack and returns only errors. */
  check(item: RecordOrPack): BackendCorruption | undefined {
    if (!(item instanceof RecordPack)) {
      const result = this.read(item);
      return result instanceof BackendCorruption ? result : undefined;
    }
    const first = this.#count + 1;
    this.#count += item.count;
    if (addPackToSum(item, this.sums.version, this.#lastKey)) return undefined;
    return new BackendCorruption(`records ${first} to ${this.#count}: out of order`);
  }

  #addLeases(page: LeasePage): void {
    const end = leasePageHeader.size + countLeases(page) * leaseLayout.size;
    for (let at = leasePageHeader.size; at < end; at += leaseLayout.size) {
      this.sums.lease.add(page.bytes, at, at + leaseLayout.size);
    }
  }

  #corruption({ key }: BackendRecord, message: string): BackendCorruption {
    return new BackendCorruption(`record ${this.#count} (key ${Buffer.from(key).toString('hex')}): ${message}`);
  }

  /** The backend format, from the meta record. */
  get format(): number {
    return this.#meta?.format ?? BACKEND_FORMAT;
  }

  /** Runs the final checks after the last record. The returned digest always uses the current format. */
  finish(): BackendMeta | BackendCorruption {
    if (this.#meta === undefined) return new BackendCorruption('the meta record is missing');
    const { format, meta } = this.#meta;
    const sums = Object.values(this.sums);
    const digest = stateDigest(sums, meta, format);
    if (digest !== meta.digest) {
      return new BackendCorruption(`digest of the records is ${digest}, the meta record says ${meta.digest}`);
    }
    return format === BACKEND_FORMAT ? meta : { ...meta, digest: stateDigest(sums, meta) };
  }
}
