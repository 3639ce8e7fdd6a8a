/**
 * The file-based WAL, a sequence of fixed-size *segment* files. `WalTail` plans each write's steps (file operations),
 * including the *rollover* to the next segment when one is full. This class runs the steps, and manages the open files.
 * After a write fails, all later ones fail too.
 * Invariants: S1 (acknowledged writes survive power loss), S2 (corrupt data is never used), S4 (failed syncs are never
 * acknowledged), S5 (growth stops before space runs out), R6 (persist before sending), R13 (no participation after data
 * loss).
 *
 * A rollover from segment 7 to 8 has three steps:
 * 1. `SpareSegment.ensure` waits until segment 8 exists. It normally does, as the preallocated *spare*.
 * 2. A synced write seals segment 7.
 * 3. Segment 8 becomes the current one, and a synced write adds the group. Segment 9 is prepared in the background.
 */

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { statfs } from 'node:fs/promises';
import { assert } from '../../base/assert.ts';
import { walSegmentBytes } from '../../base/limits.ts';
import type { Index, LogBase, WriteGroup } from '../../core/raft/entry.ts';
import type { LoadedLog, Wal, WriteCallback } from '../../core/raft/wal.ts';
import { Scheduler } from '../../platform/scheduler.ts';
import { PAGE_BYTES, SECTOR_BYTES, type WalIdentity, type WalStep } from '../format/wal-segment.ts';
import { freshTail, WalTail } from '../format/wal-tail.ts';
import { isOutOfDescriptors } from '../fs/descriptors.ts';
import { makeDirectory } from '../fs/durable.ts';
import { describeReadError, isNoSpace } from '../fs/errors.ts';
import type { ScrubReader } from '../scrub/reader.ts';
import { type ExpectedSegment, findSegmentDamage } from '../scrub/segment.ts';
import { SerialQueue } from '../serial-queue.ts';
import { replaySegments } from './open.ts';
import { SegmentFiles, type WalSyscalls } from './segment-files.ts';
import { type SpareFile, SpareSegment } from './spare-segment.ts';

/** A segment's header takes a sector, and a page is kept for its seal. */
const HEADER_AND_SEAL_BYTES = SECTOR_BYTES + PAGE_BYTES;

/** Callbacks to the member that uses the WAL. */
interface WalOwner {
  /** Called before a file is created or removed. Rejects if another process has taken the directory over. */
  assertOwned(): Promise<void>;
  onDamage(description: string): void;
  /** A segment could not be created or removed. With `retry`, the log stays usable, and a creation is repeated. */
  onFileError(error: Error): 'retry' | 'fail';
}

export interface FsWalOptions {
  /** Size of new segments; default 16 MiB. Existing ones keep theirs. */
  readonly segmentBytes?: number;
  /** Called whenever there is no space for a spare. The node should then reject requests that grow the state. */
  readonly onSpaceLow?: () => void;
  /** The system calls. Tests replace them to inject faults. */
  readonly calls?: WalSyscalls;
}

/** Contents of a new log: for a new member, or to replace the log at a snapshot install or a repair. */
export interface FsWalCreateOptions extends FsWalOptions {
  readonly identity: WalIdentity;
  readonly base: LogBase;
  readonly initial: WriteGroup;
}

export interface FsWalOpenOptions extends FsWalOptions {
  readonly identity: WalIdentity;
  /** The log must reach this index: the backend's applied index. */
  readonly lastAtLeast?: Index;
  /** Whether to replace the newest segments with copies, which a surviving previous process cannot write to. */
  readonly shouldFence?: boolean;
  readonly scheduler?: Scheduler;
}

export interface OpenedFsWal {
  readonly wal: FsWal;
  readonly loaded: LoadedLog;
  /** The last write was torn (incomplete), and its entries were dropped. The caller should log this. */
  readonly droppedTornGroup: boolean;
}

export class FsWal implements Wal {
  readonly #files: SegmentFiles;
  readonly #tail: WalTail;
  readonly #spare: SpareSegment;
  /** Serializes the creation of spares and the removal of dropped segments. */
  readonly #background = new SerialQueue();
  /** The current segment. */
  #fd: number;
  #owner: WalOwner | undefined;
  /** The end of the last synced write. `#tail` is ahead of it during a write. */
  #synced: { readonly segment: number; readonly position: number };
  #isWriting = false;
  #failure: Error | undefined;
  #onWriteDone: (() => void) | undefined;
  #closed = false;

