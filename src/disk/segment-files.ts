/**
 * Segment files on a real disk: creating them ahead of use, reading and removing them, and the system calls, which tests can make fail.
 * Owns the order of write, sync, rename and directory sync (S1, M21). Knows nothing of groups.
 */
import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { assert } from '../base/assert.ts';
import { walFillBytes } from '../base/limits.ts';
import {
  directorySyncFlag,
  durableWriteFlag,
  ignoreUnsupportedDirectorySync,
  needsSyncAfterWrite,
  retryWhileInUse,
} from '../platform/files.ts';
import { parseSegmentName, segmentName, type WalStep } from '../store/wal-format.ts';
import type { RepairStep } from '../store/wal-repair.ts';

/** Completes a call; `error` is undefined or null on success. */
type CallDone = (error?: Error | null) => void;

/** The system calls whose failure matters. Tests replace single ones: `{ ...realWalCalls, write: … }`. */
export interface WalCalls {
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
  fsync(fd: number, done: CallDone): void;
  rename(from: string, to: string, done: CallDone): void;
  unlink(path: string, done: CallDone): void;
  close(fd: number, done: CallDone): void;
}

/** libuv's calls. */
export const realWalCalls: WalCalls = {
  open: fs.open,
  write: fs.write,
  fsync: fs.fsync,
  rename: fs.rename,
  unlink: fs.unlink,
  close: fs.close,
};

const TEMPORARY_SUFFIX = '.new';

const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC } = fs.constants;

/** The disk, or the user's share of it, is full. */
export function isNoSpace(error: unknown): boolean {
  return error instanceof Error && 'code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT');
}

/** The segment files of one directory. */
export class SegmentFiles {
  readonly directory: string;
  /** Rejects if the directory has another owner by now. No fence holds back what is done by name. */
  guard: () => Promise<void> = () => Promise.resolve();
  readonly #calls: WalCalls;
  /** Descriptor of the directory, open from its first sync on, so that names can be synced even without free descriptors. */
  #names: number | undefined;

  constructor(directory: string, calls: WalCalls) {
    this.directory = directory;
    this.#calls = calls;
  }

  path(segment: number): string {
    return join(this.directory, segmentName(segment));
  }

  /** Names of the segments, ascending. Removes unfinished ones left by an earlier process. */
  async names(): Promise<string[]> {
    const all = await promisify(fs.readdir)(this.directory);
    for (const name of all) {
      const whole = name.endsWith(TEMPORARY_SUFFIX) ? name.slice(0, -TEMPORARY_SUFFIX.length) : '';
      if (parseSegmentName(whole) !== undefined) await this.#unlink(join(this.directory, name));
    }
    return all.filter((name) => parseSegmentName(name) !== undefined).sort();
  }

  read(name: string): Promise<Buffer> {
    return promisify(fs.readFile)(join(this.directory, name));
  }

  /** Opens a segment for writing. */
  open(segment: number): Promise<number> {
    return promisify(this.#calls.open)(this.path(segment), O_RDWR | durableWriteFlag, 0);
  }

  /**
   * Creates a segment: head, `begin`, then zeros. Writes and syncs one piece at a time, so that a sync of the log waits for one piece at
   * most. The file gets its name once all of it is on disk. Resolves to a descriptor for writing. An error leaves at worst an unfinished
   * file, which the next `names` removes.
   */
  async make(creation: WalStep & { readonly type: 'create' }, begin: Buffer = Buffer.alloc(0)): Promise<number> {
    const unfinished = this.path(creation.segment) + TEMPORARY_SUFFIX;
    await this.guard();
    const fd = await promisify(this.#calls.open)(unfinished, O_WRONLY | O_CREAT | O_TRUNC | durableWriteFlag, 0o600);
    try {
      const written = Buffer.concat([creation.head, begin]);
      await this.#writeSynced(fd, written, 0);
      const zeros = Buffer.alloc(walFillBytes);
      for (let at = written.length; at < creation.sizeBytes; at += zeros.length) {
        await this.#writeSynced(fd, zeros.subarray(0, creation.sizeBytes - at), at);
      }
      await promisify(this.#calls.fsync)(fd);
      await this.guard();
      await retryWhileInUse(() => promisify(this.#calls.rename)(unfinished, this.path(creation.segment)));
      await this.syncNames();
      return fd;
    } catch (error) {
      await this.close(fd);
      await this.#unlink(unfinished).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Puts a new file with the same `bytes` in a segment's place. A write that another process has under way, or begins later, then goes to
   * a file without a name. A full disk leaves the segment as it is: a member must be able to start there.
   */
  async fence(name: string, bytes: Buffer): Promise<void> {
    const segment = parseSegmentName(name);
    assert(segment !== undefined, 'a segment is fenced');
    try {
      await this.close(await this.make({ type: 'create', segment, sizeBytes: bytes.length, head: bytes }));
    } catch (error) {
      if (!isNoSpace(error)) throw error;
    }
  }

  /** Carries out one step of a repair, synced. */
  async carryOut(step: RepairStep): Promise<void> {
    if (step.type === 'remove') return this.remove(step.segment);
    const fd = step.type === 'create' ? await this.make(step) : await this.open(step.segment);
    try {
      if (step.type === 'write') await this.#writeSynced(fd, step.bytes, step.offset);
    } finally {
      await this.close(fd);
    }
  }

  /** Removes a segment's file durably. */
  async remove(segment: number): Promise<void> {
    await this.guard();
    await this.#unlink(this.path(segment));
    await this.syncNames();
  }

  /** Makes created and removed names durable. */
  async syncNames(): Promise<void> {
    try {
      this.#names ??= await promisify(this.#calls.open)(this.directory, directorySyncFlag, 0);
      await promisify(this.#calls.fsync)(this.#names);
    } catch (error) {
      ignoreUnsupportedDirectorySync(error);
    }
  }

  /** Closes the directory's descriptor. */
  async closeNames(): Promise<void> {
    const names = this.#names;
    this.#names = undefined;
    if (names !== undefined) await this.close(names);
  }

  /** Writes all of `bytes`, synced. The log's hot path: callbacks, as a promise costs a turn of the loop's queue. */
  writeSynced(fd: number, bytes: Buffer, position: number, done: CallDone): void {
    const writeFrom = (offset: number): void => {
      this.#calls.write(fd, bytes, offset, bytes.length - offset, position + offset, (error, written) => {
        if (error !== null && error !== undefined) done(error);
        else if (written <= 0) done(new Error('the disk took no byte'));
        else if (offset + written < bytes.length) writeFrom(offset + written);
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

  #writeSynced(fd: number, bytes: Buffer, position: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.writeSynced(fd, bytes, position, (error) => (error ? reject(error) : resolve()));
    });
  }
}
