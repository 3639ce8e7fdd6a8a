/**
 * A snapshot file (formats.md) of the image at one moment, in pieces of a fixed size: the format of etcd, so that its tools and leasehold's
 * read it alike. It reads that moment twice: first to verify the records, so that a damaged image is never sent (S2), and to count the
 * file's pages; then to make them. Holds a few pages, a few tables and a million leases at most, however slow the reader is.
 */

import { Pauses, type Steps } from '../base/steps.ts';
import { type AuthItems, authItems } from '../etcd-file/auth-records.ts';
import {
  changeItem,
  countChange,
  emptyBuckets,
  firstLeaseId,
  LeaseRange,
  leaseItemBytes,
  metaItems,
} from '../etcd-file/image-items.ts';
import { FileLayout, TreeSize, TreeWriter } from '../etcd-file/writer.ts';
import type { AuthRecord } from '../state/auth/codec.ts';
import type { ImageMeta } from '../state/image-meta.ts';
import { decodeRecord, leasesIn } from '../state/image-records.ts';
import { ImageDamage, ImageVerifier } from '../state/image-verifier.ts';
import { type Opened, Opener } from '../state/opener.ts';
import { unpacked } from '../state/version-pack.ts';
import { readVersion } from '../state/version-record.ts';
import type { ImagePiece, ImageRecord } from '../store/image.ts';
import { sizeOfPiece } from '../store/joined-record.ts';
import type { ImageSnapshot } from './level-image.ts';
import { type ImageSource, ImageUnreadable, refuseUnreadable, reportIfDamage } from './snapshot-read.ts';

/** Size of a piece, as in etcd. */
export const snapshotPieceBytes = 32 * 1024;
/** Leases that are put in order at a time, about. */
const leasesPerRange = 2 ** 20;
/** Of so many pages of leases one id is kept, to find the ranges. */
const pagesPerSample = 32;
/** Work before others have a turn: bytes of records, and for each record as much as it costs besides. */
const workPerStep = 128 * 1024;
const recordWork = 1_024;
const piecesPerStep = 2;

/** A file to be read once. Always close it. */
export interface SnapshotFile {
  /** Size without the hash at the end. */
  readonly totalBytes: number;
  /** Pieces of `snapshotPieceBytes`, the last one shorter. The reader may keep them. */
  pieces(): AsyncIterable<Buffer>;
  close(): Promise<void>;
}

/** What the first pass found. */
interface Plan {
  readonly meta: ImageMeta;
  readonly keys: TreeSize;
  readonly leases: TreeSize;
  /** Where ranges of leases begin, ascending; the first one is 0. */
  readonly leaseStarts: readonly bigint[];
  readonly auth: AuthItems;
}

/** Rejects with `ImageUnreadable` if the image is damaged. */
export async function openSnapshotFile(image: ImageSource, perRange = leasesPerRange): Promise<SnapshotFile> {
  await refuseUnreadable(image);
  const moment = image.snapshot();
  try {
    const plan = await planned(image, moment, perRange);
    const meta = new TreeSize();
    for (const [key, value] of metaItems(plan.meta)) meta.add(key.length, value.length);
    const layout = new FileLayout();
    // In the order in which `pagesOf` makes them.
    const trees = {
      leases: new TreeWriter(layout.place('lease', plan.leases)),
      keys: new TreeWriter(layout.place('key', plan.keys)),
      meta: new TreeWriter(layout.place('meta', meta)),
    };
    const auth = (['auth', 'authRoles', 'authUsers'] as const).map((name) => {
      const size = new TreeSize();
      for (const [key, value] of plan.auth[name]) size.add(key.length, value.length);
      return { items: plan.auth[name], tree: new TreeWriter(layout.place(name, size)) };
    });
    for (const name of emptyBuckets) layout.place(name, new TreeSize());
    const frame = layout.frame();
    return {
      totalBytes: frame.bytes,
      pieces: () => packed(pagesOf(frame, { ...trees, auth }, plan, moment)),
      close: () => moment.close(),
    };
  } catch (error) {
    await moment.close();
    throw reportIfDamage(image, error);
  }
}

