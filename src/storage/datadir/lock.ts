/**
 * Allows only one process per data directory. The lock is taken before anything else in the directory is opened.
 *
 * Node has no `flock`. But LevelDB takes a kernel lock on the file LOCK of each store it opens (fcntl, plus its own
 * table for a second open in the same process), and the kernel releases it when the process ends, however it ends. So
 * the lock is an empty LevelDB store: there is no stale lock after `kill -9`, and no process id to mistake for
 * another's. A file beside it names the holder, only for messages.
 *
 * The lock is as reliable as fcntl: it works between processes and containers of one machine, on a local disk. On a
 * network file system other machines may not see it, a client that loses contact loses it silently, and a dead machine
 * may keep it. A second process is possible there, so `disownMember` checks for one before it marks a directory as
 * permanently unusable.
 * Invariants: S6 (wrong data directories are rejected).
 */

import { type FileHandle, open, readdir, realpath, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Level } from 'level';
import { removePath } from '../../platform/files.ts';
import { classifyBackendError } from '../backend/errors.ts';
import { makeDirectory } from '../fs/durable.ts';
import { DataDirError, fileSystemError } from './error.ts';
import { describeHolder, holderPath, holderText, readLastHolder } from './lock-holder.ts';
import type { DataPaths } from './paths.ts';

/**
 * Locks of this process, by real path. The kernel drops a process's fcntl lock when the process closes *any* descriptor
 * of the file, as LevelDB does when it rejects a second open. So a second attempt in this process must fail earlier.
 */
const heldLocks = new Set<string>();

/** The right to use a data directory, until `release` or the end of the process. */
export interface DataDirLock {
  /**
   * Creates and locks the directory again if it was deleted. One that was moved or unmounted, perhaps on purpose, is
   * left alone.
   */
  restore(): Promise<void>;
  release(): Promise<void>;
}

/** Locks the data directory, creating it if necessary. Throws a `DataDirError` if it is in use or unusable. */
export async function lockDataDir(paths: DataPaths): Promise<DataDirLock> {
  try {
    await makeDirectory(paths.lock);
  } catch (error) {
    throw fileSystemError(paths.root, 'use the data directory', error);
  }
  const path = await realpath(paths.lock);
  if (heldLocks.has(path)) throw inUseError(paths, holderText());
  heldLocks.add(path);
  try {
    let held = await holdLock(paths);
    return {
      async restore(): Promise<void> {
        if ((await held.directory?.stat())?.nlink !== 0) return;
        const { store, directory } = held;
        await store.close();
        await makeDirectory(paths.lock);
        held = await holdLock(paths);
        await directory?.close();
      },
      async release(): Promise<void> {
        await held.store.close();
        await held.directory?.close();
        heldLocks.delete(path);
      },
    };
  } catch (error) {
    heldLocks.delete(path);
    throw error;
  }
}

/** The open directory has no links once it is deleted. Windows may not open it, but cannot delete it either. */
async function holdLock(
  paths: DataPaths,
): Promise<{ readonly store: Level; readonly directory: FileHandle | undefined }> {
  const store = await takeLock(paths);
  await writeFile(holderPath(paths), `${holderText()}\n`, { mode: 0o600 });
  return { store, directory: await open(paths.lock).catch(() => undefined) };
}

async function takeLock(paths: DataPaths, { mayReset = true } = {}): Promise<Level> {
  const store = new Level(paths.lock, { createIfMissing: true });
  try {
    await store.open();
    return store;
  } catch (error) {
    const { kind, text } = classifyBackendError(error);
    if (kind === 'locked') throw inUseError(paths, await readLastHolder(paths), error);
    if (kind === 'fileSystem' || !mayReset) {
      throw fileSystemError(paths.lock, `lock the data directory: ${text}`, error);
    }
    await resetLockStore(paths.lock);
    return takeLock(paths, { mayReset: false });
  }
}

function inUseError(paths: DataPaths, holder: string, cause?: unknown): DataDirError {
  const text = `in use by ${describeHolder(holder)}; stop it, or use another --data-dir`;
  return new DataDirError('locked', paths.root, text, cause);
}

/**
 * Resets a damaged lock database, which holds no data. The LOCK file is kept, so that a process that holds the lock
 * does not lose it.
 */
async function resetLockStore(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    if (name !== 'LOCK') await removePath(join(directory, name));
  }
}
