/** Finds the holder of a data directory's lock, without taking it. A holder names itself in a file beside the lock. */
import { readFile, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { lockingProcess } from '../../platform/file-locks.ts';
import { kernelBootId } from '../../platform/proc.ts';
import type { DataPaths } from './paths.ts';

const kernelName = 'kernel';

/**
 * Identifies this process in the holder file. It includes the host name, because a PID is ambiguous in a container or
 * on a shared disk.
 */
export function holderText(): string {
  return `${process.pid} ${hostname()}`;
}

export function holderPath(paths: DataPaths): string {
  return join(paths.lock, 'holder');
}

export async function readLastHolder(paths: DataPaths): Promise<string> {
  return (await readText(holderPath(paths))).trim();
}

/**
 * Whether the member last ran on this host, with no reboot since. Only then does the lock prove that its process has
 * ended, because locks on a shared disk are unreliable between hosts.
 */
export async function lastRanHere(paths: DataPaths): Promise<boolean> {
  const bootId = kernelBootId();
  return bootId !== '' && bootId === (await readText(join(paths.lock, kernelName)));
}

/**
 * Records the kernel's boot ID for `lastRanHere`. A failure is harmless: the next start then assumes that this process
 * may still be writing, and replaces the newest WAL segments with copies.
 */
export async function recordKernelBoot(paths: DataPaths): Promise<void> {
  await writeFile(join(paths.lock, kernelName), kernelBootId(), { mode: 0o600 }).catch(() => undefined);
}

function readText(path: string): Promise<string> {
  return readFile(path, 'latin1').catch(() => '');
}

/** Formats the contents of the holder file as `process 12 on some-host`. */
export function describeHolder(holder: string): string {
  const [, pid, host] = /^(\d+)(?: (\S+))?$/.exec(holder) ?? [];
  return pid === undefined ? 'another process' : `process ${pid}${host === undefined ? '' : ` on ${host}`}`;
}

/** Describes the current holder, or returns undefined if none is visible. */
export async function findLockHolder(paths: DataPaths): Promise<string | undefined> {
  const holder = await readLastHolder(paths);
  const pid = await lockingProcess(join(paths.lock, 'LOCK'), 'POSIX', holder.split(' ')[0]);
  return pid === undefined ? undefined : describeHolder(holder);
}
