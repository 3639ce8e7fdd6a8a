/**
 * Creates and tidies a member's directory. Owns the atomic creation at a first boot, the difference between a fresh directory and one that
 * lost data, and the removal of generations that are uncommitted or replaced. Invariants: S1, S6.
 */
import { closeSync, fsyncSync, openSync, readFileSync, writeSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { oldestDataFormat } from '../base/data-format.ts';
import { renamePath, syncDirectory, syncDirectoryBlocking } from '../platform/files.ts';
import type { LogBase, WriteGroup } from '../store/entry.ts';
import type { Membership } from '../store/membership.ts';
import { DataDirError, fileSystemError, isFileSystemAnswer } from './data-dir-error.ts';
import { type DataPaths, generationOfName, generationPaths, memberPaths } from './data-paths.ts';
import type { DiskImage } from './disk-image.ts';
import { type Guard, isThere, makeDirectory, noSeam, removeTree, type StepSeam } from './durable.ts';
import { fsLogDisk } from './fs-log-disk.ts';
import { type Identity, type MemberKey, parseIdentity, writeIdentity } from './identity.ts';
import { createImage } from './image-directory.ts';
import { KnownBoots } from './known-boots.ts';
import type { LogDisk } from './log-disk.ts';
import { writeMembers } from './members-file.ts';
import { removedMark } from './resident.ts';

const firstGeneration = 1;
const emptyBase: LogBase = { index: 0, term: 0 };

/** A new member's initial data. */
export interface Creation {
  readonly identity: MemberKey;
  /** The same members as in `initial`, if that has any. */
  readonly membership: Membership;
  /** The first write group: the hard state and entry 1, the initial configuration. Empty for a member that joins. */
  readonly initial: WriteGroup;
  /** Where the log begins, if not at its first entry: `fill` then writes an image that ends there. */
  readonly base?: LogBase;
  readonly fill?: (image: DiskImage) => Promise<void>;
  /** What that image needs. */
  readonly dataFormat?: number;
  readonly logs?: LogDisk;
  readonly seam?: StepSeam;
}

/** Whether the data directory holds a member. If not, the caller asks the peers before it creates one. */
export async function memberExists(paths: DataPaths): Promise<boolean> {
  try {
    return await isThere(paths.member);
  } catch (error) {
    throw fileSystemError(paths.root, 'look into the data directory', error);
  }
}

/**
 * Creates a member's directory atomically: builds it under another name and renames it once all of it is on disk. So a crash leaves either
 * no member or a complete one, and a missing IDENTITY always means damage.
 */
export async function createMember(paths: DataPaths, creation: Creation): Promise<void> {
  const seam = creation.seam ?? noSeam;
  if (await memberExists(paths)) {
    throw new DataDirError('foreign', paths.member, 'already holds a member; start it, or use another --data-dir');
  }
  const owner = { ...creation.identity, generation: firstGeneration };
  try {
    await removeTree(paths.memberNew);
    await makeDirectory(paths.memberNew);
    const generation = generationPaths(paths.memberNew, firstGeneration);
    await makeDirectory(generation.directory);
    seam('make log');
    const wal = await (creation.logs ?? fsLogDisk()).create(
      generation.log,
      owner,
      creation.base ?? emptyBase,
      creation.initial,
    );
    await wal.close();
    seam('make image');
    const image = await createImage(generation.image, owner);
    try {
      await creation.fill?.(image);
    } finally {
      await image.close();
    }
    const files = memberPaths(paths.memberNew);
    seam('make PEERS');
    await KnownBoots.create(files.peers);
    seam('make MEMBERS');
    await writeMembers(files.members, creation.membership);
    seam('make IDENTITY');
    await writeIdentity(files.identity, {
      ...owner,
      dataFormat: creation.dataFormat ?? oldestDataFormat,
      boot: 0,
      bootToken: 0n,
    });
    seam('name the member');
    await renamePath(paths.memberNew, paths.member);
    seam('sync the name');
    await syncDirectory(paths.root);
  } catch (error) {
    throw isFileSystemAnswer(error) ? fileSystemError(paths.root, 'make a member in it', error) : error;
  }
}

type StartOfOurs = Pick<Identity, 'boot' | 'bootToken'>;

/**
 * Marks this directory so that it never starts again: other members found it to be an older or emptied copy. Without the mark, restarts by
 * a supervisor would raise the boot beyond any that the others have seen (S6). Synchronous, so that the mark exists before the process
 * ends.
 *
 * `start`: this process's own; undefined before the start. If IDENTITY names another start, a second process has taken over the directory,
 * as it can where locks do not hold. Then nothing is marked and the answer is false. `removed`: the member was taken off the list; its
 * directory is no older copy.
 */
export function disownMember(paths: DataPaths, why: string, start: StartOfOurs | undefined, removed = false): boolean {
  const files = memberPaths(paths.member);
  if (start === undefined) return false;
  const found = parseIdentity(files.identity, readFileSync(files.identity));
  if (found.boot !== start.boot || found.bootToken !== start.bootToken) return false;
  const mark = openSync(files.disowned, 'w', 0o600);
  try {
    writeSync(mark, removed ? `${why}\n${removedMark}\n` : `${why}\n`);
    fsyncSync(mark);
  } finally {
    closeSync(mark);
  }
  syncDirectoryBlocking(paths.member);
  return true;
}

/** Removes all generations but the given one: snapshots that were not installed, and generations replaced by one. */
export async function removeOtherGenerations(member: string, generation: number, guard: Guard): Promise<string[]> {
  const removed: string[] = [];
  for (const name of await readdir(member)) {
    const found = generationOfName(name);
    if (found === undefined || found === generation) continue;
    await guard();
    await removeTree(join(member, name));
    removed.push(join(member, name));
  }
  return removed;
}
