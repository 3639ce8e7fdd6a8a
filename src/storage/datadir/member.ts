/**
 * Creates a member's directory atomically, marks it as permanently unusable, and removes obsolete generations.
 * Invariants: S1 (acknowledged writes survive power loss), S6 (wrong data directories are rejected).
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { baseDataFormat } from '../../base/data-format.ts';
import type { Membership } from '../../core/raft/confchange/membership.ts';
import type { LogBase, WriteGroup } from '../../core/raft/entry.ts';
import { renamePath, syncDirectory, syncDirectoryBlocking } from '../../platform/files.ts';
import { Scheduler } from '../../platform/scheduler.ts';
import type { DiskBackend } from '../backend/backend.ts';
import { createBackend } from '../backend/open.ts';
import { makeDirectory, noHook, type OwnershipCheck, removeTree, type StepHook } from '../fs/durable.ts';
import { FsWal, type WalProvider } from '../wal/fs-wal.ts';
import { DataDirError, fileSystemError, isSyscallError } from './error.ts';
import { type BootId, type MemberKey, parseIdentity, writeIdentity } from './identity.ts';
import { type DisownCause, memberExists } from './inspect.ts';
import { KnownBoots } from './known-boots.ts';
import { writeMembers } from './members-file.ts';
import { type DataPaths, generationPaths, type MemberPaths, memberPaths, parseGenerationName } from './paths.ts';

const firstGeneration = 1;
const emptyBase: LogBase = { index: 0, term: 0 };

export interface CreateMemberOptions {
  readonly identity: MemberKey;
  /** The same members as in `initial`, if that has any. */
  readonly membership: Membership;
  /** The WAL's first write: the hard state and entry 1, the initial configuration. Empty for a member that joins. */
  readonly initial: WriteGroup;
  /** The base of the log, if it does not begin at index 1. `fill` must then write a backend that ends there. */
  readonly base?: LogBase;
  readonly fill?: (backend: DiskBackend) => Promise<void>;
  /** The data format that the records from `fill` need. */
  readonly dataFormat?: number;
  /** Writes further files of the member. */
  readonly addFiles?: (files: MemberPaths) => Promise<void>;
  readonly walProvider?: WalProvider;
  readonly hook?: StepHook;
}

/**
 * Creates a member's directory atomically: builds it under another name and renames it once all of it is on disk. So a
 * crash leaves either no member or a complete one, and a missing IDENTITY always means damage.
 */
export async function createMember(paths: DataPaths, options: CreateMemberOptions): Promise<void> {
  const { initial, base = emptyBase, dataFormat = baseDataFormat, walProvider = FsWal, hook = noHook } = options;
  if (await memberExists(paths)) {
    throw new DataDirError('foreign', paths.member, 'already holds a member; start it, or use another --data-dir');
  }
  const owner = { ...options.identity, generation: firstGeneration };
  try {
    await removeTree(paths.memberNew);
    await makeDirectory(paths.memberNew);
    const generation = generationPaths(paths.memberNew, firstGeneration);
    await makeDirectory(generation.directory);
    hook('make log');
    const wal = await walProvider.create(generation.log, { identity: owner, base, initial });
    await wal.close();
    hook('make backend');
    const backend = await createBackend(generation.backend, owner, new Scheduler());
    try {
      await options.fill?.(backend);
    } finally {
      await backend.close();
    }
    const files = memberPaths(paths.memberNew);
    hook('make PEERS');
    await KnownBoots.create(files.peers);
    hook('make MEMBERS');
    await writeMembers(files.members, options.membership);
    await options.addFiles?.(files);
    hook('make IDENTITY');
    await writeIdentity(files.identity, { ...owner, dataFormat, boot: 0, bootToken: 0n });
    hook('name the member');
    await renamePath(paths.memberNew, paths.member);
    hook('sync the name');
    await syncDirectory(paths.root);
  } catch (error) {
    throw isSyscallError(error) ? fileSystemError(paths.root, 'create a member in it', error) : error;
  }
}

/**
 * Writes the DISOWNED file, so that this directory never rejoins its cluster. Otherwise, restarts by a supervisor would
 * raise the boot counter of a stale copy above any that the peers have seen (S6), and a snapshot could replace a
 * diverged history (R17). It is synchronous, because the process may be about to exit.
 *
 * `bootId` is undefined before this process has booted. Returns false without writing unless IDENTITY records that
 * boot: where locks are unreliable, another process may have taken over.
 */
export function disownMember(
  paths: DataPaths,
  reason: string,
  bootId: BootId | undefined,
  cause: DisownCause = 'stale',
): boolean {
  const files = memberPaths(paths.member);
  if (bootId === undefined) return false;
  const found = parseIdentity(files.identity, readFileSync(files.identity));
  if (found.boot !== bootId.boot || found.bootToken !== bootId.bootToken) return false;
  const text = cause === 'stale' ? `${reason}\n` : `${reason}\n${cause}\n`;
  writeFileSync(files.disowned, text, { mode: 0o600, flush: true });
  syncDirectoryBlocking(paths.member);
  return true;
}

/** Removes all generations but the given one: snapshots that were not installed, and generations replaced by one. */
export async function removeOtherGenerations(
  member: string,
  generation: number,
  assertOwned: OwnershipCheck,
): Promise<string[]> {
  const removed: string[] = [];
  for (const name of await readdir(member)) {
    const found = parseGenerationName(name);
    if (found === undefined || found === generation) continue;
    await assertOwned();
    await removeTree(join(member, name));
    removed.push(join(member, name));
  }
  return removed;
}
