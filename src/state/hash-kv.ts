/**
 * The hash that members compare over the wire (etcd's HashKV): over all key versions ever written up to a revision, compacted ones
 * included. So it depends on the revision alone, not on a member's progress with sweeps. The current revision's hash is always available;
 * an older one's is computed by subtracting later changes.
 */

import { Pauses, type Steps } from '../base/steps.ts';
import { atLeast, Viewed } from '../base/viewed.ts';
import { CRC_BYTES } from './image-fields.ts';
import { versionRecordBytes, writeVersionRecord } from './image-records.ts';
import { type Kv, type Refused, refused } from './kv.ts';

/** `hash` is a uint32; `revision` is the one it covers. */
export interface KvHash {
  readonly type: 'hash';
  readonly hash: number;
  readonly revision: number;
  /** -1: never compacted. */
  readonly compactRevision: number;
}

/** Replaces 0, which JSON leaves out. */
const emptyHash = 1;
/** To hash so many bytes takes as long as to find a change. */
const bytesPerChange = 256;

/** 0 means the current revision. Takes steps for the changes after `revision`, between which entries may be applied. */
export function* hashingKv(kv: Kv, revision: number): Steps<KvHash | Refused> {
  const { current, compacted } = kv.revisions;
  if (revision > current) return refused('futureRevision');
  if (revision > 0 && revision < compacted) return refused('compacted');
  const at = revision > 0 ? revision : current;
  const sum = kv.records.sum.copy();
  sum.addSum(kv.swept);
  const pauses = new Pauses(kv.keysPerStep);
  let room = new Viewed(Buffer.alloc(1024));
  for (let later = current; later > at; later--) {
    for (let change = kv.history.countOf(later) - 1; change >= 0; change--) {
      const version = kv.history.changeAt(later, change);
      const end = versionRecordBytes(version) - CRC_BYTES;
      room = atLeast(room, end);
      writeVersionRecord(room, 0, version);
      sum.subtract(room.bytes, 0, end, room.view);
      if (!pauses.due(1 + end / bytesPerChange)) continue;
      yield true;
      // A sweep may have taken what is left to subtract.
      if (at < kv.revisions.compacted) return refused('compacted');
    }
  }
  return { type: 'hash', hash: (sum.lanes[0] as number) || emptyHash, revision: at, compactRevision: compacted };
}
