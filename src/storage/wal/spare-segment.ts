/**
 * Keeps the *spare*: the WAL's next segment, preallocated in the background so that a rollover need not wait for it.
 *
 * The spare also reserves disk space. If there is none for it, the node rejects requests that grow the state, and
 * writes continue until the current segment is full. Copy-on-write file systems (ZFS, and btrfs without `chattr +C` or
 * with a snapshot) reserve nothing, so a full disk fails the next write there.
 * Invariants: S5 (growth stops before space runs out).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { CreateStep } from '../format/wal-segment.ts';
import { isOutOfDescriptors } from '../fs/descriptors.ts';
import { isNoSpace } from '../fs/errors.ts';
import type { SerialQueue } from '../serial-queue.ts';
import type { SegmentFiles } from './segment-files.ts';

/** The delay before the creation of a spare is retried in the background. */
const SPARE_RETRY_MS = 1_000;
/** The delay between attempts to create a segment that a write is waiting for. */
const ROLLOVER_RETRY_MS = 100;
/** The most of those attempts while no file descriptor is free. */
const DESCRIPTOR_ATTEMPTS_MAX = 100;

export interface SpareFile {
  readonly segment: number;
  readonly sizeBytes: number;
  readonly fd: number;
}

/** What the spare needs of its WAL. */
interface SpareOwner {
  readonly files: SegmentFiles;
  /** Serializes the work on files other than the current segment. */
  readonly background: SerialQueue;
  /** The segment after the last one that is planned. */
  nextSegment(): CreateStep;
  onSpaceLow(): void;
  onFileError(error: Error): 'retry' | 'fail';
  /** Makes all later writes fail. */
  fail(error: Error): void;
}

export class SpareSegment {
  readonly #owner: SpareOwner;
  #file: SpareFile | undefined;
  #isSpaceLow = false;
  #retryTimer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(owner: SpareOwner, file: SpareFile | undefined) {
    this.#owner = owner;
    this.#file = file;
  }

  /** Undefined until it has been created. */
  get file(): SpareFile | undefined {
    return this.#file;
  }

  /** Whether background work has found no space since the last spare was created. */
  get isSpaceLow(): boolean {
    return this.#isSpaceLow;
  }

  /** Creates the spare in the background, unless it exists. After a tolerable failure, it tries again later. */
  prepare(): void {
    if (this.#file !== undefined || this.#isStopped) return;
    // A rollover may be planned before the work runs. The next segment would then be 9 while 8 does not exist yet, and
    // replay takes a missing segment for damage. So the number is fixed now.
    const step = this.#owner.nextSegment();
    void this.#owner.background.run(async () => {
      if (this.#file !== undefined || this.#isStopped) return;
      await this.#create(step).catch((error: Error) => this.#onPrepareFailed(error));
    });
  }

  #onPrepareFailed(error: Error): void {
    if (isNoSpace(error)) {
      this.reportNoSpace();
    } else if (!isOutOfDescriptors(error) && this.#owner.onFileError(error) === 'fail') {
      this.#owner.fail(error);
      return;
    }
    if (this.#isStopped) return;
    clearTimeout(this.#retryTimer);
    this.#retryTimer = setTimeout(() => this.prepare(), SPARE_RETRY_MS).unref();
  }

  reportNoSpace(): void {
    this.#isSpaceLow = true;
    this.#owner.onSpaceLow();
  }

  /**
   * Resolves when the spare is the segment that a waiting write needs. Usually `prepare` has created it. It is created
   * here if that has failed, or if the write is too large for a segment of the normal size.
   */
  ensure(step: CreateStep): Promise<void> {
    return this.#owner.background.run(async () => {
      if (this.#file?.segment === step.segment && this.#file.sizeBytes === step.sizeBytes) return;
      await this.closeFile();
      for (let attempt = 1; ; attempt++) {
        try {
          return await this.#create(step);
        } catch (thrown) {
          const error = thrown as Error;
          const waitsForDescriptor = isOutOfDescriptors(error) && attempt < DESCRIPTOR_ATTEMPTS_MAX;
          if (!waitsForDescriptor && this.#owner.onFileError(error) === 'fail') {
            // The WAL has planned beyond this segment, so `prepare` would create the one after it.
            this.stop();
            throw error;
          }
        }
        await sleep(ROLLOVER_RETRY_MS);
      }
    });
  }

  /** If the spare is `segment`, hands over its descriptor, and prepares the next. */
  take(segment: number): number | undefined {
    if (this.#file?.segment !== segment) return undefined;
    const { fd } = this.#file;
    this.#file = undefined;
    this.prepare();
    return fd;
  }

  /** Makes `prepare` create nothing more. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#retryTimer);
  }

  async closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    if (file !== undefined) await this.#owner.files.close(file.fd);
  }

  async #create(step: CreateStep): Promise<void> {
    const fd = await this.#owner.files.create(step);
    this.#file = { segment: step.segment, sizeBytes: step.sizeBytes, fd };
    this.#isSpaceLow = false;
  }
}
