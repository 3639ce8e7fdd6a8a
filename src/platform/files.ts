/** File operations that differ between Linux, macOS and Windows: durable writes, directory sync, rename and removal. */

import { closeSync, constants, fsyncSync, openSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorCode } from './error-code.ts';

const isWindows = process.platform === 'win32';

export const hasUnixSockets: boolean = !isWindows;

/**
 * Whether a write is durable only after `fsync`. On Linux, O_DSYNC is enough. Windows has no such flag, and on macOS it
 * leaves the data in the drive's cache, which Node's `fsync` flushes with F_FULLFSYNC.
 */
export const needsSyncAfterWrite: boolean = process.platform !== 'linux';

/** The `open` flag for files whose writes must be durable. See `needsSyncAfterWrite`. */
export const durableWriteFlag: number = needsSyncAfterWrite ? 0 : constants.O_DSYNC;

/** The `open` flag for reads that bypass the page cache. Node supports that only on Linux. */
export const directReadFlag: number = process.platform === 'linux' ? constants.O_DIRECT : 0;

/** The `open` flag for a directory that will be synced. Windows flushes only handles with write access. */
export const directorySyncFlag: number = isWindows ? constants.O_RDWR : constants.O_RDONLY;

/** Rethrows an error from opening or syncing a directory, unless Windows does not support that for the directory. */
export function ignoreUnsupportedDirectorySync(error: unknown): undefined {
  if (!isWindowsError(error, ['EPERM', 'EACCES', 'EISDIR', 'EINVAL', 'ENOTSUP'])) throw error;
}

/** An open directory. A created, renamed or removed entry survives a power failure only after `sync`. */
export interface DirectoryHandle {
  sync(): Promise<void>;
  close(): Promise<void>;
}

export async function openDirectory(path: string): Promise<DirectoryHandle> {
  const handle = await open(path, directorySyncFlag).catch(ignoreUnsupportedDirectorySync);
  return {
    sync: async () => handle?.sync().catch(ignoreUnsupportedDirectorySync),
    close: async () => handle?.close(),
  };
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await openDirectory(path);
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/** The same as `syncDirectory`, for a process that is about to exit. */
export function syncDirectoryBlocking(path: string): void {
  let fd: number | undefined;
  try {
    fd = openSync(path, directorySyncFlag);
    fsyncSync(fd);
  } catch (error) {
    ignoreUnsupportedDirectorySync(error);
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

const inUseRetryMs = 50;
const inUseRetriesMax = 100;

/** Windows cannot replace or remove a file that a reader, such as a virus scanner, has open. Retries for 5 s there. */
export async function retryWhileInUse(operation: () => Promise<void>): Promise<void> {
  for (let retries = 0; ; retries++) {
    try {
      return await operation();
    } catch (error) {
      if (retries === inUseRetriesMax || !isWindowsError(error, ['EPERM', 'EACCES', 'EBUSY', 'ENOTEMPTY'])) throw error;
    }
    await sleep(inUseRetryMs);
  }
}

/** Renames a file or a directory. The caller must have closed all files in a directory. */
export function renamePath(from: string, to: string): Promise<void> {
  return retryWhileInUse(() => rename(from, to));
}

/** Removes a file or a directory tree, if it exists. */
export function removePath(path: string): Promise<void> {
  return retryWhileInUse(() => rm(path, { recursive: true, force: true }));
}

/**
 * Whether a LevelDB error message blames the environment (permissions, space, limits) rather than the stored data.
 * Windows translates its messages, so they cannot be matched reliably. There, every I/O error except a recognized
 * missing file is attributed to the environment, because intact data must never be treated as corrupt.
 */
export function isEnvironmentError(message: string): boolean {
  if (isWindows) return message.startsWith('IO error') && !/cannot find|not found/i.test(message);
  return /permission denied|not permitted|too many open files|no space left|read-only|quota exceeded|cannot allocate/i.test(
    message,
  );
}

function isWindowsError(error: unknown, codes: readonly string[]): boolean {
  return isWindows && codes.includes(errorCode(error));
}

/** File tracers, such as that of Next.js, would copy the folder into a deployment if they saw `tmpdir` imported. */
export function tempDir(): string {
  return process.getBuiltinModule('node:os').tmpdir();
}

/** A folder for temporary files that a reboot does not empty. */
export function lastingTempDir(): string {
  if (isWindows) return tempDir();
  return '/var/tmp';
}
