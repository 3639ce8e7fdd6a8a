/**
 * Tells what the file system shows of a directory's past: when it was last written, and whether it is a copy, which may
 * have been put back in place of newer data. The file LOCATION has the directory's birth time and inode number, which a
 * copy does not keep. A copy of a whole disk does.
 * Invariants: S16 (a recovery waits for the TTLs).
 */
import { glob, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfExists } from '../fs/durable.ts';
import { replaceFile } from '../fs/replace-file.ts';
import { type DataPaths, memberPaths } from './paths.ts';

/** Without birth times, Node.js reports 0 or the time of the last change. Both become 0. */
async function describeLocation({ member }: DataPaths): Promise<readonly [birthTime: string, inode: string]> {
  const { birthtimeNs, ctimeNs, ino } = await stat(member, { bigint: true });
  return [String(birthtimeNs === ctimeNs ? 0 : birthtimeNs), String(ino)];
}

/** Some file systems assign other inode numbers at each mount, so those count only without birth times. */
export async function isCopiedDirectory(paths: DataPaths): Promise<boolean> {
  const stored = await readIfExists(memberPaths(paths.member).location);
  if (stored === undefined) {
    await recordLocation(paths);
    return false;
  }
  const [storedBirthTime, storedInode] = stored.toString().trim().split(' ');
  const [birthTime, inode] = await describeLocation(paths);
  return birthTime === '0' || storedBirthTime === '0' ? inode !== storedInode : birthTime !== storedBirthTime;
}

/** The latest modification time of the WAL. Read it before the member is loaded, which may write to the WAL. */
export async function readLastWriteMs({ member }: DataPaths): Promise<number | undefined> {
  const segments = await Array.fromAsync(glob('gen-*/log/*', { cwd: member }), (path) => stat(join(member, path)));
  return segments.length === 0 ? undefined : Math.max(...segments.map(({ mtimeMs }) => mtimeMs));
}

/** Never rejects, so that a member with a full disk starts. The next start tries again. */
export async function recordLocation(paths: DataPaths): Promise<void> {
  await describeLocation(paths)
    .then((location) => replaceFile(memberPaths(paths.member).location, `${location.join(' ')}\n`))
    .catch(() => undefined);
}
