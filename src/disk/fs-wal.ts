/**
 * The log on real files: carries out the plans of `store/wal-tail.ts` with synced writes through libuv. Owns the descriptors, the spare
 * segment and the sticky failure; `store/wal-*.ts` own the bytes. Invariants: S1, S2, S4, S5, R6, R13.
 *
 * The *spare* is the next segment. It is created in the background as soon as the current segment is in use, so that a rollover costs two
 * syncs. It is also the disk's reserve. Without space for it, `spaceLow` is set and `onSpaceLow` called: the node refuses growth at once,
 * the log continues in the current segment, and the spare is retried. A write fails only when the rest of that segment (`reserveBytes`) is
 * used up. Some file systems never write in place (ZFS; btrfs without the mark of `fs-wal-directory.ts`, or while a snapshot of it exists).
 * There a prefilled segment is no reserve, and a full disk fails the next write.
 *
 * A spare that fails for lack of a descriptor does not mean low space: it is retried, and a rollover waits for it for a while.
 */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert, unreachable } from '../base/assert.ts';
import { walSegmentBytes } from '../base/limits.ts';
import type { Index, LogBase, WriteGroup } from '../store/entry.ts';
import type { DiskDone, LoadedLog, Wal } from '../store/wal.ts';
import { PAGE_BYTES, SECTOR_BYTES, type WalIdentity, type WalStep } from '../store/wal-format.ts';
import { freshTail, WalTail } from '../store/wal-tail.ts';
import { lacksDescriptor } from './descriptors.ts';
import { makeLogDirectory } from './fs-wal-directory.ts';
import { openSegments } from './fs-wal-open.ts';
import type { WalOwner } from './log-disk.ts';
import type { ScrubReader } from './scrub/reader.ts';
import { type ExpectedSegment, findSegmentDamage } from './scrub/segment.ts';
import { isNoSpace, realWalCalls, SegmentFiles, type WalCalls } from './segment-files.ts';

/** Delay before a spare is retried, for lack of space or of a descriptor. */
const SPARE_RETRY_MS = 1_000;
/** Delay and number of retries for a descriptor when a write needs the next segment. */
const DESCRIPTOR_RETRY_MS = 100;
const DESCRIPTOR_TRIES_MAX = 100;

/** Options of a log on files; all have defaults. */
export interface FsWalOptions {
  /** Size of new segments; default 16 MiB. Existing ones keep theirs. */
  readonly segmentBytes?: number;
  /** Called at each failed attempt to find space for a spare: refuse growth. */
  readonly onSpaceLow?: () => void;
  /** System calls; tests make some fail. */
  readonly calls?: WalCalls;
}

/** Contents of a new log: for a first boot, or a snapshot's new generation. */
export interface FsWalCreation extends FsWalOptions {
  readonly identity: WalIdentity;
  readonly base: LogBase;
  readonly initial: WriteGroup;
}

/** Expectations for an existing log. */
export interface FsWalOpening extends FsWalOptions {
  readonly identity: WalIdentity;
  /** The log must reach this index: the image's applied index. */
  readonly lastAtLeast?: Index;
  /** The log must not begin after this index: the image's applied index. Leave out if the image is lost. */
  readonly baseAtMost?: Index;
  /** An earlier process may still write to the log, and is cut off. */
  readonly fences?: boolean;
}

/** An opened log. */
export interface OpenedFsWal {
  readonly wal: FsWal;
  readonly loaded: LoadedLog;
  /** The last group was damaged and dropped as torn: worth a line in the log. */
  readonly droppedTornGroup: boolean;
}

interface Spare {
  readonly segment: number;
  readonly sizeBytes: number;
  readonly fd: number;
}

export class FsWal implements Wal {
  readonly #files: SegmentFiles;
  readonly #tail: WalTail;
  readonly #onSpaceLow: () => void;
  #fd: number;
  #spare: Spare | undefined;
  #owner: WalOwner | undefined;
  /** The end of the last synced write. `#tail` is ahead of it during a write. */
  #synced: { readonly segment: number; readonly position: number };
  #outstanding = false;
  #failed: Error | undefined;
  /** Serialized work on files other than the current segment; never rejects. */
  #background: Promise<void> = Promise.resolve();
  #spareWanted = false;
  #spaceLow = false;
  #retry: NodeJS.Timeout | undefined;
  #closing: (() => void) | undefined;
  #closed = false;

