/**
 * The file MIGRATING records that a migration from etcd has begun and has not created a member yet. Such a directory
 * must not start as an empty one: it would form a new cluster at etcd's addresses, and grant locks that are still held.
 * Once there is a member, the file keeps it from starting until it has met all others, because the newest write of etcd
 * may be on any one of them (docs/decisions/0063). Invariants: S6 (wrong data directories are rejected).
 */
import { writeFile } from 'node:fs/promises';
import { syncDirectory } from '../../platform/files.ts';
import { makeDirectory, pathExists, removeTree } from '../fs/durable.ts';
import { DataDirError } from './error.ts';
import type { DataPaths } from './paths.ts';

/** Creates the marker, unless the directory holds a member. It is empty, so that it needs no free block. */
export async function markMigration(paths: DataPaths): Promise<void> {
  if (await pathExists(paths.member)) return;
  await makeDirectory(paths.root);
  await writeFile(paths.migrating, '', { mode: 0o600, flush: true });
  await syncDirectory(paths.root);
}

export function isMigrating(paths: DataPaths): Promise<boolean> {
  return pathExists(paths.migrating);
}

export function unmarkMigration(paths: DataPaths): Promise<void> {
  return removeTree(paths.migrating);
}

/** Throws a `DataDirError` if a directory without a member has the marker. */
export async function checkNotMigrating(paths: DataPaths): Promise<void> {
  if (!(await isMigrating(paths))) return;
  const problem = '`leasehold restore --migrate` has not completed, so this member has none of the data of etcd';
  const remedy = 'repeat that command until it succeeds; remove this file only to start without that data';
  throw new DataDirError('missing', paths.migrating, `${problem}; ${remedy}`);
}