async function planned(image: ImageSource, moment: ImageSnapshot<ImagePiece>, perRange: number): Promise<Plan> {
  const verifier = new ImageVerifier();
  const [keys, leases] = [new TreeSize(), new TreeSize()];
  const samples: bigint[] = [];
  const auth: AuthRecord[] = [];
  const pauses = new Pauses(workPerStep);
  let [count, pages] = [0, 0];
  for await (const chunk of moment.chunks()) {
    for (const record of unpacked(chunk)) {
      if (pauses.due(workOf(record))) await new Promise(setImmediate);
      const read = verifier.read(record);
      if (read instanceof ImageDamage) throw new ImageUnreadable(image, read.what);
      if (read.type === 'version') countChange(keys, read);
      if (read.type === 'auth') auth.push(read);
      if (read.type !== 'lease') continue;
      for (let i = leasesIn(read); i > 0; i--, count++) leases.add(leaseItemBytes.key, leaseItemBytes.value);
      if (pages++ % pagesPerSample === 0) samples.push(firstLeaseId(read));
    }
  }
  const meta = verifier.finish();
  if (meta instanceof ImageDamage) throw new ImageUnreadable(image, meta.what);
  samples.sort((a, b) => (a < b ? -1 : 1));
  const ranges = Math.ceil(count / perRange);
  const leaseStarts = Array.from({ length: ranges }, (_, i) =>
    i === 0 ? 0n : (samples[Math.floor((samples.length * i) / ranges)] ?? 0n),
  );
  return { meta, keys, leases, leaseStarts, auth: authItems(auth) };
}

interface Trees {
  readonly leases: TreeWriter;
  readonly keys: TreeWriter;
  readonly meta: TreeWriter;
  /** Users and roles, which are few. */
  readonly auth: readonly { readonly items: AuthItems['auth']; readonly tree: TreeWriter }[];
}

async function* pagesOf(
  { head, tail }: { readonly head: Buffer; readonly tail: Buffer },
  trees: Trees,
  { meta, leaseStarts }: Plan,
  moment: ImageSnapshot<ImagePiece>,
): AsyncGenerator<Buffer> {
  yield head;
  for (const [i, from] of leaseStarts.entries())
    yield* leasePages(trees.leases, new LeaseRange(from, leaseStarts[i + 1] ?? 2n ** 64n), moment);
  yield* trees.leases.rest();
  const opener = new Opener();
  const pauses = new Pauses(workPerStep);
  for await (const chunk of moment.chunks()) {
    for (const record of unpacked(chunk)) {
      if (pauses.due(workOf(record))) await new Promise(setImmediate);
      const version = readVersion(opened(opener, record));
      const page = version === undefined ? undefined : trees.keys.add(...changeItem(version));
      if (page !== undefined) yield page;
    }
  }
  yield* trees.keys.rest();
  for (const [key, value] of metaItems(meta)) trees.meta.add(key, value);
  yield* trees.meta.rest();
  for (const { items, tree } of trees.auth) {
    for (const [key, value] of items) {
      const page = tree.add(key, value);
      if (page !== undefined) yield page;
    }
    yield* tree.rest();
  }
  yield tail;
}

async function* leasePages(
  tree: TreeWriter,
  range: LeaseRange,
  moment: ImageSnapshot<ImagePiece>,
): AsyncGenerator<Buffer> {
  const opener = new Opener();
  const pauses = new Pauses(workPerStep);
  let isOver = false;
  for await (const chunk of moment.chunks()) {
    for (const record of unpacked(chunk)) {
      if (pauses.due(workOf(record))) await new Promise(setImmediate);
      const read = decodeRecord(opened(opener, record));
      if (typeof read === 'object' && read.type === 'lease') range.add(read);
      // Leases come before keys.
      isOver = typeof read === 'object' && read.type === 'version';
      if (isOver) break;
    }
    if (isOver) break;
  }
  for (const i of await inSteps(range.sorting())) {
    if (pauses.due(recordWork)) await new Promise(setImmediate);
    const [key, value] = range.itemAt(i);
    const page = tree.add(key, value, leaseItemBytes.value);
    if (page !== undefined) yield page;
  }
}

function workOf(record: ImageRecord): number {
  return recordWork + sizeOfPiece(record);
}

/** A record that `planned` found to be whole; valid until the next one. */
function opened(opener: Opener, record: ImageRecord): Opened {
  const bytes = opener.open(record);
  if (bytes === undefined) throw new Error('an image changed while it was read');
  return bytes;
}

async function inSteps<T>(steps: Steps<T>): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    await new Promise(setImmediate);
  }
}

/** Cuts pages into pieces of one size, the last one shorter. */
async function* packed(pages: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let piece = Buffer.allocUnsafeSlow(snapshotPieceBytes);
  let [end, pieces] = [0, 0];
  for await (const page of pages) {
    for (let from = 0; from < page.length; ) {
      const count = page.copy(piece, end, from);
      from += count;
      end += count;
      if (end < snapshotPieceBytes) continue;
      yield piece;
      // Pages of a tree's branches come from memory, one after the other.
      if (++pieces % piecesPerStep === 0) await new Promise(setImmediate);
      piece = Buffer.allocUnsafeSlow(snapshotPieceBytes);
      end = 0;
    }
  }
  if (end > 0) yield piece.subarray(0, end);
}
