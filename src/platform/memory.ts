/** How much memory this process may use, and how much of that is still available. */
import { freemem, totalmem } from 'node:os';
import { join } from 'node:path';
import { getHeapStatistics } from 'node:v8';
import { fullLimitsHeapBytes } from '../base/limits.ts';
import { readKernelFile } from './proc.ts';

/** Where each cgroup version keeps its figures. The soft limit of version 1 is only a reservation, and is omitted. */
const cgroupVersions = {
  1: {
    mount: 'sys/fs/cgroup/memory',
    limits: ['memory.limit_in_bytes'],
    usage: 'memory.usage_in_bytes',
    statPrefix: 'total_',
  },
  2: { mount: 'sys/fs/cgroup', limits: ['memory.max', 'memory.high'], usage: 'memory.current', statPrefix: '' },
} as const;

interface Cgroup {
  readonly directory: string;
  readonly version: 1 | 2;
  readonly limitBytes: number;
}

/** The machine's memory, or the lowest cgroup limit. `root` is the directory that contains `proc` and `sys`. */
export function memoryLimit(root = '/'): number {
  return Math.min(totalmem(), ...limitedCgroups(root).map(({ limitBytes }) => limitBytes));
}

/**
 * Bytes that this process can still allocate. Linux kills a process when memory runs out, so all processes count there.
 * macOS and Windows compress or page out other programs on demand, and a healthy Mac reports almost no free memory, so
 * only this process counts there.
 */
export function availableMemory(root = '/'): number {
  if (process.platform !== 'linux') return Math.max(0, totalmem() - process.memoryUsage.rss());
  return Math.min(freemem(), ...limitedCgroups(root).map(availableIn));
}

/** Lowers a limit on what clients may keep in the JavaScript heap, in proportion to a heap that is too small for it. */
export function scaleToHeap(limit: number): number {
  return Math.ceil(limit * Math.min(1, getHeapStatistics().heap_size_limit / fullLimitsHeapBytes));
}

/** Returns this process's cgroup and its ancestors, if limited. A container sees its own cgroup as the root. */
function limitedCgroups(root: string): Cgroup[] {
  const membership = readKernelFile(join(root, 'proc/self/cgroup'));
  const version1Path = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(membership)?.[1];
  const path = version1Path ?? /^0::(.*)$/m.exec(membership)?.[1];
  if (path === undefined) return [];
  const version = version1Path === undefined ? 2 : 1;
  const { mount, limits } = cgroupVersions[version];
  const names = path.split('/').filter((name) => name !== '');
  const machineBytes = totalmem();
  return Array.from({ length: names.length + 1 }, (_, depth): Cgroup => {
    const directory = join(root, mount, ...names.slice(0, depth));
    // A missing file and the value "max" both mean that there is no limit.
    const limitBytes = Math.min(...limits.map((file) => Number(readKernelFile(join(directory, file))) || Infinity));
    return { directory, version, limitBytes };
  }).filter(({ limitBytes }) => limitBytes < machineBytes);
}

/** A cgroup's usage includes its caches of pages, file names and inodes, which the kernel reclaims on demand. */
function availableIn({ directory, version, limitBytes }: Cgroup): number {
  const { usage, statPrefix } = cgroupVersions[version];
  const cacheLines = new RegExp(`^${statPrefix}(?:(?:in)?active_file|slab_reclaimable) (\\d+)$`, 'gm');
  let usedBytes = Number(readKernelFile(join(directory, usage)));
  // Version 1 does not say how much kernel memory is reclaimable. Without those caches, it is small.
  if (version === 1) usedBytes -= Number(readKernelFile(join(directory, 'memory.kmem.usage_in_bytes')));
  for (const [, bytes] of readKernelFile(join(directory, 'memory.stat')).matchAll(cacheLines)) {
    usedBytes -= Number(bytes);
  }
  return Math.max(0, limitBytes - Math.max(0, usedBytes));
}
