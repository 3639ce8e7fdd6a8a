/**
 * Preallocates, lists, writes and removes WAL segment files, in the order that durability requires: write, sync,
 * rename, sync the directory. Tests can replace the system calls. Invariants: S1 (acknowledged writes survive power
 * loss).
 */
import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { assert } from '../../base/assert.ts';
import { walFillBytes } from '../../base/limits.ts';
import {
  directorySyncFlag,
  durableWriteFlag,
  ignoreUnsupportedDirectorySync,
  needsSyncAfterWrite,
  retryWhileInUse,
} from '../../platform/files.ts';
import type { RepairStep } from '../format/wal-repair.ts';
import { type CreateStep, parseSegmentName, segmentName } from '../format/wal-segment.ts';
import { isNoSpace } from '../fs/errors.ts';

/** Completes a call; `error` is undefined or null on success. */
type SyscallCallback = (error?: Error | null) => void;

/** The system calls whose failure matters. Tests replace individual ones: `{ ...realWalSyscalls, write: … }`. */
export interface WalSyscalls {
  open(path: string, flags: number, mode: number, done: (error: Error | null, fd: number) => void): void;
  /** One pwrite; may write less than asked. */
  write(
    fd: number,
    bytes: Buffer,
    offset: number,
    length: number,
    position: number,
    done: (error: Error | null, written: number) => void,
  ): void;
  fsync(fd: number, done: SyscallCallback): void;
  rename(from: string, to: string, done: SyscallCallback): void;
  unlink(path: string, done: SyscallCallback): void;
  close(fd: number, done: SyscallCallback): void;
}

export const realWalSyscalls: WalSyscalls = {
  open: fs.open,
  write: fs.write,
  fsync: fs.fsync,
  rename: fs.rename,
  unlink: fs.unlink,
  close: fs.close,
};

const TEMPORARY_SUFFIX = '.new';

const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC } = fs.constants;

export class SegmentFiles {
  readonly directory: string;
  /**
   * Rejects if another process has taken over the directory. That process calls `fence`, so our writes to open files
   * are harmless. Creating, renaming or removing a file would still do harm, so `create` and `remove` call this first.
   */
  assertOwned: () => Promise<void> = () => Promise.resolve();
  readonly #calls: WalSyscalls;
  /** Kept open after the first sync, so that the directory can be synced even if descriptors run out. */
  #directoryFd: number | undefined;

  constructor(directory: string, calls = realWalSyscalls) {
    this.directory = directory;
    this.#calls = calls;
  }

  path(segment: number): string {
    return join(this.directory, segmentName(segment));
  }

  /** Names of the segments, ascending. Removes unfinished ones left by an earlier process. */
  async list(): Promise<string[]> {
    const all = await promisify(fs.readdir)(this.directory);
    for (const name of all) {
      const finalName = name.endsWith(TEMPORARY_SUFFIX) ? name.slice(0, -TEMPORARY_SUFFIX.length) : '';
      if (parseSegmentName(finalName) !== undefined) await this.#unlink(join(this.directory, name));
    }
    return all.filter((name) => parseSegmentName(name) !== undefined).sort();
  }

