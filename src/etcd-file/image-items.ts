/** The records of an image as items of etcd's buckets: what `restore` and etcd's tools find in a snapshot of leasehold. */
import { Float64Column, Int32Column } from '../base/columns.ts';
import { Pauses, type Steps } from '../base/steps.ts';
import { readUint64 } from '../state/image-fields.ts';
import type { ImageMeta } from '../state/image-meta.ts';
import {
  grantedMsIn,
  LEASE_BYTES,
  LEASE_PAGE_HEAD_BYTES,
  type LeasePage,
  leasesIn,
  WITH_KEYS,
} from '../state/image-records.ts';
import type { VersionContent } from '../state/key-version.ts';
import type { VersionRecord } from '../state/version-record.ts';
import { keyValueBytes, keyValueLength, leaseBytes, revisionKey } from './records.ts';
import type { TreeSize } from './writer.ts';

type Item = readonly [key: Buffer, value: Buffer];

/** Empty buckets that etcd's programs look for. */
export const emptyBuckets: readonly string[] = ['alarm', 'cluster', 'members', 'members_removed'];

/** Counts a change for the bucket `key`. */
export function countChange(size: TreeSize, version: VersionRecord): void {
  const { keyLength, valueLength, createRevision, modRevision, version: number, lease } = version;
  const lengths = { key: keyLength, value: valueLength };
  if (number > 0) size.add(17, keyValueLength(lengths, [createRevision, modRevision, number], lease));
  else size.add(18, keyValueLength({ key: keyLength, value: 0 }, [0, 0, 0], 0n));
}

/** A change as it stands in the bucket `key`; a copy. */
export function changeItem(change: VersionContent): Item {
  const { modRevision: revision, sub, version } = change;
  if (version > 0) return [revisionKey({ revision, sub, isDeletion: false }), keyValueBytes(change)];
  const deletion = { key: change.key, value: change.value, createRevision: 0, modRevision: 0, version: 0, lease: 0n };
  return [revisionKey({ revision, sub, isDeletion: true }), keyValueBytes(deletion)];
}

/** What files of etcd 3.7 say; 3.6 refuses them until `etcdutl migrate` has changed that. */
const storageVersion = '3.7.0';

/** The bucket `meta`. etcd goes on with a compaction that is not finished. */
export function metaItems(meta: ImageMeta): readonly Item[] {
  const { appliedIndex, appliedTerm, compactRevision, sweep } = meta;
  const compacted = revisionKey({ revision: Math.max(0, compactRevision), sub: 0, isDeletion: false });
  const named: [string, Buffer][] = [['consistent_index', uint64(BigInt(appliedIndex))]];
  if (compactRevision > 0 && sweep === undefined) named.push(['finishedCompactRev', compacted]);
  if (compactRevision > 0) named.push(['scheduledCompactRev', compacted]);
  named.push(['storageVersion', Buffer.from(storageVersion)], ['term', uint64(BigInt(appliedTerm))]);
  return named.map(([name, value]) => [Buffer.from(name), value]);
}

/** Id of the first lease in a page, unsigned, as etcd orders them. */
export function firstLeaseId(page: LeasePage): bigint {
  return page.bytes.readBigUInt64BE(LEASE_PAGE_HEAD_BYTES);
}

/** Lengths of a lease's key, and of its value at most. */
export const leaseItemBytes = { key: 8, value: 25 } as const;
const sortedPerStep = 16_384;

/** Leases with ids from `from` up to `to`, in 32 bytes each, to be put in order. Images have them in another one. */
export class LeaseRange {
  readonly #from: bigint;
  readonly #to: bigint;
  readonly #highs = new Int32Column();
  readonly #lows = new Int32Column();
  readonly #grantedMs = new Float64Column();
  readonly #remainingMs = new Float64Column();
  #count = 0;

  constructor(from: bigint, to: bigint) {
    this.#from = from;
    this.#to = to;
  }

  /** Takes the page's leases that lie in the range. */
  add(page: LeasePage): void {
    const end = LEASE_PAGE_HEAD_BYTES + leasesIn(page) * LEASE_BYTES;
    for (let at = LEASE_PAGE_HEAD_BYTES; at < end; at += LEASE_BYTES) {
      const id = page.bytes.readBigUInt64BE(at);
      if (id < this.#from || id >= this.#to) continue;
      const i = this.#count++;
      this.#highs.set(i, page.bytes.readInt32BE(at));
      this.#lows.set(i, page.bytes.readInt32BE(at + 4));
      this.#grantedMs.set(i, readUint64(page.bytes, at + 16));
      this.#remainingMs.set(i, readUint64(page.bytes, at + 24));
    }
  }

  /** The order of the leases, by their least significant bytes first. */
  *sorting(): Steps<Uint32Array> {
    const pauses = new Pauses(sortedPerStep);
    let [order, room] = [new Uint32Array(this.#count), new Uint32Array(this.#count)];
    for (let i = 0; i < order.length; i++) order[i] = i;
    for (let byte = 0; byte < 8; byte++) {
      const half = byte < 4 ? this.#lows : this.#highs;
      const shift = 8 * (byte % 4);
      const starts = new Uint32Array(257);
      for (let i = 0; i < order.length; i++) {
        const digit = (half.get(i) >>> shift) & 0xff;
        starts[digit + 1] = (starts[digit + 1] as number) + 1;
        if (pauses.due()) yield false;
      }
      for (let i = 1; i < starts.length; i++) starts[i] = (starts[i] as number) + (starts[i - 1] as number);
      for (const slot of order) {
        const digit = (half.get(slot) >>> shift) & 0xff;
        const place = starts[digit] as number;
        starts[digit] = place + 1;
        room[place] = slot;
        if (pauses.due()) yield false;
      }
      [order, room] = [room, order];
    }
    return order;
  }

  /** The item of a lease, by its number in `sorting`. Parts of seconds are rounded up, so that no lease ends early. */
  itemAt(i: number): Item {
    const [high, low] = [this.#highs.get(i), this.#lows.get(i)];
    const id = (BigInt(high) << 32n) | BigInt(low >>> 0);
    const granted = this.#grantedMs.get(i);
    const ttlSeconds = Math.ceil(grantedMsIn(granted) / 1000);
    const remainingSeconds = Math.ceil(this.#remainingMs.get(i) / 1000);
    return [uint64(id), leaseBytes({ id, ttlSeconds, remainingSeconds, withKeys: granted >= WITH_KEYS })];
  }
}

function uint64(value: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64BE(BigInt.asIntN(64, value));
  return bytes;
}
