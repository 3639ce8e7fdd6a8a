/**
 * Creates and removes directories durably, and looks for files that may be missing. Owns those syncs (S1). Knows no file names. Directories
 * are 0700 and files 0600, as they hold clients' secrets.
 */
import { mkdir, readFile, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { removePath, syncDirectory } from '../platform/files.ts';

/** Called with a step's name just before the step. Tests throw here to simulate a crash. */
export type StepSeam = (step: string) => void;

/** Rejects if what comes next is no longer this process's to do, as another one has the directory. */
export type Guard = () => Promise<void>;

/** Reads a whole file. */
export type ReadFile = (path: string) => Promise<Buffer>;

/** Does nothing; for production. */
export const noSeam: StepSeam = () => undefined;

/**
 * Creates a directory and its missing parents, durably. An existing one is fine. Goes one level at a time: Node's recursive mkdir loops for
 * ever where a file system answers ENOENT below an existing directory (/proc/x).
 */
export async function makeDirectory(directory: string): Promise<void> {
  const path = resolve(directory);
  let there = dirname(path);
  const missing = [path];
  for (; there !== dirname(there) && !(await isThere(there)); there = dirname(there)) missing.push(there);
  for (const level of missing.reverse()) await makeLevel(level);
  // Syncs up to the nearest existing parent, and at least one level, as an earlier process may have died before this sync.
  for (let named = dirname(path); named.length >= there.length; named = dirname(named)) {
    await syncDirectory(named);
    if (named === dirname(named)) return;
  }
}

async function makeLevel(path: string): Promise<void> {
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    if (!(await isDirectory(path))) throw error;
  }
}

/** Removes a tree durably; a missing one is fine. */
export async function removeTree(path: string): Promise<void> {
  await removePath(path);
  await syncDirectory(dirname(path));
}

/** The bytes of a file, or undefined if it is missing. Other errors are thrown unchanged. */
export async function readIfThere(path: string, read: ReadFile = readFile): Promise<Buffer | undefined> {
  try {
    return await read(path);
  } catch (error) {
    if (isNotThere(error)) return undefined;
    throw error;
  }
}

/** Whether anything is at `path`. */
export async function isThere(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (isNotThere(error)) return false;
    throw error;
  }
}

async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch {
    return false;
  }
}

/** Whether a call failed for a name that is missing. */
export function isNotThere(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'ENOENT';
}
