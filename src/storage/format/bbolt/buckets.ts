/** Converts backend records to items of etcd's buckets, for snapshot files. */

import { int64From } from '../../../base/binary/int64.ts';
import { Float64Column, Int32Column } from '../../../base/collections/columns.ts';
import { PairSort } from '../../../base/collections/pair-sort.ts';
import { visitInSteps } from '../../../base/load-steps.ts';
import type { VersionContent } from '../../../core/store/mvcc/memory/key-version.ts';
import { readUint64 } from '../../../core/store/records/fields.ts';
import type { BackendMeta } from '../../../core/store/records/meta-record.ts';
import {
  countLeases,
  decodeGrantedMs,
  KEY_BOUND_FLAG,
  type LeasePage,
  leaseLayout,
  leasePageHeader,
} from '../../../core/store/records/records.ts';
import type { VersionRecord } from '../../../core/store/records/version-record.ts';
import { scalarIds } from '../../../core/store/scalars.ts';
import { messageLength } from './messages.ts';
import {
  encodeKeyValue,
  encodeLease,
  encodeRevisionKey,
  lockTtlItem,
  originItem,
  revisionKeyBytes,
} from './records.ts';
import type { TreeSize } from './writer.ts';

export type BucketItem = readonly [key: Buffer, value: Buffer];

/** Empty buckets that etcd's tools require. */
export const emptyBuckets: readonly string[] = ['alarm', 'cluster', 'members', 'members_removed'];

/** Adds the size of a key version to the size of the `key` bucket. The key of a tombstone has one more byte. */
export function countVersion(size: TreeSize, record: VersionRecord): void {
  const { keyLength, valueLength, createRevision, modRevision, version, lease } = record;
  if (version > 0) {
    size.add(revisionKeyBytes, messageLength([keyLength, valueLength], [createRevision, modRevision, version, lease]));
  } else {
    size.add(revisionKeyBytes + 1, messageLength([keyLength], []));
  }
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
 * Encodes the `meta` bucket. `meta.sweep` is set while compacted versions are still being removed. The compaction is
 * then only marked as scheduled, and etcd resumes it. `scalars` has the state's scalars, by ID.
 */
export function metaItems(meta: BackendMeta, scalars: ReadonlyMap<number, number>): readonly BucketItem[] {
  const { appliedIndex, appliedTerm, compactRevision, sweep } = meta;
  const compacted = encodeRevisionKey({ revision: Math.max(0, compactRevision), sub: 0, isDeletion: false });
  const items: [string, Buffer][] = [['consistent_index', uint64(BigInt(appliedIndex))]];
  if (compactRevision > 0 && sweep === undefined) items.push(['finishedCompactRev', compacted]);
  const [lockTtlMs, origin] = [scalars.get(scalarIds.lockTtlMs), scalars.get(scalarIds.origin)];
  if (lockTtlMs !== undefined) items.push([lockTtlItem, uint64(BigInt(lockTtlMs))]);
  if (origin !== undefined) items.push([originItem, uint64(BigInt(origin))]);
  if (compactRevision > 0) items.push(['scheduledCompactRev', compacted]);
  items.push(['storageVersion', Buffer.from(storageVersion)], ['term', uint64(BigInt(appliedTerm))]);
  return items.map(([name, value]) => [Buffer.from(name), value]);
}

/** Returns the first ID in a lease page. The ID is unsigned, as in etcd's order. */
export function firstLeaseId(page: LeasePage): bigint {
  return page.bytes.readBigUInt64BE(leasePageHeader.size + leaseLayout.idHigh);
}

/** The length of a lease's key, and the maximum length of its value. */
export const leaseItemBytes = { key: 8, value: 25 } as const;

/** Collects and sorts the leases with IDs in [from, to), using 40 bytes each. The backend's order is not by ID. */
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
    const end = leasePageHeader.size + countLeases(page) * leaseLayout.size;
    for (let offset = leasePageHeader.size; offset < end; offset += leaseLayout.size) {
      const id = page.bytes.readBigUInt64BE(offset + leaseLayout.idHigh);
      if (id < this.#from || id >= this.#to) continue;
      const i = this.#count++;
      this.#highs.set(i, page.bytes.readInt32BE(offset + leaseLayout.idHigh));
      this.#lows.set(i, page.bytes.readInt32BE(offset + leaseLayout.idLow));
      this.#grantedMs.set(i, readUint64(page.bytes, offset + leaseLayout.grantedMs));
      this.#remainingMs.set(i, readUint64(page.bytes, offset + leaseLayout.remainingMs));
    }
  }

  /** Returns the leases' indexes in ID order, by a stable sort on the lower half of the IDs and then on the upper. */
  *sort(): Generator<number, Int32Array> {
    const count = this.#count;
    const [keys, order] = [new Int32Array(count), new Int32Array(count)];
    const pairs = new PairSort({ keys, values: order }, { keys: new Int32Array(count), values: new Int32Array(count) });
    for (let i = 0; i < count; i++) order[i] = i;
    for (const half of [this.#lows, this.#highs]) {
      yield* visitInSteps(0, count, (start, end) => {
        for (let i = start; i < end; i++) keys[i] = half.get(order[i] as number);
      });
      yield* pairs.sort(0, count);
    }
    return order;
  }

  /**
   * Encodes the lease with an index from `sort`. TTLs are rounded up to seconds, so that no lease expires early.
   * `withKeys` marks a key-bound lease; the backend stores that flag in the granted TTL.
   */
  itemAt(i: number): BucketItem {
    const id = int64From(this.#highs.get(i), this.#lows.get(i));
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