  private constructor(
    files: SegmentFiles,
    tail: WalTail,
    fd: number,
    spare: SpareFile | undefined,
    options: FsWalOptions,
  ) {
    this.#files = files;
    this.#tail = tail;
    this.#synced = { segment: tail.segment, position: tail.position };
    this.#fd = fd;
    this.#spare = new SpareSegment(
      {
        files,
        background: this.#background,
        nextSegment: () => tail.spare,
        onSpaceLow: options.onSpaceLow ?? (() => undefined),
        onFileError: (error) => this.#onFileError(error),
        fail: (error) => (this.#failure ??= error),
      },
      spare,
    );
    this.#spare.prepare();
    this.#deleteDropped();
  }

  /** Creates a log that contains `initial`, and its `directory`, whose parent exists. Resolves when all is on disk. */
  static async create(directory: string, options: FsWalCreateOptions): Promise<FsWal> {
    await makeLogDirectory(directory);
    const files = new SegmentFiles(directory, options.calls);
    if ((await files.list()).length > 0) throw new Error(`${directory} already holds a log`);
    const salt = randomBytes(8).readBigUInt64LE();
    const segmentBytes = options.segmentBytes ?? walSegmentBytes;
    const tail = new WalTail(freshTail(options.identity, salt, options.base, segmentBytes));
    const [create, write, ...others] = tail.plan(options.initial);
    assert(
      create?.type === 'create' && write?.type === 'write' && others.length === 0,
      'a new log must have one file and one group',
    );
    assert(write.offset === SECTOR_BYTES, 'the first group must follow the header');
    const fd = await files.create(create, write.bytes);
    return new FsWal(files, tail, fd, undefined, options);
  }

  /** Opens the log in `directory` and repairs its end. Rejects with `WalDamageError` if it is damaged. */
  static async open(directory: string, options: FsWalOpenOptions): Promise<OpenedFsWal> {
    const files = new SegmentFiles(directory, options.calls);
    const expected = { segmentBytes: walSegmentBytes, ...options };
    const { scheduler = new Scheduler(), shouldFence } = options;
    const replayed = await replaySegments(files, expected, scheduler, shouldFence).catch(async (error: unknown) => {
      await files.closeDirectory();
      throw error;
    });
    const { tail, loaded, droppedTornGroup } = replayed;
    const fd = await files.open(tail.segment);
    const spare = replayed.spare && { ...replayed.spare, fd: await files.open(replayed.spare.segment) };
    return { wal: new FsWal(files, tail, fd, spare, options), loaded, droppedTornGroup };
  }

  get sizeBytes(): number {
    return this.#tail.sizeBytes + (this.#spare.file?.sizeBytes ?? 0);
  }

  /** The preallocated bytes that remain: the rest of the current segment, and the spare without header and seal. */
  get reserveBytes(): number {
    const spare = this.#spare.file;
    return this.#tail.freeBytes + (spare === undefined ? 0 : spare.sizeBytes - HEADER_AND_SEAL_BYTES);
  }

  /** The segment with the last synced write. */
  get currentPath(): string {
    return this.#files.path(this.#synced.segment);
  }

  /** The last attempt to create a spare found no space. */
  get spaceLow(): boolean {
    return this.#spare.isSpaceLow;
  }

  /** The first failed write or sync. The log then takes no more writes (S4). */
  get failure(): Error | undefined {
    return this.#failure;
  }

