/**
 * Streams a consistent view of the backend as a snapshot file in etcd's format (docs/internals/formats.md), which the
 * tools of both projects can read. That is a bbolt database: named *buckets* of sorted items, each stored as a tree of
 * pages (`format/bbolt/writer.ts`).
 *
 * The file begins with its size, so the backend is read more than once. `planFile` counts the pages, and verifies the
 * records so that a damaged backend is never sent. The `encode` functions then produce the pages as the reader asks for
 * them. However slow it is, memory is limited to a few pages, a few of LevelDB's tables and about a million leases.
 * Invariants: S2 (corrupt data is never used).
 */

import { PauseCounter } from '../../base/steps.ts';
import type { BackendRecord, RecordOrPack } from '../../core/store/backend.ts';
import type { AuthRecord } from '../../core/store/records/auth-record.ts';
import { recordsByteLength } from '../../core/store/records/contiguous-record.ts';
import { RecordChecker, type VerifiedRecord } from '../../core/store/records/record-checker.ts';
import { countLeases, decodeRecord } from '../../core/store/records/records.ts';
import { BackendCorruption, BackendVerifier } from '../../core/store/records/verifier.ts';
import { unpackRecords } from '../../core/store/records/version-pack.ts';
import { readVersion } from '../../core/store/records/version-record.ts';
import type { BackendSnapshot } from '../backend/leveldb/store.ts';
import { authItems } from '../format/bbolt/auth-records.ts';
import {
  type BucketItem,
  countVersion,
  emptyBuckets,
  firstLeaseId,
  LeaseRange,
  leaseItemBytes,
  metaItems,
  versionItem,
} from '../format/bbolt/buckets.ts';
import { FileLayout, TreeSize, TreeWriter } from '../format/bbolt/writer.ts';
import { type BackendSource, BackendUnreadableError, checkReadable, reportIfDamage } from './source.ts';

/** The size of a chunk in the Snapshot RPC, as in etcd. */
export const snapshotFileChunkBytes = 32 * 1024;
/**
 * etcd's file has leases in ID order, but the backend does not. Sorting all at once could take too much memory, so the
 * IDs are split into ranges of about this many leases, and each range is read and sorted on its own.
 */
const leasesPerRange = 2 ** 20;
/** A lease page is a backend record with several leases. One ID per this many is sampled, to choose the ranges. */
const pagesPerSample = 32;
/** The work between yields to the event loop, counted as record bytes plus a fixed cost per record. */
const workPerStep = 128 * 1024;
const recordWork = 1_024;
const sortStepWork = 4 * recordWork;
const chunksPerStep = 2;

/** A file to be read once. Always close it. */
export interface SnapshotFile {
  /** Size without the hash at the end. */
  readonly totalBytes: number;
  /** Yields chunks of `snapshotFileChunkBytes`; the last may be shorter. The caller may retain them. */
  chunks(): AsyncIterable<Buffer>;
  close(): Promise<void>;
}

type Snapshot = BackendSnapshot<RecordOrPack>;
/** Consecutive pages of the file. Each is valid until the next one is requested. */
type Pages = Iterable<Buffer> | AsyncIterable<Buffer>;

/** The result of the first pass. */
interface Plan {
  readonly keys: TreeSize;
  readonly leases: TreeSize;
  /** The lowest ID of each lease range, ascending from 0. */
  readonly leaseStarts: readonly bigint[];
  /** The metadata, users and roles, by bucket name. They are few enough to be kept in memory. */
  readonly smallBuckets: Readonly<Record<string, readonly BucketItem[]>>;
}

/** Rejects with `BackendUnreadableError` if the backend is damaged. */
export async function openSnapshotFile(backend: BackendSource, perRange = leasesPerRange): Promise<SnapshotFile> {
  await checkReadable(backend);
  const snapshot = backend.snapshot();
  try {
    const plan = await planFile(backend, snapshot, perRange);
    const layout = new FileLayout();
    // The generators run only when the file is read, in the order in which their pages are allocated here.
    const buckets = [
      encodeLeases(new TreeWriter(layout.allocate('lease', plan.leases)), plan.leaseStarts, snapshot, backend),
      encodeKeys(new TreeWriter(layout.allocate('key', plan.keys)), snapshot, backend),
      ...Object.entries(plan.smallBuckets).map(([name, items]) => {
        const size = new TreeSize();
        for (const [key, value] of items) size.add(key.length, value.length);
        return encodeItems(new TreeWriter(layout.allocate(name, size)), items);
      }),
    ];
    for (const name of emptyBuckets) layout.allocate(name, new TreeSize());
    const { header, trailer, totalBytes } = layout.frame();
    const chunks = () => splitIntoChunks([[header], ...buckets, [trailer]], backend);
    return { totalBytes, chunks, close: () => snapshot.close() };
  } catch (error) {
    await snapshot.close();
    throw reportIfDamage(backend, error);
  }
}

