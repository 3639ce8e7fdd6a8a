/**
 * Builds the image of a restored member: the source's keys, leases and users, at a higher revision. All lower revisions are compacted, so
 * that watchers of the old cluster resynchronize. Invariants: K2, K6, D1, S8.
 */
import { authRecord } from '../state/auth/codec.ts';
import { markerAt, markerPrefix } from '../state/bump.ts';
import { RecordSum } from '../state/digest.ts';
import { quotaBytesOf } from '../state/growth.ts';
import { type ImageMeta, metaRecord } from '../state/image-meta.ts';
import { ImageQueue } from '../state/image-queue.ts';
import { sealed } from '../state/image-records.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { Lessor } from '../state/lessor.ts';
import { Numbers } from '../state/numbers.ts';
import { stateDigest } from '../state/state-digest.ts';
import { loneVersion } from '../state/version-writer.ts';
import type { ImageOps } from '../store/image.ts';
import type { Contents } from './contents.ts';

/** The last log entry that a restored image holds. There is none, but logs of members begin after one. */
export const restoredAt = { index: 1, term: 1 } as const;

/** Bytes of records in one write. */
const batchBytes = 4 * 1024 * 1024;

export interface RestoredRevision {
  readonly revision: number;
  /** The cluster must bump the revision again, from a clock, before it serves. */
  readonly bumpPending: boolean;
}

export interface RestoredCounts {
  readonly keys: number;
  readonly leases: number;
  /** As the quota counts it. */
  readonly quotaBytes: number;
}

export interface RestoredState extends RestoredCounts {
  /** Equal for equal contents at equal revisions. 32 hexadecimal digits. */
  readonly digest: string;
}

/** Takes the operations of one atomic write. */
export type TakeOps = (ops: ImageOps) => Promise<void>;

/** `configuration`: the payload of the entry that names the members. `pace` is called now and then with the number of keys done. */
export async function makeRestoredImage(
  contents: Contents,
  { revision, bumpPending }: RestoredRevision,
  configuration: Uint8Array,
  take: TakeOps,
  pace: (keys: number) => void,
): Promise<RestoredState> {
  const lessor = new Lessor();
  const records = new ImageQueue();
  const marks = new Set<string>();
  let [keys, quotaBytes] = [0, 0];
  const put = (version: KeyVersion): void => {
    records.putVersion(version);
    quotaBytes += quotaBytesOf(version);
  };
  for (const { id, grantedMs, remainingMs, withKeys } of contents.leases()) {
    const slot = lessor.grant(id, grantedMs, withKeys);
    if (remainingMs > 0) lessor.checkpoint(slot, remainingMs);
    if (lessor.pendingImageBytes >= batchBytes) await take(lessor.drainImageOps());
  }
  for (const version of contents.versions()) {
    put(version);
    keys += 1;
    if (version.key.startsWith(markerPrefix)) marks.add(version.key);
    if (records.pendingBytes < batchBytes) continue;
    await take(records.drain());
    pace(keys);
  }
  for (const record of contents.auth()) records.putRecord(authRecord(record));
  put(loneVersion(markerAt(revision, (key) => marks.has(key))));
  const numbers = new Numbers();
  numbers.set('bumpPending', Number(bumpPending));
  const counters = {
    revision,
    compactRevision: revision,
    sweep: undefined,
    swept: new RecordSum().hex(),
    stamps: lessor.stampsGiven,
    configuration,
  };
  const digest = stateDigest([lessor.sum, records.sum, numbers.records.sum], counters);
  const meta: ImageMeta = { appliedIndex: restoredAt.index, appliedTerm: restoredAt.term, digest, ...counters };
  await take(records.drain());
  await take([...lessor.drainImageOps(), ...numbers.records.drain(), sealed(metaRecord(meta))]);
  return { digest, keys, leases: lessor.count, quotaBytes: quotaBytes + lessor.sizeBytes };
}
