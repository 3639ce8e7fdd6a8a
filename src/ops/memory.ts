/**
 * How much state this process can hold. Keys, values and leases lie outside V8's heap, so what counts is the memory of the machine, or
 * of the container. Owns the shares and the reserve; `node/space.ts` decides what is refused. Keeps S5.
 */
import { readFileSync } from 'node:fs';
import { freemem, totalmem } from 'node:os';
import { join } from 'node:path';
import { getHeapStatistics } from 'node:v8';

const mebibyte = 1024 * 1024;
/** The state's part of the memory. What is freed piece by piece, a snapshot that arrives and answers under way need the rest. */
const quotaShare = 0.6;
/** Below this part of the memory growth is refused, within these bounds. */
const reserveShare = 0.05;
const reserveBytesMin = 64 * mebibyte;
const reserveBytesMax = 512 * mebibyte;

/** Memory of the machine, or less if this process may use only a part. */
export function memoryLimit(): number {
  // Without a limit this is 0 or beyond any machine.
  const constrained = process.constrainedMemory();
  return constrained > 0 ? Math.min(constrained, totalmem()) : totalmem();
}

/** What this process could still take. */
export function availableMemory(): number {
  // Each write of the image asks, and a container's other files take longer to read than its limit.
  if (memoryLimit() === totalmem()) return freemem();
  return Math.min(process.availableMemory() + cachedFileBytes(), freemem());
}

/**
 * Files that the system keeps in this container's memory, log and image above all. They count as taken there, and give way to whatever
 * needs room. 0 without a container. `root`: tests have a directory for it.
 */
export function cachedFileBytes(root = '/'): number {
  const read = (path: string): string => {
    try {
      return readFileSync(join(root, path), 'latin1');
    } catch {
      return '';
    }
  };
  const groups = read('proc/self/cgroup');
  // Version 2 has one line for all; in version 1 a container may see only its own group, as the root.
  const folder = groups.startsWith('0::')
    ? join('sys/fs/cgroup', groups.slice(3, groups.indexOf('\n')))
    : join('sys/fs/cgroup/memory', /:memory:(.*)$/m.exec(groups)?.[1] ?? '');
  const stat = read(join(folder, 'memory.stat')) || read('sys/fs/cgroup/memory/memory.stat');
  // Version 1 has the sums with groups below this one under names of their own.
  const sums = stat.includes('total_active_file') ? 'total_' : '';
  const lines = stat.matchAll(new RegExp(`^${sums}(?:in)?active_file (\\d+)$`, 'gm'));
  return Array.from(lines, ([, bytes]) => Number(bytes)).reduce((sum, bytes) => sum + bytes, 0);
}

/** The effective quota: the flag's, limited by the memory. No quota (infinite) stays none; the reserve remains. */
export function countedQuota(flagBytes: number, limitBytes = memoryLimit()): number {
  return Number.isFinite(flagBytes) ? Math.min(flagBytes, Math.floor(limitBytes * quotaShare)) : flagBytes;
}

/** With less available than this, growth is refused. */
export function memoryReserve(limitBytes = memoryLimit()): number {
  return Math.max(reserveBytesMin, Math.min(reserveBytesMax, Math.floor(limitBytes * reserveShare)));
}

/** Whether there is room for so much more state. */
export function holdsMore(stateBytes: number, availableBytes = availableMemory(), limitBytes = memoryLimit()): boolean {
  return stateBytes + memoryReserve(limitBytes) <= availableBytes;
}

/** V8's heap, for the metrics. */
export function heapFigures(): { readonly usedBytes: number; readonly limitBytes: number } {
  const { used_heap_size: usedBytes, heap_size_limit: limitBytes } = getHeapStatistics();
  return { usedBytes, limitBytes };
}
