/**
 * The file-based WAL, a sequence of fixed-size *segment* files. `WalTail` plans each write's steps (file operations),
 * including the *rollover* to the next segment when one is full. This class runs the steps, and manages the open files.
 * After a write fails, all later ones fail too.
 * Invariants: S1 (acknowledged writes survive power loss), S2 (corrupt data is never used), S4 (failed syncs are never
 * acknowledged), S5 (growth stops before space runs out), R6 (persist before sending), R13 (no participation after data
 * loss).
 *
 * The *spare* is the next segment, preallocated in the background. A rollover from segment 7 to 8 goes like this:
 * 1. `#ensureSpare` waits for the background work. The spare is then normally segment 8, and otherwise is created now.
 * 2. A synced write seals segment 7.
 * 3. `#switchIfSpare` makes segment 8 the current one, and queues the creation of 9. A synced write adds the group.
 *
 * The spare also reserves disk space. If it cannot be allocated, `spaceLow` is set and `onSpaceLow` is called, so that
 * the node rejects requests that grow the state. Writes continue until the current segment is full (`reserveBytes`).
 * Copy-on-write file systems (ZFS, and btrfs without `chattr +C` or with a snapshot) reserve nothing, so a full disk
 * fails the next write there.
 *
 *     Creating a segment fails        In the background               In step 1, while a write waits
 *     for lack of space               `spaceLow`, and it is retried   as with any other error
 *     for lack of a file descriptor   it is retried                   it is retried for 10 s, then as any other error
 *     otherwise, with `shouldRetry`   it is retried                   it is retried for as long as that holds
 *     otherwise                       the next write fails            the write fails
 */

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { statfs } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '../../base/assert.ts';
import { walSegmentBytes } from '../../base/limits.ts';
import type { Index, LogBase, WriteGroup } from '../../core/raft/entry.ts';
import type { LoadedLog, Wal, WriteCallback } from '../../core/raft/wal.ts';
import { Scheduler } from '../../platform/scheduler.ts';
import { type CreateStep, PAGE_BYTES, SECTOR_BYTES, type WalIdentity, type WalStep } from '../format/wal-segment.ts';
import { freshTail, WalTail } from '../format/wal-tail.ts';
import { isOutOfDescriptors } from '../fs/descriptors.ts';
import { makeDirectory } from '../fs/durable.ts';
import { describeReadError, isNoSpace } from '../fs/errors.ts';
import type { ScrubReader } from '../scrub/reader.ts';
import { type ExpectedSegment, findSegmentDamage } from '../scrub/segment.ts';
import { replaySegments } from './open.ts';
import { SegmentFiles, type WalSyscalls } from './segment-files.ts';

/** The delay before the creation of a spare is retried in the background. */
const SPARE_RETRY_MS = 1_000;
/** The delay between attempts to create a segment that a write is waiting for. */
const ROLLOVER_RETRY_MS = 100;
/** The most of those attempts while no file descriptor is free. */
const DESCRIPTOR_ATTEMPTS_MAX = 100;
/** A segment's header takes a sector, and a page is kept for its seal. */
const HEADER_AND_SEAL_BYTES = SECTOR_BYTES + PAGE_BYTES;

/** Callbacks to the member that uses the WAL. */
interface WalOwner {
  /** Called before a file is created or removed. Rejects if another process has taken the directory over. */
  assertOwned(): Promise<void>;
  onDamage(description: string): void;
  /**
   * Called if a segment cannot be created or removed. If true, the log stays usable, and a creation is retried.
   * `MemberStorage` returns true while its files are damaged or the disk is full, until a repair takes over.
   */
  shouldRetry(error: Error): boolean;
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

interface Spare {
  readonly segment: number;
  readonly sizeBytes: number;
  readonly fd: number;
}

export class FsWal implements Wal {
  readonly #files: SegmentFiles;
  readonly #tail: WalTail;
  readonly #onSpaceLow: (() => void) | undefined;
  /** The current segment. */
  #fd: number;
  #spare: Spare | undefined;
  #owner: WalOwner | undefined;
  /** The end of the last synced write. `#tail` is ahead of it during a write. */
  #synced: { readonly segment: number; readonly position: number };
  #isWriting = false;
  #failure: Error | undefined;
  /** Serialized work on files other than the current segment; never rejects. */
  #background: Promise<void> = Promise.resolve();
  #isSpareQueued = false;
  #spaceLow = false;
  #retryTimer: NodeJS.Timeout | undefined;
  #onWriteDone: (() => void) | undefined;
  #closed = false;

