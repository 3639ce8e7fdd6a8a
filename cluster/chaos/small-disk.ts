/** Mounts a small file system for one member and fills it up. Mounting requires root. */
import { execFileSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { MemberProcess } from '../launcher/member-process.ts';

const mebibyte = 1024 * 1024;
/** Enough for the WAL and a small state. */
const sizeMebibytes = 384;
const fullMs = 5_000;

/** Mounts a small tmpfs at `path`. Returns the reason if that is not possible. */
export function mountSmallDisk(path: string): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'only root may mount a small disk';
  mkdirSync(path, { recursive: true });
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${sizeMebibytes}m`, 'tmpfs', path], { stdio: 'pipe' });
    return undefined;
  } catch (error) {
    return `no small disk can be mounted here: ${String(error).split('\n')[0]}`;
  }
}

/** Unmounts the disk, even if it is in use. */
export function unmount(path: string): void {
  execFileSync('umount', ['-l', path], { stdio: 'pipe' });
}

/** Fills the small disk at `path`, and returns the file that does so. */
export function writeBallast(path: string): string {
  const ballast = join(path, 'ballast');
  const file = openSync(ballast, 'w');
  try {
    for (let left = 2 * sizeMebibytes; left > 0; left--) writeSync(file, Buffer.alloc(mebibyte));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  } finally {
    closeSync(file);
  }
  return ballast;
}

/** Fills a member's disk for a few seconds. The member must recover by itself. */
export async function fillDisk(member: MemberProcess): Promise<void> {
  const ballast = writeBallast(member.dataDir);
  for (const endMs = performance.now() + fullMs; performance.now() < endMs && member.running;) await pause(50);
  rmSync(ballast);
  if (!member.running) throw new Error(`${member.name} exited on a full disk`);
}