  private constructor(files: SegmentFiles, tail: WalTail, fd: number, spare: Spare | undefined, options: FsWalOptions) {
    this.#files = files;
    this.#tail = tail;
    this.#synced = { segment: tail.segment, position: tail.position };
    this.#fd = fd;
    this.#spare = spare;
    this.#onSpaceLow = options.onSpaceLow ?? (() => undefined);
    this.#makeSpare();
    this.#deleteDropped();
  }

  /** Creates a log that contains `initial`, and its `directory`, whose parent exists. Resolves when all is on disk. */
  static async create(directory: string, creation: FsWalCreation): Promise<FsWal> {
    await makeLogDirectory(directory);
    const files = new SegmentFiles(directory, creation.calls ?? realWalCalls);
    if ((await files.names()).length > 0) throw new Error(`${directory} already holds a log`);
    const salt = randomBytes(8).readBigUInt64LE();
    const segmentBytes = creation.segmentBytes ?? walSegmentBytes;
    const tail = new WalTail(freshTail(creation.identity, salt, creation.base, segmentBytes));
    const [create, write, ...others] = tail.plan(creation.initial);
    assert(
      create?.type === 'create' && write?.type === 'write' && others.length === 0,
      'a log begins with one file, one group',
    );
    assert(write.offset === SECTOR_BYTES, 'the first group follows the head');
    const fd = await files.make(create, write.bytes);
    return new FsWal(files, tail, fd, undefined, creation);
  }

  /** Opens the log in `directory` and repairs its end. Rejects with `WalDamage` if it is damaged. */
  static async open(directory: string, opening: FsWalOpening): Promise<OpenedFsWal> {
    const files = new SegmentFiles(directory, opening.calls ?? realWalCalls);
    const expected = { segmentBytes: walSegmentBytes, ...opening };
    const recovered = await openSegments(files, expected, opening.fences);
    const fd = await files.open(recovered.tail.segment);
    const spareFd = recovered.spare === undefined ? undefined : await files.open(recovered.spare.segment);
    const spare =
      recovered.spare === undefined || spareFd === undefined ? undefined : { ...recovered.spare, fd: spareFd };
    const wal = new FsWal(files, recovered.tail, fd, spare, opening);
    return { wal, loaded: recovered.loaded, droppedTornGroup: recovered.droppedTornGroup };
  }