  private constructor(files: SegmentFiles, tail: WalTail, fd: number, spare: Spare | undefined, options: FsWalOptions) {
    this.#files = files;
    this.#tail = tail;
    this.#synced = { segment: tail.segment, position: tail.position };
    this.#fd = fd;
    this.#spare = spare;
    this.#onSpaceLow = options.onSpaceLow;
    this.#queueSpare();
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
    return this.#tail.sizeBytes + (this.#spare?.sizeBytes ?? 0);
  }

  /** The preallocated bytes that remain: the rest of the current segment, and the spare without header and seal. */
  get reserveBytes(): number {
    return this.#tail.freeBytes + (this.#spare === undefined ? 0 : this.#spare.sizeBytes - HEADER_AND_SEAL_BYTES);
  }

  /** The segment with the last synced write. */
  get currentPath(): string {
    return this.#files.path(this.#synced.segment);
  }

  /** The last attempt to create a spare found no space. */
  get spaceLow(): boolean {
    return this.#spaceLow;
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
    const spare = this.#spare;
    if (spare !== undefined) await verify(spare.segment, spare.sizeBytes, 'spare', () => this.#spare === spare);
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
    clearTimeout(this.#retryTimer);
    if (this.#isWriting) await new Promise<void>((resolve) => (this.#onWriteDone = resolve));
    await this.#background;
    await this.#files.close(this.#fd);
    if (this.#spare !== undefined) await this.#files.close(this.#spare.fd);
    this.#spare = undefined;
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
    if (step.type === 'create') this.#ensureSpare(step).then(() => next(), next);
    else this.#files.writeSynced(this.#switchIfSpare(step.segment), step.bytes, step.offset, next);
  }

  /** Returns the descriptor for a write to `segment`. If that is the spare, it becomes the current segment. */
  #switchIfSpare(segment: number): number {
    if (this.#spare?.segment === segment) {
      void this.#files.close(this.#fd);
      this.#fd = this.#spare.fd;
      this.#spare = undefined;
      this.#queueSpare();
    }
    return this.#fd;
  }

  /**
   * Makes `#spare` the segment that a rollover needs. Usually it already is, once the background work is done. It is
   * created here if that has failed, or if the write is too large for a segment of the normal size.
   */
  #ensureSpare(createStep: CreateStep): Promise<void> {
    const ready = this.#background.then(async () => {
      if (this.#spare?.segment === createStep.segment && this.#spare.sizeBytes === createStep.sizeBytes) return;
      const old = this.#spare;
      this.#spare = undefined;
      if (old !== undefined) await this.#files.close(old.fd);
      for (let attempt = 1; this.#spare === undefined; attempt++) {
        await this.#createSpare(createStep).catch((error: Error) => {
          const waitsForDescriptor = isOutOfDescriptors(error) && attempt < DESCRIPTOR_ATTEMPTS_MAX;
          if (!waitsForDescriptor && !this.#shouldRetry(error)) throw error;
          return sleep(ROLLOVER_RETRY_MS);
        });
      }
    });
    this.#background = ready.catch(() => undefined);
    return ready;
  }

  /**
   * Creates the next segment in the background. Its number is fixed here, because `#tail` may plan a rollover before
   * the work runs. It would then name segment 9 while 8 does not exist yet, and replay takes such a gap for damage.
   */
  #queueSpare(): void {
    if (this.#spare !== undefined || this.#isSpareQueued || this.#closed) return;
    this.#isSpareQueued = true;
    const createStep = this.#tail.spare;
    this.#runInBackground(async () => {
      this.#isSpareQueued = false;
      if (this.#spare === undefined && !this.#closed) await this.#createSpare(createStep);
    });
  }

  async #createSpare(createStep: CreateStep): Promise<void> {
    const fd = await this.#files.create(createStep);
    this.#spare = { segment: createStep.segment, sizeBytes: createStep.sizeBytes, fd };
    this.#spaceLow = false;
  }

  #deleteDropped(): void {
    for (const segment of this.#tail.takeDroppable()) this.#runInBackground(() => this.#files.remove(segment));
  }

  /**
   * Queues the creation of a spare or the removal of a segment, with the error handling in the table above. Only a
   * creation is retried. A segment that could not be removed stays until the next start.
   */
  #runInBackground(work: () => Promise<void>): void {
    this.#background = this.#background.then(work).catch((error: Error) => {
      if (isNoSpace(error)) {
        this.#spaceLow = true;
        this.#onSpaceLow?.();
      } else if (!isOutOfDescriptors(error) && !this.#shouldRetry(error)) {
        this.#failure ??= error;
        return;
      }
      if (this.#closed) return;
      clearTimeout(this.#retryTimer);
      this.#retryTimer = setTimeout(() => this.#queueSpare(), SPARE_RETRY_MS).unref();
    });
  }

  #shouldRetry(error: Error): boolean {
    return !this.#closed && this.#owner?.shouldRetry(error) === true;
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