  write(group: WriteGroup, done: WriteCallback): void {
    assert(!this.#closed, 'a closed log must not be written to');
    assert(!this.#isWriting, 'WAL writes must not overlap');
    const error = this.#failure;
    const steps = error === undefined ? this.#tail.plan(group) : [];
    this.#isWriting = true;
    if (error === undefined) this.#runSteps(steps, 0, done);
    else setImmediate(() => this.#finish(done, error));
  }

  /** Deletes nothing yet. Older segments are deleted once the next write has recorded where the log now begins. */
  dropUpTo(index: Index): void {
    this.#tail.dropUpTo(index);
  }

  setOwner(owner: WalOwner): void {
    this.#owner = owner;
    this.#files.assertOwned = owner.assertOwned;
  }

  /** Verifies all synced data while writes continue, and reports damage through `WalOwner.onDamage`. */
  async scrub(reader: ScrubReader, scheduler: Scheduler): Promise<void> {
    // While a file is read, it may be deleted, or be written if it was the spare. That would look like damage, so a
    // finding counts only if `isInUse` still holds afterwards.
    const verify = async (number: number, sizeBytes: number, end: ExpectedSegment['end'], isInUse: () => boolean) => {
      const path = this.#files.path(number);
      const header = this.#tail.encodeHeader(number, sizeBytes);
      const expected = { path, header, sizeBytes, end };
      const description = await findSegmentDamage(expected, reader, scheduler).catch(describeReadError);
      if (description !== undefined && isInUse()) this.#owner?.onDamage(`${path}: ${description}`);
    };
    const spare = this.#spare.file;
    if (spare !== undefined) await verify(spare.segment, spare.sizeBytes, 'spare', () => this.#spare.file === spare);
    for (const info of [...this.#tail.segments]) {
      const { segment, position } = this.#synced;
      if (info.number > segment) break;
      const end = info.number === segment ? position : 'sealed';
      await verify(info.number, info.sizeBytes, end, () => this.#tail.segments.includes(info));
    }
  }

  /** Waits for pending work, then closes all files. Durability does not depend on this call. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#spare.stop();
    if (this.#isWriting) await new Promise<void>((resolve) => (this.#onWriteDone = resolve));
    await this.#background.settled();
    await this.#files.close(this.#fd);
    await this.#spare.closeFile();
    await this.#files.closeDirectory();
  }

  /** Executes the steps from `index` onward, syncing each before the next. */
  #runSteps(steps: readonly WalStep[], index: number, done: WriteCallback): void {
    const step = steps[index];
    if (step === undefined) {
      this.#synced = { segment: this.#tail.segment, position: this.#tail.position };
      this.#deleteDropped();
      this.#finish(done, undefined);
      return;
    }
    const next = (error?: Error | null): void => {
      if (error) this.#fail(done, error);
      else this.#runSteps(steps, index + 1, done);
    };
    if (step.type === 'create') this.#spare.ensure(step).then(() => next(), next);
    else this.#files.writeSynced(this.#switchIfSpare(step.segment), step.bytes, step.offset, next);
  }

  /** Returns the descriptor for a write to `segment`. If that is the spare, it becomes the current segment. */
  #switchIfSpare(segment: number): number {
    const spareFd = this.#spare.take(segment);
    if (spareFd !== undefined) {
      void this.#files.close(this.#fd);
      this.#fd = spareFd;
    }
    return this.#fd;
  }

  #deleteDropped(): void {
    for (const segment of this.#tail.takeDroppable()) void this.#background.run(() => this.#remove(segment));
  }

  /** A removal is not retried. The segment then stays until the next start. */
  #remove(segment: number): Promise<void> {
    return this.#files.remove(segment).catch((error: Error) => {
      if (isNoSpace(error)) this.#spare.reportNoSpace();
      else if (!isOutOfDescriptors(error) && this.#onFileError(error) === 'fail') this.#failure ??= error;
    });
  }

  #onFileError(error: Error): 'retry' | 'fail' {
    return this.#closed || this.#owner === undefined ? 'fail' : this.#owner.onFileError(error);
  }

  #fail(done: WriteCallback, error: Error): void {
    this.#failure ??= error;
    this.#finish(done, this.#failure);
  }

  #finish(done: WriteCallback, error: Error | undefined): void {
    this.#isWriting = false;
    this.#onWriteDone?.();
    done(error);
  }
}

export type WalProvider = Pick<typeof FsWal, 'create' | 'open'>;

/** Returns `FsWal.create` and `FsWal.open` with options that apply to every WAL of a member. */
export function fsWalProvider(shared: FsWalOptions): WalProvider {
  return {
    create: (directory, options) => FsWal.create(directory, { ...shared, ...options }),
    open: (directory, options) => FsWal.open(directory, { ...shared, ...options }),
  };
}

/** The type that `statfs` reports for btrfs. */
const btrfs = 0x9123683e;
const chattrTimeoutMs = 5_000;

/**
 * Creates the WAL's directory. On btrfs it also tries to disable copy-on-write, because otherwise every write allocates
 * new blocks and a preallocated segment reserves no space. `chattr +C` affects only the files that are created
 * afterwards.
 */
export async function makeLogDirectory(directory: string): Promise<void> {
  await makeDirectory(directory);
  if ((await statfs(directory)).type !== btrfs) return;
  await new Promise((resolve) => execFile('chattr', ['+C', directory], { timeout: chattrTimeoutMs }, resolve));
}