async function planFile(backend: BackendSource, snapshot: Snapshot, perRange: number): Promise<Plan> {
  const verifier = new BackendVerifier();
  const [keys, leases] = [new TreeSize(), new TreeSize()];
  const samples: bigint[] = [];
  const auth: AuthRecord[] = [];
  const pauses = new PauseCounter(workPerStep);
  /** The state's single numbers, by ID. Some go into the `meta` bucket. */
  const scalars = new Map<number, number>();
  let [leaseCount, leasePages] = [0, 0];
  for await (const chunk of snapshot.chunks()) {
    for (const record of unpackRecords(chunk)) {
      if (pauses.due(recordCost(record))) await backend.scheduler.pause();
      const decoded = verifier.read(record);
      if (decoded instanceof BackendCorruption) throw new BackendUnreadableError(backend, decoded.message);
      if (decoded.type === 'version') countVersion(keys, decoded);
      if (decoded.type === 'auth') auth.push(decoded);
      if (decoded.type === 'scalar') scalars.set(decoded.id, decoded.value);
      if (decoded.type !== 'lease') continue;
      for (let i = countLeases(decoded); i > 0; i--, leaseCount++) leases.add(leaseItemBytes.key, leaseItemBytes.value);
      if (leasePages++ % pagesPerSample === 0) samples.push(firstLeaseId(decoded));
    }
  }
  const meta = verifier.finish();
  if (meta instanceof BackendCorruption) throw new BackendUnreadableError(backend, meta.message);
  const leaseStarts = chooseRangeStarts(samples, Math.ceil(leaseCount / perRange));
  return { keys, leases, leaseStarts, smallBuckets: { meta: metaItems(meta, scalars), ...authItems(auth) } };
}

/** Splits the lease IDs into `count` ranges with equally many of the sampled IDs. */
function chooseRangeStarts(samples: bigint[], count: number): bigint[] {
  samples.sort((a, b) => (a < b ? -1 : 1));
  return Array.from({ length: count }, (_, i) =>
    i === 0 ? 0n : (samples[Math.floor((samples.length * i) / count)] ?? 0n),
  );
}

function* encodeItems(tree: TreeWriter, items: readonly BucketItem[]): Pages {
  for (const [key, value] of items) {
    const page = tree.add(key, value);
    if (page !== undefined) yield page;
  }
  yield* tree.finish();
}

async function* encodeKeys(tree: TreeWriter, snapshot: Snapshot, backend: BackendSource): Pages {
  const checker = new RecordChecker();
  const pauses = new PauseCounter(workPerStep);
  for await (const chunk of snapshot.chunks()) {
    for (const record of unpackRecords(chunk)) {
      if (pauses.due(recordCost(record))) await backend.scheduler.pause();
      const version = readVersion(reverify(backend, checker, record));
      const page = version === undefined ? undefined : tree.add(...versionItem(version));
      if (page !== undefined) yield page;
    }
  }
  yield* tree.finish();
}

async function* encodeLeases(
  tree: TreeWriter,
  rangeStarts: readonly bigint[],
  snapshot: Snapshot,
  backend: BackendSource,
): Pages {
  const pauses = new PauseCounter(workPerStep);
  for (const [i, from] of rangeStarts.entries()) {
    const range = new LeaseRange(from, rangeStarts[i + 1] ?? 2n ** 64n);
    await collectLeases(range, snapshot, pauses, backend);
    // The sort is a generator that yields between its steps, and returns the leases' indexes in ID order.
    const sorting = range.sort();
    let step = sorting.next();
    for (; step.done !== true; step = sorting.next()) if (pauses.due(sortStepWork)) await backend.scheduler.pause();
    for (const index of step.value) {
      if (pauses.due(recordWork)) await backend.scheduler.pause();
      const page = tree.add(...range.itemAt(index), leaseItemBytes.value);
      if (page !== undefined) yield page;
    }
  }
  yield* tree.finish();
}

async function collectLeases(
  range: LeaseRange,
  snapshot: Snapshot,
  pauses: PauseCounter,
  backend: BackendSource,
): Promise<void> {
  const checker = new RecordChecker();
  for await (const chunk of snapshot.chunks()) {
    for (const record of unpackRecords(chunk)) {
      if (pauses.due(recordCost(record))) await backend.scheduler.pause();
      const decoded = decodeRecord(reverify(backend, checker, record));
      if (typeof decoded !== 'object') continue;
      if (decoded.type === 'lease') range.add(decoded);
      // Leases sort before key versions, so none follows.
      if (decoded.type === 'version') return;
    }
  }
}

function recordCost(record: BackendRecord): number {
  return recordWork + recordsByteLength(record);
}

/** Verifies a record that was valid in the first pass. The result is valid until the next call. */
function reverify(backend: BackendSource, checker: RecordChecker, record: BackendRecord): VerifiedRecord {
  const verified = checker.verify(record);
  if (verified === undefined) throw new BackendUnreadableError(backend, 'a record changed while it was read');
  return verified;
}

/** Regroups pages into chunks of equal size. The last may be shorter. Reports damage found in reading them. */
async function* splitIntoChunks(sections: readonly Pages[], backend: BackendSource): AsyncGenerator<Buffer> {
  let chunk = Buffer.allocUnsafeSlow(snapshotFileChunkBytes);
  let [end, chunkCount] = [0, 0];
  try {
    for (const pages of sections) {
      for await (const page of pages) {
        for (let from = 0; from < page.length;) {
          const count = page.copy(chunk, end, from);
          from += count;
          end += count;
          if (end < snapshotFileChunkBytes) continue;
          yield chunk;
          // Branch pages come from memory, so nothing else would yield to the event loop.
          if (++chunkCount % chunksPerStep === 0) await backend.scheduler.pause();
          chunk = Buffer.allocUnsafeSlow(snapshotFileChunkBytes);
          end = 0;
        }
      }
    }
  } catch (error) {
    throw reportIfDamage(backend, error);
  }
  if (end > 0) yield chunk.subarray(0, end);
}
