/**
 * Builds the backend of a restored member: the source's keys, leases and users, at a higher revision. All lower
 * revisions are compacted, so that watchers of the old cluster resynchronize. A migration keeps the revision and the
 * history instead.
 * Invariants: K2 (one revision per modifying command), K6 (exact reads at retained revisions), D1 (replicas have
 * identical state), S8 (restores get new IDs and revisions).
 */

import { Lessor } from '../../core/lessor/lessor.ts';
import type { BackendOps } from '../../core/store/backend.ts';
import { createBumpMarker, markerPrefix } from '../../core/store/mvcc/bump.ts';
import { KeyTable } from '../../core/store/mvcc/memory/key-table.ts';
import type { KeyVersion } from '../../core/store/mvcc/memory/key-version.ts';
import { createDetachedVersion } from '../../core/store/mvcc/memory/version-writer.ts';
import { FIRST_REVISION } from '../../core/store/mvcc/revision.ts';
import { quotaSize } from '../../core/store/quota.ts';
import { authRecord } from '../../core/store/records/auth-record.ts';
import { type BackendMeta, metaRecord } from '../../core/store/records/meta-record.ts';
import { RecordSum } from '../../core/store/records/record-sum.ts';
import { sealRecord } from '../../core/store/records/records.ts';
import { stateDigest } from '../../core/store/records/state-digest.ts';
import { WriteQueue } from '../../core/store/records/write-queue.ts';
import { recoveries, Scalars } from '../../core/store/scalars.ts';
import type { Contents } from './contents.ts';

/** The log position of a restored backend. No such entry exists; it only serves as the base of the new logs. */
export const restoredAt = { index: 1, term: 1 } as const;

/** Bytes of records in one write. */
const batchBytes = 4 * 1024 * 1024;

export interface RestoredRevision {
  readonly revision: number;
  /** Defaults to `revision`. */
  readonly compactRevision?: number;
  /** The kind of recovery with which the cluster begins. A migration needs none. */
  readonly recovery?: keyof typeof recoveries;
}

export interface RestoredState {
  /** In a migration, each version counts. */
  readonly keys: number;
  readonly leases: number;
  /** The size that counts toward the quota. */
  readonly sizeBytes: number;
  /** Covers the revision too. It has 32 hexadecimal digits. */
  readonly digest: string;
}

/** Writes one atomic batch. */
export type BatchWriter = (ops: BackendOps) => Promise<void>;

/** `configuration` is the encoded membership. `onProgress` is called periodically with the number of keys written. */
export async function buildRestoredBackend(
  contents: Contents,
  { revision, compactRevision = revision, recovery }: RestoredRevision,
  configuration: Uint8Array,
  write: BatchWriter,
  onProgress: (keys: number) => void,
): Promise<RestoredState> {
  const lessor = new Lessor(new KeyTable());
  const records = new WriteQueue();
  const markerKeys = new Set<string>();
  let [keys, sizeBytes] = [0, 0];
  let needsMarker = compactRevision >= FIRST_REVISION;
  const put = (version: KeyVersion): void => {
    records.putVersion(version);
    sizeBytes += quotaSize(version);
  };
  for (const { id, grantedMs, remainingMs, withKeys } of contents.leases()) {
    const leaseSlot = lessor.grant(id, grantedMs, withKeys);
    if (remainingMs > 0) lessor.checkpoint(leaseSlot, remainingMs);
    if (lessor.pendingBackendBytes >= batchBytes) await write(lessor.drainBackendOps());
  }
  for (const version of contents.versions()) {
    put(version);
    keys += 1;
    if (version.modRevision === compactRevision) needsMarker = false;
    if (version.key.startsWith(markerPrefix)) markerKeys.add(version.key);
    if (records.pendingBytes < batchBytes) continue;
    await write(records.drain());
    onProgress(keys);
  }
  for (const record of contents.auth()) records.putRecord(authRecord(record));
  // The history needs a change at the compacted revision, so add a marker: a tombstone for a key that is not in use.
  if (needsMarker) put(createDetachedVersion(createBumpMarker(compactRevision, (key) => markerKeys.has(key))));
  const scalars = new Scalars();
  if (recovery !== undefined) scalars.set('recovery', recoveries[recovery]);
  scalars.set('lockTtlMs', contents.lockTtlMs);
  // There is nothing to sweep. `stamps` is the last stamp issued.
  const counters = {
    revision,
    compactRevision,
    sweep: undefined,
    swept: new RecordSum().hex(),
    stamps: lessor.lastStamp,
    configuration,
  };
  const digest = stateDigest([lessor.sum, records.sum, scalars.records.sum], counters);
  const meta: BackendMeta = { appliedIndex: restoredAt.index, appliedTerm: restoredAt.term, digest, ...counters };
  await write(records.drain());
  await write([...lessor.drainBackendOps(), ...scalars.records.drain(), sealRecord(metaRecord(meta))]);
  return { digest, keys, leases: lessor.count, sizeBytes: sizeBytes + lessor.sizeBytes };
}
