/**
 * Identifies the member in a data directory without locking or changing it. Rejects a directory that is damaged, is in
 * a newer format, belongs to etcd, or awaits a migration. Invariants: S6 (wrong data directories are rejected).
 */
import { join } from 'node:path';
import type { Membership } from '../../core/raft/confchange/membership.ts';
import { pathExists, readIfExists } from '../fs/durable.ts';
import { DataDirError, fileSystemError, isSyscallError, supersededRemedy, withoutAdvice } from './error.ts';
import { type Identity, readIdentity } from './identity.ts';
import { readMembers } from './members-file.ts';
import { checkNotMigrating } from './migration-marker.ts';
import { type DataPaths, memberPaths } from './paths.ts';

/**
 * A DISOWNED file keeps this directory from ever rejoining its cluster. Its first line is the reason, and its second
 * line the cause unless that is `stale`. Only a member whose history has `diverged` still starts, so that its data can
 * be saved.
 */
export type DisownCause = 'stale' | 'removed' | 'diverged';
const removedRemedy =
  'to rejoin, add it as a new member, with an empty --data-dir (in Kubernetes, delete its volume claim)';

/** The member that owns a directory. */
export interface ExistingMember {
  readonly identity: Identity;
  /** From the file MEMBERS; undefined without one, as in directories of data format 1. */
  readonly membership: Membership | undefined;
  /** How this member's history conflicts with its cluster's, if it does (R17). */
  readonly divergence?: string | undefined;
}

/** The member in the data directory, if any. Throws a `DataDirError` if it must not be started. */
export async function inspectDataDir(paths: DataPaths): Promise<ExistingMember | undefined> {
  try {
    if (await pathExists(paths.member)) return await inspectMember(paths.member);
    await checkNotMigrating(paths);
    return undefined;
  } catch (error) {
    throw isSyscallError(error) ? fileSystemError(paths.root, 'read the data directory', error) : error;
  }
}

/** What a data directory holds: a member, nothing, or data that must not be started, for the reason in the error. */
export type FoundData = ExistingMember | undefined | DataDirError;

export async function findData(paths: DataPaths): Promise<FoundData> {
  return await inspectDataDir(paths).catch((error: unknown) => {
    if (error instanceof DataDirError) return error;
    throw error;
  });
}

/** Like `inspectDataDir`, for a member's directory that exists. */
export async function inspectMember(directory: string): Promise<ExistingMember> {
  const files = memberPaths(directory);
  const disowned = await readIfExists(files.disowned);
  const [reason = '', cause] = disowned?.toString('utf8').split('\n') ?? [];
  if (disowned !== undefined && cause !== 'diverged') {
    if (cause === 'removed') throw new DataDirError('foreign', files.disowned, `${reason}; ${removedRemedy}`);
    const details = reason === '' ? '' : ` (${withoutAdvice(reason)})`;
    const problem = `this directory is stale: peers have seen another boot of this member${details}`;
    throw new DataDirError('damaged', files.disowned, `${problem}; ${supersededRemedy}`);
  }
  const divergence = disowned === undefined ? undefined : reason;
  return { identity: await readMemberIdentity(directory), membership: await readMembers(files.members), divergence };
}

/** The identity in a member's directory. Throws if it is unreadable, or if the directory is etcd's. */
export async function readMemberIdentity(directory: string): Promise<Identity> {
  await checkNotEtcd(directory);
  return await readIdentity(memberPaths(directory).identity);
}

/** Throws a `DataDirError` if the member's directory is one that etcd has written. */
export async function checkNotEtcd(directory: string): Promise<void> {
  if ((await pathExists(memberPaths(directory).identity)) || !(await pathExists(join(directory, 'snap', 'db')))) return;
  const text =
    'this is a data directory of etcd; use another --data-dir, which `leasehold restore` can fill from this one';
  throw new DataDirError('foreign', directory, text);
}

export async function memberExists(paths: DataPaths): Promise<boolean> {
  try {
    return await pathExists(paths.member);
  } catch (error) {
    throw fileSystemError(paths.root, 'read the data directory', error);
  }
}
