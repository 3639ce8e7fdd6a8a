/**
 * Replaces a small file atomically: write, sync, rename, sync the directory. This is safe even if two processes share
 * the directory because locks are unreliable.
 *
 * Each writer creates its own temporary file, removes all others, calls `assertOwned`, and renames. The later of two
 * writers either removes the other's temporary file, whose rename then fails, or its `assertOwned` sees what the other
 * wrote. A process that is suspended at any step therefore never overwrites newer contents without that check.
 * Invariants: S1 (acknowledged writes survive power loss), S6 (wrong data directories are rejected).
 */
import { randomBytes } from 'node:crypto';
import { open, readdir, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { removePath, renamePath, syncDirectory } from '../../platform/files.ts';
import { noHook, type OwnershipCheck, type StepHook } from './durable.ts';
import { isNotFoundError } from './errors.ts';

export interface ReplaceOptions {
  readonly assertOwned?: OwnershipCheck | undefined;
  readonly hook?: StepHook | undefined;
  /** Called before each attempt to rename. After a later error, the file may hold either text. */
  readonly beforeRename?: (() => void) | undefined;
}

/**
 * A process that has lost the directory may remove the owner's temporary file, so that the owner's rename fails. A
 * writer retries only if it has `assertOwned`, which confirms that it is the owner.
 */
const attemptsMax = 3;

/**
 * After a crash the file holds the old text or the new one, never a part. Resolves when the new text would survive
 * power loss.
 */
export async function replaceFile(path: string, text: string, options: ReplaceOptions = {}): Promise<void> {
  const { assertOwned, hook = noHook } = options;
  for (let retriesLeft = assertOwned === undefined ? 0 : attemptsMax - 1; ; retriesLeft--) {
    await assertOwned?.();
    const tempPath = await writeTempFile(path, text, hook);
    await removeOtherTempFiles(path, tempPath);
    await assertOwned?.();
    hook('rename');
    options.beforeRename?.();
    try {
      await renamePath(tempPath, path);
      break;
    } catch (error) {
      if (retriesLeft === 0 || !isNotFoundError(error)) throw error;
    }
  }
  hook('sync directory of renamed file');
  await syncDirectory(dirname(path));
}

async function writeTempFile(path: string, text: string, hook: StepHook): Promise<string> {
  const tempPath = `${path}.new-${randomBytes(8).toString('hex')}`;
  hook('write new file');
  const handle = await open(tempPath, 'wx', 0o600);
  try {
    await handle.writeFile(text);
    hook('sync new file');
    await handle.sync();
  } catch (error) {
    // On a full disk, every attempt would otherwise leave a file behind.
    await rm(tempPath).catch(() => undefined);
    throw error;
  } finally {
    await handle.close();
  }
  return tempPath;
}

/** This includes files left by a crash, and those of older releases, whose names end in `.new`. */
async function removeOtherTempFiles(path: string, tempPath: string): Promise<void> {
  const isOther = (name: string): boolean => name.startsWith(`${basename(path)}.new`) && name !== basename(tempPath);
  for (const name of (await readdir(dirname(path))).filter(isOther)) await removePath(join(dirname(path), name));
}
