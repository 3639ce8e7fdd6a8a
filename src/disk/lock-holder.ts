/**
 * Finds the holder of a data directory's lock (`lock.ts`): from the files beside it, and from the kernel's list of locks. Takes no lock.
 */
import { readFile, stat, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type { DataPaths } from './data-paths.ts';

const holderName = 'holder';
const kernelName = 'kernel';
const kernelLocks = '/proc/locks';
/** Differs between machines, and between the boots of one. Containers share it. Only Linux has it. */
const kernelId = '/proc/sys/kernel/random/boot_id';

/** The holder's entry about itself. It includes the host, as a process id means little in a container and nothing on a shared disk. */
export function holderText(): string {
  return `${process.pid} ${hostname()}`;
}

/** Path of that entry. */
export function holderPath(paths: DataPaths): string {
  return join(paths.lock, holderName);
}

/** The last holder's entry; empty if there is none. */
export async function lastHolder(paths: DataPaths): Promise<string> {
  return (await textOf(holderPath(paths))).trim();
}

/** Whether the member last ran under this kernel. Only then does the lock prove that its process has ended. */
export async function lastRanHere(paths: DataPaths): Promise<boolean> {
  const [ours, noted] = await Promise.all([textOf(kernelId), textOf(join(paths.lock, kernelName))]);
  return ours !== '' && ours === noted;
}

/** Notes that the member runs under this kernel. Without the note the next start is slower, no more. */
export async function noteRunsHere(paths: DataPaths): Promise<void> {
  await writeFile(join(paths.lock, kernelName), await textOf(kernelId), { mode: 0o600 }).catch(() => undefined);
}

function textOf(path: string): Promise<string> {
  return readFile(path, 'latin1').catch(() => '');
}

/** `process 12 on some-host`, from a holder's entry. */
export function holderWords(holder: string): string {
  const [, pid, host] = /^(\d+)(?: (\S+))?$/.exec(holder) ?? [];
  return pid === undefined ? 'another process' : `process ${pid}${host === undefined ? '' : ` on ${host}`}`;
}

/** The current holder in words; undefined if there is none, or none visible. */
export async function presentHolder(paths: DataPaths): Promise<string | undefined> {
  const holder = await lastHolder(paths);
  const locking = await lockingProcess(join(paths.lock, 'LOCK'), 'POSIX', holder.split(' ')[0]);
  return locking === undefined ? undefined : holderWords(holder);
}

/**
 * Id of the process that has a lock of this kind on a file. Only Linux lists its locks, and a container does not see those of others.
 * btrfs and overlays have another device number there; then `expected`, if given, must be the process.
 */
export async function lockingProcess(
  path: string,
  kind: 'POSIX' | 'FLOCK',
  expected?: string,
): Promise<string | undefined> {
  const [locks, file] = await Promise.all([textOf(kernelLocks), stat(path).catch(() => undefined)]);
  if (file === undefined) return undefined;
  const device = `${hex((file.dev >>> 8) & 0xfff)}:${hex((file.dev & 0xff) | ((file.dev >>> 12) & 0xfff00))}`;
  for (const [, of, pid, on, inode] of locks.matchAll(/^\d+: (\w+) .* (\d+) ([\da-f]+:[\da-f]+):(\d+) /gm))
    if (of === kind && inode === String(file.ino) && (on === device || pid === expected)) return pid;
  return undefined;
}

/** A part of a device number, as the kernel prints it. */
function hex(part: number): string {
  return part.toString(16).padStart(2, '0');
}
