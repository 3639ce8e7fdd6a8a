/** Converts backend records to items of etcd's buckets, for snapshot files. */
import { Float64Column, Int32Column } from '../../base/collections/columns.ts';
import { PauseCounter } from '../../base/steps.ts';
import type { VersionContent } from '../../state/mvcc/memory/key-version.ts';
import { readUint64 } from '../../state/schema/fields.ts';
import type { BackendMeta } from '../../state/schema/meta-record.ts';
import {
  countLeases,
  decodeGrantedMs,
  KEY_BOUND_FLAG,
  LEASE_BYTES,
  LEASE_PAGE_HEADER_BYTES,
  type LeasePage,
} from '../../state/schema/records.ts';
import type { VersionRecord } from '../../state/schema/version-record.ts';
import { encodeKeyValue, encodeLease, encodeRevisionKey, messageLength } from './records.ts';
import type { TreeSize } from './writer.ts';

export type BucketItem = readonly [key: Buffer, value: Buffer];

/** Empty buckets that etcd's tools require. */
export const emptyBuckets: readonly string[] = ['alarm', 'cluster', 'members', 'members_removed'];

/** Adds the size of a key version to the size of the `key` bucket. A revision key takes 17 bytes, or 18 for a tombstone. */
export function countVersion(size: TreeSize, record: VersionRecord): void {
  const { keyLength, valueLength, createRevision, modRevision, version, lease } = record;
  if (version > 0) size.add(17, messageLength([keyLength, valueLength], [createRevision, modRevision, version, lease]));
  else size.add(18, messageLength([keyLength], []));
}

/** Encodes a key version as an item of the `key` bucket. The result is a copy. */
export function versionItem(content: VersionContent): BucketItem {
  const { modRevision: revision, sub, version } = content;
  if (version > 0) return [encodeRevisionKey({ revision, sub, isDeletion: false }), encodeKeyValue(content)];
  const deletion = { key: content.key, value: content.value, createRevision: 0, modRevision: 0, version: 0, lease: 0n };
  return [encodeRevisionKey({ revision, sub, isDeletion: true }), encodeKeyValue(deletion)];
}

/** The version that etcd 3.7 writes. etcd 3.6 rejects it until `etcdutl migrate` has changed it. */
const storageVersion = '3.7.0';

/**
 * Encodes the `meta` bucket. `meta.sweep` is set while compacted versions are still being removed. The compaction is then only marked as
 * scheduled, and etcd resumes it.
 */
export function metaItems(meta: BackendMeta): readonly BucketItem[] {
  const { appliedIndex, appliedTerm, compactRevision, sweep } = meta;
  const compacted = encodeRevisionKey({ revision: Math.max(0, compactRevision), sub: 0, isDeletion: false });
  const items: [string, Buffer][] = [['consistent_index', uint64(BigInt(appliedIndex))]];
  if (compactRevision > 0 && sweep === undefined) items.push(['finishedCompactRev', compacted]);
  if (compactRevision > 0) items.push(['scheduledCompactRev', compacted]);
  items.push(['storageVersion', Buffer.from(storageVersion)], ['term', uint64(BigInt(appliedTerm))]);
  return items.map(([name, value]) => [Buffer.from(name), value]);
}

/** Returns the first ID in a lease page, a backend record that holds many leases. It is unsigned, as etcd orders IDs. */
export function firstLeaseId(page: LeasePage): bigint {
  return page.bytes.readBigUInt64BE(LEASE_PAGE_HEADER_BYTES);
}

/** The length of a lease's key, and the maximum length of its value. */
export const leaseItemBytes = { key: 8, value: 25 } as const;
const sortedPerStep = 16_384;

/** Collects and sorts the leases with IDs in [from, to), using 32 bytes each. The backend does not store leases in ID order. */
export class LeaseRange {
  readonly #from: bigint;
  readonly #to: bigint;
  /** The upper and lower 32 bits of each ID. */
  readonly #highs = new Int32Column();
  readonly #lows = new Int32Column();
  readonly #grantedMs = new Float64Column();
  readonly #remainingMs = new Float64Column();
  #count = 0;

  constructor(from: bigint, to: bigint) {
    this.#from = from;
    this.#to = to;
  }

  /** Adds those leases of the page that are in the range. */
  add(page: LeasePage): void {
    const end = LEASE_PAGE_HEADER_BYTES + countLeases(page) * LEASE_BYTES;
    for (let offset = LEASE_PAGE_HEADER_BYTES; offset < end; offset += LEASE_BYTES) {
      const id = page.bytes.readBigUInt64BE(offset);
      if (id < this.#from || id >= this.#to) continue;
      const i = this.#count++;
      this.#highs.set(i, page.bytes.readInt32BE(offset));
      this.#lows.set(i, page.bytes.readInt32BE(offset + 4));
      this.#grantedMs.set(i, readUint64(page.bytes, offset + 16));
      this.#remainingMs.set(i, readUint64(page.bytes, offset + 24));
    }
  }

  /** Returns the indexes of the leases in ID order, using a radix sort. */
  *sort(): Generator<undefined, Uint32Array> {
    const pauses = new PauseCounter(sortedPerStep);
    let [order, scratch] = [new Uint32Array(this.#count), new Uint32Array(this.#count)];
    for (let i = 0; i < order.length; i++) order[i] = i;
    for (let byte = 0; byte < 8; byte++) {
      const half = byte < 4 ? this.#lows : this.#highs;
      const shift = 8 * (byte % 4);
      const starts = new Uint32Array(257);
      for (let i = 0; i < order.length; i++) {
        const digit = (half.get(i) >>> shift) & 0xff;
        starts[digit + 1] = (starts[digit + 1] as number) + 1;
        if (pauses.due()) yield;
      }
      for (let i = 1; i < starts.length; i++) starts[i] = (starts[i] as number) + (starts[i - 1] as number);
      for (const index of order) {
        const digit = (half.get(index) >>> shift) & 0xff;
        const position = starts[digit] as number;
        starts[digit] = position + 1;
        scratch[position] = index;
        if (pauses.due()) yield;
      }
      [order, scratch] = [scratch, order];
    }
    return order;
  }

  /**
   * Encodes the lease with an index from `sort`. TTLs are rounded up to seconds, so that no lease expires early. `withKeys` marks a lease
   * that is revoked with its last key; the backend stores that flag in the granted TTL.
   */
  itemAt(i: number): BucketItem {
    const [high, low] = [this.#highs.get(i), this.#lows.get(i)];
    const id = (BigInt(high) << 32n) | BigInt(low >>> 0);
    const granted = this.#grantedMs.get(i);
    const ttlSeconds = Math.ceil(decodeGrantedMs(granted) / 1000);
    const remainingSeconds = Math.ceil(this.#remainingMs.get(i) / 1000);
    return [uint64(id), encodeLease({ id, ttlSeconds, remainingSeconds, withKeys: granted >= KEY_BOUND_FLAG })];
  }
}

export function uint64(value: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64BE(BigInt.asIntN(64, value));
  return bytes;
}
