/**
 * Finds the holder of a data directory's lock (`lock.ts`): from the files beside it, and from the kernel's list of locks. Takes no lock.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { lockingProcess } from '../platform/file-locks.ts';
import { kernelBootId } from '../platform/proc.ts';
import type { DataPaths } from './data-paths.ts';

const holderName = 'holder';
const kernelName = 'kernel';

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
  const bootId = kernelBootId();
  return bootId !== '' && bootId === (await textOf(join(paths.lock, kernelName)));
}

/** Notes that the member runs under this kernel. Without the note the next start is slower, no more. */
export async function noteRunsHere(paths: DataPaths): Promise<void> {
  await writeFile(join(paths.lock, kernelName), kernelBootId(), { mode: 0o600 }).catch(() => undefined);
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
