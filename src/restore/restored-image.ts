/**
 * Makes the image of a restored member: the keys with their versions, the leases, and a new revision above all that the source ever gave
 * out. Owns that jump. Everything up to the new revision counts as compacted, so watchers from before are told to read anew, and storage
 * that remembers a fencing token never sees a lower one. Invariants: K2, K6, D1, S8.
 *
 * A store has a change at each revision that it can show, in the formats of all releases. So at the new one stands the deletion of a key
 * that has no value: nobody misses anything, and the next compaction sweeps it.
 */
import { bytesOf, emptyBytes } from '../base/bytes.ts';
import { authRecord } from '../state/auth/codec.ts';
import { NO_LEASE } from '../state/command.ts';
import { RecordSum } from '../state/digest.ts';
import { quotaBytesOf } from '../state/growth.ts';
import { type ImageMeta, metaRecord } from '../state/image-meta.ts';
import { ImageQueue } from '../state/image-queue.ts';
import { sealed } from '../state/image-records.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { Lessor } from '../state/lessor.ts';
import { stateDigest } from '../state/state-digest.ts';
import { loneVersion } from '../state/version-writer.ts';
import type { ImageOps } from '../store/image.ts';
import type { Contents } from './contents.ts';

/** The last log entry that a restored image holds. There is none, but logs of members begin after one. */
export const restoredAt = { index: 1, term: 1 } as const;

/** Bytes of records in one write. */
const batchBytes = 4 * 1024 * 1024;
const markName = 'leasehold/restored';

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
  revision: number,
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
    if (version.key.startsWith(markName)) marks.add(version.key);
    if (records.pendingBytes < batchBytes) continue;
    await take(records.drain());
    pace(keys);
  }
  for (const record of contents.auth()) records.putRecord(authRecord(record));
  let mark = markName;
  while (marks.has(mark)) mark += '.';
  const key = bytesOf(mark);
  const deletion = { key, modRevision: revision, sub: 0, createRevision: 0, version: 0 };
  put(loneVersion({ ...deletion, value: emptyBytes, lease: NO_LEASE }));
  const counters = {
    revision,
    compactRevision: revision,
    sweep: undefined,
    swept: new RecordSum().hex(),
    stamps: lessor.stampsGiven,
    configuration,
  };
  const digest = stateDigest([lessor.sum, records.sum], counters);
  const meta: ImageMeta = { appliedIndex: restoredAt.index, appliedTerm: restoredAt.term, digest, ...counters };
  await take(records.drain());
  await take([...lessor.drainImageOps(), sealed(metaRecord(meta))]);
  return { digest, keys, leases: lessor.count, quotaBytes: quotaBytes + lessor.sizeBytes };
}
