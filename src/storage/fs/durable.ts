/**
 * Creates and removes directories durably, and reads files that may be missing. Directories have mode 0700 and files
 * 0600, because they hold clients' secrets. Invariants: S1 (acknowledged writes survive power loss).
 */
import { mkdir, readFile, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { removePath, syncDirectory } from '../../platform/files.ts';
import { isNotFoundError } from './errors.ts';

/** Called with a step's name just before the step. Tests throw here to simulate a crash. */
export type StepHook = (step: string) => void;

/** Called before a change to the data directory. Rejects if another process has taken the directory over. */
export type OwnershipCheck = () => Promise<void>;

export type ReadFile = (path: string) => Promise<Buffer>;

export const noHook: StepHook = () => undefined;

/**
 * Durably creates a directory and any missing parents. It works one level at a time, because Node's recursive mkdir
 * loops forever if the file system returns ENOENT below an existing directory (/proc/x).
 */
export async function makeDirectory(directory: string): Promise<void> {
  const path = resolve(directory);
  let ancestor = dirname(path);
  const missing = [path];
  for (; ancestor !== dirname(ancestor) && !(await pathExists(ancestor)); ancestor = dirname(ancestor)) {
    missing.push(ancestor);
  }
  for (const level of missing.reverse()) await mkdirIfMissing(level);
  // Syncs up to the nearest existing parent, and at least one level, as an earlier process may have died before this
  // sync.
  for (let parent = dirname(path); parent.length >= ancestor.length; parent = dirname(parent)) {
    await syncDirectory(parent);
    if (parent === dirname(parent)) return;
  }
}

async function mkdirIfMissing(path: string): Promise<void> {
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    const existing = await stat(path).catch(() => undefined);
    if (existing?.isDirectory() !== true) throw error;
  }
}

/** Durably removes a directory tree, if it exists. */
export async function removeTree(path: string): Promise<void> {
  await removePath(path);
  await syncDirectory(dirname(path));
}

/** The bytes of a file, or undefined if it is missing. Other errors are thrown unchanged. */
export function readIfExists(path: string, read: ReadFile = readFile): Promise<Buffer | undefined> {
  return read(path).catch(ignoreNotFound);
}

export async function pathExists(path: string): Promise<boolean> {
  return (await stat(path).catch(ignoreNotFound)) !== undefined;
}

function ignoreNotFound(error: unknown): undefined {
  if (!isNotFoundError(error)) throw error;
}
