/**
 * Replaces a small file atomically. Owns the order of write, sync, rename and directory sync (S1), also between two processes that share a
 * directory where locks do not hold (S6).
 *
 * Each writer makes a draft of its own, removes all other drafts, asks its guard, and renames. Of two writers, the one whose draft comes
 * later either removes the other's, whose rename then fails, or its guard sees what the other has written. So a process may be suspended
 * at any step, and never overwrites what was written meanwhile unless its guard allows it.
 */
import { randomBytes } from 'node:crypto';
import { open, readdir, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { removePath, renamePath, syncDirectory } from '../platform/files.ts';
import { type Guard, isNotThere, noSeam, type StepSeam } from './durable.ts';

export interface Replacing {
  readonly guard?: Guard | undefined;
  readonly seam?: StepSeam | undefined;
}

/** A process that has lost the directory may remove a draft of the owner's. Only a guard tells which of the two may try again. */
const draftsMax = 3;

/** After a crash the file holds the old text or the new one, never a part. Resolves when the new text would survive power loss. */
export async function replaceFile(path: string, text: string, replacing: Replacing = {}): Promise<void> {
  const { guard, seam = noSeam } = replacing;
  for (let left = guard === undefined ? 0 : draftsMax - 1; ; left--) {
    await guard?.();
    const draft = await writeDraft(path, text, seam);
    await removeOtherDrafts(path, draft);
    await guard?.();
    seam('rename');
    try {
      await renamePath(draft, path);
      break;
    } catch (error) {
      if (left === 0 || !isNotThere(error)) throw error;
    }
  }
  seam('sync directory of renamed file');
  await syncDirectory(dirname(path));
}

async function writeDraft(path: string, text: string, seam: StepSeam): Promise<string> {
  const draft = `${path}.new-${randomBytes(8).toString('hex')}`;
  seam('write new file');
  const handle = await open(draft, 'wx', 0o600);
  try {
    await handle.writeFile(text);
    seam('sync new file');
    await handle.sync();
  } catch (error) {
    // On a full disk, each try would leave one.
    await rm(draft).catch(() => undefined);
    throw error;
  } finally {
    await handle.close();
  }
  return draft;
}

/** Also those of a crash, and of older releases, whose names end in `.new`. */
async function removeOtherDrafts(path: string, draft: string): Promise<void> {
  const isOther = (name: string): boolean => name.startsWith(`${basename(path)}.new`) && name !== basename(draft);
  for (const name of (await readdir(dirname(path))).filter(isOther)) await removePath(join(dirname(path), name));
}
