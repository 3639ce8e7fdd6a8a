/**
 * Ensures one process per data directory. Owns the lock, which is taken before anything else in the directory is opened (S6).
 *
 * Node has no `flock`. But LevelDB takes a kernel lock on the file LOCK of each store it opens (fcntl, plus its own table for a second open
 * in the same process), and the kernel releases it when the process ends, however it ends. So the lock is an empty LevelDB store: there is
 * no stale lock after `kill -9`, and no process id to mistake for another's. A file beside it names the holder, only for messages.
 *
 * The lock is as reliable as fcntl: it works between processes and containers of one machine, on a local disk. On a network file system
 * other machines may not see it, a client that loses contact loses it silently, and a dead machine may keep it. A second process is
 * possible there, so `disownMember` checks the owner before it marks a directory.
 */

import { readdir, realpath, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Level } from 'level';
import { removePath } from '../platform/files.ts';
import { DataDirError, fileSystemError } from './data-dir-error.ts';
import type { DataPaths } from './data-paths.ts';
import { makeDirectory } from './durable.ts';
import { levelTrouble } from './level-trouble.ts';
import { holderPath, holderText, holderWords, lastHolder } from './lock-holder.ts';

/**
 * Locks of this process, by real path. The kernel drops a process's fcntl lock when the process closes *any* descriptor of the file, as
 * LevelDB does when it refuses a second open. So a second attempt in this process must fail earlier.
 */
const held = new Set<string>();

/** The right to use a data directory, until `release` or the end of the process. */
export interface DataDirLock {
  release(): Promise<void>;
}

/**
 * Locks the data directory, and creates it if it is missing. Throws a refusal in one line if another process has it, or if the directory is
 * unusable.
 */
export async function lockDataDir(paths: DataPaths): Promise<DataDirLock> {
  try {
    await makeDirectory(paths.lock);
  } catch (error) {
    throw fileSystemError(paths.root, 'use the data directory', error);
  }
  const path = await realpath(paths.lock);
  if (held.has(path)) throw inUse(paths, holderText());
  held.add(path);
  try {
    const store = await takeLock(paths, true);
    await writeFile(holderPath(paths), `${holderText()}\n`, { mode: 0o600 });
    return {
      async release(): Promise<void> {
        await store.close();
        held.delete(path);
      },
    };
  } catch (error) {
    held.delete(path);
    throw error;
  }
}

async function takeLock(paths: DataPaths, mayClear: boolean): Promise<Level> {
  const store = new Level(paths.lock, { createIfMissing: true });
  try {
    await store.open();
    return store;
  } catch (error) {
    const { kind, text } = levelTrouble(error);
    if (kind === 'locked') throw inUse(paths, await lastHolder(paths), error);
    if (kind === 'fileSystem' || !mayClear)
      throw fileSystemError(paths.lock, `lock the data directory: ${text}`, error);
    await clearLockStore(paths.lock);
    return takeLock(paths, false);
  }
}

function inUse(paths: DataPaths, holder: string, cause?: unknown): DataDirError {
  const text = `in use by ${holderWords(holder)}; stop it, or use another --data-dir`;
  return new DataDirError('locked', paths.root, text, cause);
}

/**
 * Clears a damaged store, which has no content. Keeps the file that carries the kernel's lock: its holder keeps the lock, and needs no
 * other file.
 */
async function clearLockStore(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    if (name !== 'LOCK') await removePath(join(directory, name));
  }
}