  open(segment: number): Promise<number> {
    return promisify(this.#calls.open)(this.path(segment), O_RDWR | durableWriteFlag, 0);
  }

  /**
   * Creates a segment from its header, `firstWrite` and zeros, and returns a descriptor for writing. It syncs in small
   * pieces, so that a concurrent WAL write waits for at most one. The file is renamed into place when it is complete. A
   * failure may leave a temporary file, which `list` removes.
   */
  async create(step: CreateStep, firstWrite: Buffer = Buffer.alloc(0)): Promise<number> {
    const tempPath = this.path(step.segment) + TEMPORARY_SUFFIX;
    await this.assertOwned();
    const fd = await promisify(this.#calls.open)(tempPath, O_WRONLY | O_CREAT | O_TRUNC | durableWriteFlag, 0o600);
    try {
      const written = Buffer.concat([step.header, firstWrite]);
      await this.#writeSyncedAsync(fd, written, 0);
      const zeros = Buffer.alloc(walFillBytes);
      for (let offset = written.length; offset < step.sizeBytes; offset += zeros.length) {
        await this.#writeSyncedAsync(fd, zeros.subarray(0, step.sizeBytes - offset), offset);
      }
      await promisify(this.#calls.fsync)(fd);
      await this.assertOwned();
      await retryWhileInUse(() => promisify(this.#calls.rename)(tempPath, this.path(step.segment)));
      await this.syncDirectory();
      return fd;
    } catch (error) {
      await this.close(fd);
      // After a takeover, the new owner may be writing a file of this name.
      await this.assertOwned()
        .then(() => this.#unlink(tempPath))
        .catch(() => undefined);
      throw error;
    }
  }

  /**
   * A previous owner of the directory may only be suspended, and write to its open segments when it resumes. This
   * replaces a segment with a new file of the same `bytes`, so that such writes go to an unlinked file. That is skipped
   * on a full disk, where a member must still be able to start.
   */
  async fence(name: string, bytes: Buffer): Promise<void> {
    const segment = parseSegmentName(name);
    assert(segment !== undefined, 'the file to fence must be a segment');
    try {
      // The whole content is passed as the header, so `create` adds no zeros.
      await this.close(await this.create({ type: 'create', segment, sizeBytes: bytes.length, header: bytes }));
    } catch (error) {
      if (!isNoSpace(error)) throw error;
    }
  }

  /** Executes and syncs one of the file operations with which replay repairs the end of the log. */
  async applyRepair(step: RepairStep): Promise<void> {
    if (step.type === 'remove') return this.remove(step.segment);
    const fd = step.type === 'create' ? await this.create(step) : await this.open(step.segment);
    try {
      if (step.type === 'write') await this.#writeSyncedAsync(fd, step.bytes, step.offset);
    } finally {
      await this.close(fd);
    }
  }

  /** Removes a segment's file durably. */
  async remove(segment: number): Promise<void> {
    await this.assertOwned();
    await this.#unlink(this.path(segment));
    await this.syncDirectory();
  }

  /** Makes the creation and removal of files durable. */
  async syncDirectory(): Promise<void> {
    try {
      this.#directoryFd ??= await promisify(this.#calls.open)(this.directory, directorySyncFlag, 0);
      await promisify(this.#calls.fsync)(this.#directoryFd);
    } catch (error) {
      ignoreUnsupportedDirectorySync(error);
    }
  }

  async closeDirectory(): Promise<void> {
    const fd = this.#directoryFd;
    this.#directoryFd = undefined;
    if (fd !== undefined) await this.close(fd);
  }

  /** Writes and syncs all of `bytes`. This is the WAL's hot path, so it uses callbacks instead of promises. */
  writeSynced(fd: number, bytes: Buffer, position: number, done: SyscallCallback): void {
    const writeFrom = (offset: number): void => {
      this.#calls.write(fd, bytes, offset, bytes.length - offset, position + offset, (error, written) => {
        if (error) done(error);
        else if (written <= 0) done(new Error('the write made no progress'));
        else if (offset + written < bytes.length) writeFrom(offset + written);
        // Where no sync is needed, `durableWriteFlag` has made the write itself durable.
        else if (needsSyncAfterWrite) this.#calls.fsync(fd, done);
        else done();
      });
    };
    writeFrom(0);
  }

  /** Closes a descriptor. Its data was synced before, so an error here does not matter. */
  close(fd: number): Promise<void> {
    return new Promise((resolve) => this.#calls.close(fd, () => resolve()));
  }

  #unlink(path: string): Promise<void> {
    return retryWhileInUse(() => promisify(this.#calls.unlink)(path));
  }

  #writeSyncedAsync(fd: number, bytes: Buffer, position: number): Promise<void> {
    return promisify(this.writeSynced).call(this, fd, bytes, position);
  }
}