  get sizeBytes(): number {
    let bytes = this.#spare?.sizeBytes ?? 0;
    for (const segment of this.#tail.segments) bytes += segment.sizeBytes;
    return bytes;
  }

  /** Bytes that need no new block on a file system that writes in place: the rest of the current segment, and the spare. */
  get reserveBytes(): number {
    return this.#tail.roomBytes + (this.#spare === undefined ? 0 : this.#spare.sizeBytes - PAGE_BYTES - SECTOR_BYTES);
  }

  /** The last attempt to create a spare found no space. */
  get spaceLow(): boolean {
    return this.#spaceLow;
  }

  /** The first failed write or sync: the process must exit (S4). */
  get failed(): Error | undefined {
    return this.#failed;
  }

  write(group: WriteGroup, done: DiskDone): void {
    assert(!this.#closed, 'nothing is written to a closed log');
    assert(!this.#outstanding, 'one write is outstanding at most');
    const error = this.#failed;
    const steps = error === undefined ? this.#tail.plan(group) : [];
    this.#outstanding = true;
    if (error === undefined) this.#carryOut(steps, 0, done);
    else setImmediate(() => this.#finish(done, error));
  }

  dropUpTo(index: Index): void {
    this.#tail.dropUpTo(index);
  }

  setOwner(owner: WalOwner): void {
    this.#owner = owner;
    this.#files.guard = owner.guard;
  }

  /** As `ClosableWal.scrub`. */
  async scrub(reader: ScrubReader): Promise<void> {
    const verify = async (number: number, sizeBytes: number, end: ExpectedSegment['end'], isInUse: () => boolean) => {
      const path = this.#files.path(number);
      const what = await findSegmentDamage(
        { path, header: this.#tail.headOf(number, sizeBytes), sizeBytes, end },
        reader,
      );
      if (what !== undefined && isInUse()) this.#owner?.damaged(`${path}: ${what}`);
    };
    const spare = this.#spare;
    if (spare !== undefined) await verify(spare.segment, spare.sizeBytes, 'spare', () => this.#spare === spare);
    for (const note of [...this.#tail.segments]) {
      const { segment, position } = this.#synced;
      if (note.number > segment) break;
      const end = note.number === segment ? position : 'sealed';
      await verify(note.number, note.sizeBytes, end, () => this.#tail.segments.includes(note));
    }
  }

  /** Waits for pending work, then closes all files. The log on disk is complete at any time; this only tidies up. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    clearTimeout(this.#retry);
    if (this.#outstanding) {
      await new Promise<void>((resolve) => {
        this.#closing = resolve;
      });
    }
    await this.#background;
    await this.#files.close(this.#fd);
    if (this.#spare !== undefined) await this.#files.close(this.#spare.fd);
    this.#spare = undefined;
    await this.#files.closeNames();
  }

  /** Carries out the steps from `at` on, each synced before the next. */
  #carryOut(steps: readonly WalStep[], at: number, done: DiskDone): void {
    const step = steps[at];
    if (step === undefined) {
      this.#synced = { segment: this.#tail.segment, position: this.#tail.position };
      this.#deleteDropped();
      this.#finish(done, undefined);
      return;
    }
    const next = (error?: Error | null): void => {
      if (error) this.#fail(done, error);
      else this.#carryOut(steps, at + 1, done);
    };
    switch (step.type) {
      case 'create':
        this.#takeSpare(step).then(() => next(), next);
        return;
      case 'write':
        this.#files.writeSynced(this.#fdOf(step.segment), step.bytes, step.offset, next);
        return;
      default:
        unreachable(step);
    }
  }

  /** A seal goes into the previous segment, all else into the last. The first write to the spare makes it the current segment. */
  #fdOf(segment: number): number {
    if (this.#spare?.segment === segment) {
      void this.#files.close(this.#fd);
      this.#fd = this.#spare.fd;
      this.#spare = undefined;
      this.#makeSpare();
    }
    return this.#fd;
  }

  /** Makes `#spare` the segment that the plan asks for. Nearly always it exists or is being created. */
  #takeSpare(creation: WalStep & { readonly type: 'create' }): Promise<void> {
    const taken = this.#background.then(async () => {
      if (this.#spare?.segment === creation.segment && this.#spare.sizeBytes === creation.sizeBytes) return;
      const old = this.#spare;
      this.#spare = undefined;
      if (old !== undefined) await this.#files.close(old.fd);
      for (let triesLeft = DESCRIPTOR_TRIES_MAX; this.#spare === undefined; triesLeft--) {
        await this.#make(creation).catch((error: Error) => {
          if (!(lacksDescriptor(error) && triesLeft > 1) && !this.#ownerRetries(error)) throw error;
          return sleep(DESCRIPTOR_RETRY_MS);
        });
      }
    });
    this.#background = taken.catch(() => undefined);
    return taken;
  }

  /** Creates the next segment in the background. Its number is fixed here, as the plan may have moved on by the time it runs. */
  #makeSpare(): void {
    if (this.#spare !== undefined || this.#spareWanted || this.#closed) return;
    this.#spareWanted = true;
    const creation = this.#tail.spare;
    this.#later(async () => {
      this.#spareWanted = false;
      if (this.#spare === undefined && !this.#closed) await this.#make(creation);
    });
  }

  async #make(creation: WalStep & { readonly type: 'create' }): Promise<void> {
    const fd = await this.#files.make(creation);
    this.#spare = { segment: creation.segment, sizeBytes: creation.sizeBytes, fd };
    this.#spaceLow = false;
  }

  #deleteDropped(): void {
    for (const segment of this.#tail.takeDroppable()) this.#later(() => this.#files.remove(segment));
  }

  /** Queues background work. Lack of space or descriptors is retried; other errors fail the next write, unless the owner retries. */
  #later(work: () => Promise<void>): void {
    this.#background = this.#background.then(work).catch((error: Error) => {
      if (isNoSpace(error)) {
        this.#spaceLow = true;
        this.#onSpaceLow();
      } else if (!lacksDescriptor(error) && !this.#ownerRetries(error)) {
        this.#failed ??= error;
        return;
      }
      if (this.#closed) return;
      clearTimeout(this.#retry);
      this.#retry = setTimeout(() => this.#makeSpare(), SPARE_RETRY_MS).unref();
    });
  }

  #ownerRetries(error: Error): boolean {
    return !this.#closed && this.#owner?.retries(error) === true;
  }

  #fail(done: DiskDone, error: Error): void {
    this.#failed ??= error;
    this.#finish(done, this.#failed);
  }

  #finish(done: DiskDone, error: Error | undefined): void {
    this.#outstanding = false;
    this.#closing?.();
    if (error === undefined) done();
    else done(error);
  }
}
