/**
 * How much state this process can hold. Keys, values and leases lie outside V8's heap, so what counts is the memory of the machine, or
 * of the container. Owns the shares and the reserve; `node/space.ts` decides what is refused. Keeps S5.
 */
import { getHeapStatistics } from 'node:v8';
import { availableMemory, memoryLimit } from '../platform/memory.ts';

const mebibyte = 1024 * 1024;
/** The state's part of the memory. What is freed piece by piece, a snapshot that arrives and answers under way need the rest. */
const quotaShare = 0.6;
/** Below this part of the memory growth is refused, within these bounds. */
const reserveShare = 0.05;
const reserveBytesMin = 64 * mebibyte;
const reserveBytesMax = 512 * mebibyte;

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
