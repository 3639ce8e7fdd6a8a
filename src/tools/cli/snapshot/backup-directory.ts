/** A directory of timestamped snapshots with a retention limit. Files with other names are never touched. */
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../../platform/files.ts';
import { readOrigin, snapshotError } from './contents.ts';

const backupName = /^leasehold-\d{8}T\d{6}Z\.db(\.part)?$/;

export interface Rotation {
  readonly deleted: readonly string[];
  /** Backups from before the cluster was founded again or restored, and unreadable ones. They are never deleted. */
  readonly foreign: readonly string[];
}

/** Calls `save` with a new file name, then deletes all but the newest `keep` backups of the same history. */
export async function addBackup(
  directory: string,
  keep: number,
  save: (file: string) => Promise<void>,
): Promise<Rotation> {
  const file = join(directory, `leasehold-${new Date().toISOString().replace(/[-:]|\.\d+/g, '')}.db`);
  const previous = await prepareDirectory(directory).catch((error: Error) => {
    throw snapshotError(`cannot use the backup directory (${error.message}); name a writable directory`);
  });
  await save(file);
  await syncDirectory(directory);
  const origin = readOrigin(file);
  // The new backup is kept even if the clock has moved backwards.
  const others = previous.filter((other) => other !== file);
  const own = others.filter((other) => origin !== undefined && readOrigin(other) === origin);
  const deleted = own.slice(keep - 1);
  for (const other of deleted) await rm(other, { force: true });
  return { deleted, foreign: others.filter((other) => !own.includes(other)) };
}

/** Creates the directory and removes the partial files of interrupted runs. Returns the backups, newest first. */
async function prepareDirectory(directory: string): Promise<readonly string[]> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const files = (await readdir(directory)).filter((name) => backupName.test(name)).map((name) => join(directory, name));
  for (const file of files) if (file.endsWith('.part')) await rm(file, { force: true });
  return files
    .filter((file) => file.endsWith('.db'))
    .sort()
    .reverse();
}
