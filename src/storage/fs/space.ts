/**
 * Measures free disk space. A reserve keeps deletes, revokes and lease expiry working while the node rejects requests
 * that grow the state.
 * Invariants: S5 (growth stops before space runs out).
 */
import { statfs } from 'node:fs/promises';
import { diskReserveBytes } from '../../base/limits.ts';

export interface DiskSpace {
  /** Excludes the blocks reserved for root. */
  readonly freeBytes: number;
  /** Growth is rejected while less than this is free. */
  readonly reserveBytes: number;
  readonly totalBytes?: number;
}

/** Type of FUSE and virtiofs in `statfs`. */
const fuseType = 0x65735546;
/** On FUSE, a larger block size is the size of a request, not the unit of free space. */
const fuseBlockBytesMax = 64 * 1024;
const defaultBlockBytes = 4096;

/** The result of `statfs`. `bavail` counts free blocks of `frsize` bytes. Some Node versions do not report `frsize`. */
export interface FileSystemSpace {
  readonly type: number;
  readonly bavail: number;
  readonly bsize: number;
  readonly frsize?: number;
}

/**
 * Free bytes. `bsize` replaces a missing `frsize`: they are equal on every local disk, even where they are large (ZFS,
 * NFS). On FUSE and virtiofs `bsize` may be 1 MiB while blocks of 4 KiB are counted.
 */
export function computeFreeBytes({ type, bavail, bsize, frsize }: FileSystemSpace): number {
  if (frsize !== undefined && frsize > 0) return bavail * frsize;
  return bavail * (type === fuseType && bsize > fuseBlockBytesMax ? defaultBlockBytes : bsize);
}

/** Measures the disk of `path`, which must exist. */
export async function measureSpace(path: string): Promise<DiskSpace> {
  const measured = await statfs(path);
  // ramfs, and tmpfs without a size, count no blocks.
  if (measured.blocks === 0) return { freeBytes: Number.MAX_SAFE_INTEGER, reserveBytes: diskReserveBytes };
  const totalBytes = computeFreeBytes({ ...measured, bavail: measured.blocks });
  return { freeBytes: computeFreeBytes(measured), reserveBytes: diskReserveBytes, totalBytes };
}
