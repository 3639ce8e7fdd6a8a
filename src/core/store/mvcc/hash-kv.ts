/**
 * Implements etcd's HashKV. The hash covers all versions ever written up to a revision, including compacted ones, so it
 * does not depend on the progress of sweeps. The hash is a sum of per-version hashes, so the hash at the current
 * revision is maintained incrementally, and those at older revisions are computed by subtracting later changes.
 */

import { BufferView, ensureCapacity } from '../../../base/binary/buffer-view.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import { CRC_BYTES } from '../records/fields.ts';
import { versionRecordBytes, writeVersionRecord } from '../records/records.ts';
import { type KvStore, type Rejection, rejectWith } from './kv-store.ts';

/** `hash` is a uint32; `revision` is the one it covers. */
export interface KvHash {
  readonly type: 'hash';
  readonly hash: number;
  readonly revision: number;
  /** -1 if the store was never compacted. */
  readonly compactRevision: number;
}

/** Used instead of 0, which JSON output would omit. */
const emptyHash = 1;
/** Hashing this many bytes costs as much as looking up one change. */
const bytesPerChange = 256;

/** Revision 0 means the current revision. Entries may be applied between steps. */
export function* hashKv(kv: KvStore, revision: number): Steps<KvHash | Rejection> {
  const { current, compacted } = kv.revisions;
  if (revision > current) return rejectWith('futureRevision');
  if (revision > 0 && (revision < compacted || kv.history.roundUp(revision) > revision)) return rejectWith('compacted');
  const at = revision > 0 ? revision : current;
  const sum = kv.records.sum.copy();
  // Add the hashes of the removed versions to those of the retained ones.
  sum.addSum(kv.swept);
  const pauses = new PauseCounter(kv.keysPerStep);
  let buffer = new BufferView(Buffer.alloc(1024));
  for (let later = kv.history.roundUp(at + 1); later <= current; later = kv.history.roundUp(later + 1)) {
    for (let change = kv.history.changeCount(later) - 1; change >= 0; change--) {
      const version = kv.history.changeAt(later, change);
      const end = versionRecordBytes(version) - CRC_BYTES;
      buffer = ensureCapacity(buffer, end);
      writeVersionRecord(buffer, 0, version);
      sum.subtract(buffer.bytes, 0, end, buffer.view);
      if (!pauses.due(1 + end / bytesPerChange)) continue;
      yield;
      // A sweep may have removed versions that still need to be subtracted.
      if (at < kv.revisions.compacted) return rejectWith('compacted');
    }
  }
  // The sum consists of four 32-bit words (lanes). etcd's response has room for one.
  return { type: 'hash', hash: (sum.lanes[0] as number) || emptyHash, revision: at, compactRevision: compacted };
}
