/** Finds the process that holds a lock on a file, without keeping the lock. */
import { execFile, spawnSync } from 'node:child_process';
import { open, stat } from 'node:fs/promises';
import { readKernelFile } from './proc.ts';

/** As in /proc/locks: `fcntl` or `flock`. */
type LockKind = 'POSIX' | 'FLOCK';

const programTimeoutMs = 10_000;

/** The locking PID; undefined if none is visible. `expectedPid`: the one that last recorded itself as the holder. */
export async function lockingProcess(path: string, kind: LockKind, expectedPid?: string): Promise<string | undefined> {
  if (process.platform === 'linux') return findInLockTable(path, kind, expectedPid);
  if (process.platform === 'win32') return (await isOpenExclusively(path)) ? expectedPid : undefined;
  return findWithLsof(path);
}

/**
 * Whether any process on this machine, in any container, has an exclusive `flock` on the file. Node has no such call,
 * so the program `flock` takes a shared lock for a moment. Returns false if that program is missing or fails.
 */
export async function isFlocked(path: string): Promise<boolean> {
  if (process.platform !== 'linux') return false;
  const file = await open(path).catch(() => undefined);
  if (file === undefined) return false;
  const { status, stderr } = spawnSync('flock', ['-n', '-s', '3'], {
    stdio: ['ignore', 'ignore', 'pipe', file.fd],
    timeout: programTimeoutMs,
  });
  await file.close();
  // BusyBox exits with 1 for other errors too, but then prints a message.
  return status === 1 && stderr.length === 0;
}

/**
 * Searches /proc/locks, which omits the locks of other containers. On btrfs and overlayfs its device number differs
 * from that of `stat`, so a lock on the same inode also matches if `expectedPid` holds it.
 */
async function findInLockTable(path: string, kind: LockKind, expectedPid?: string): Promise<string | undefined> {
  const file = await stat(path).catch(() => undefined);
  if (file === undefined) return undefined;
  const fileDevice = [(file.dev >>> 8) & 0xfff, (file.dev & 0xff) | ((file.dev >>> 12) & 0xfff00)]
    .map((part) => part.toString(16).padStart(2, '0'))
    .join(':');
  const locks = readKernelFile('/proc/locks').matchAll(/^\d+: (\w+) .* (\d+) ([\da-f]+:[\da-f]+):(\d+) /gm);
  for (const [, lockKind, pid, device, inode] of locks) {
    if (lockKind === kind && inode === String(file.ino) && (device === fileDevice || pid === expectedPid)) return pid;
  }
  return undefined;
}

/** On Windows, LevelDB locks a file by opening it without sharing. */
async function isOpenExclusively(path: string): Promise<boolean> {
  try {
    await (await open(path)).close();
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EBUSY';
  }
}

/** macOS does not list locks, so any process that has the file open counts. */
function findWithLsof(path: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    execFile('lsof', ['-t', '--', path], { timeout: programTimeoutMs }, (_, pids) => resolve(/^\d+/.exec(pids)?.[0]));
  });
}
