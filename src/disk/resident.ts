/**
 * Identifies the member in a data directory, before anything is locked, created or started. Writes nothing. Owns the refusals that this
 * allows: damage, the format of a later release, another program's directory. Invariant: S6.
 */
import { join } from 'node:path';
import type { Membership } from '../store/membership.ts';
import { DataDirError, fileSystemError, isFileSystemAnswer, rejoinRemedy } from './data-dir-error.ts';
import { type DataPaths, memberPaths } from './data-paths.ts';
import { isThere, readIfThere } from './durable.ts';
import { type Identity, readIdentity } from './identity.ts';
import { readMembers } from './members-file.ts';

/** The second line of DISOWNED, if the member was removed from its cluster. */
export const removedMark = 'removed';
const removedRemedy =
  'to have it back, add it as a new member, with an empty --data-dir (in Kubernetes, delete its volume claim)';

/** The member that owns a directory. */
export interface Resident {
  readonly identity: Identity;
  /** From the file MEMBERS; undefined without one, as in directories of release 0.1.0. */
  readonly membership: Membership | undefined;
}

/** The member in the data directory, or undefined if there is none. Throws a `DataDirError` if it must not be started. */
export async function residentOf(paths: DataPaths): Promise<Resident | undefined> {
  try {
    return (await isThere(paths.member)) ? await residentIn(paths.member) : undefined;
  } catch (error) {
    throw isFileSystemAnswer(error) ? fileSystemError(paths.root, 'look into the data directory', error) : error;
  }
}

async function residentIn(directory: string): Promise<Resident> {
  const files = memberPaths(directory);
  const disowned = await readIfThere(files.disowned);
  if (disowned !== undefined) {
    const [why = '', mark] = disowned.toString('utf8').split('\n');
    if (mark === removedMark) throw new DataDirError('foreign', files.disowned, `${why}; ${removedRemedy}`);
    const known = `other members knew a newer start of this one${why === '' ? '' : ` (${why})`}`;
    throw new DataDirError('damaged', files.disowned, `${known}; ${rejoinRemedy}`);
  }
  return { identity: await identityIn(directory), membership: await readMembers(files.members) };
}

/** The identity in a member's directory. Throws if it is unreadable, or if the directory is etcd's. */
export async function identityIn(directory: string): Promise<Identity> {
  const { identity } = memberPaths(directory);
  if (!(await isThere(identity)) && (await isThere(join(directory, 'snap', 'db')))) {
    const text =
      'this is a data directory of etcd; use another --data-dir, which `leasehold restore` can fill from this one';
    throw new DataDirError('foreign', directory, text);
  }
  return await readIdentity(identity);
}
