/**
 * Computes how much state this process can hold. Keys, values and leases are stored outside V8's heap, so the limit is
 * the memory of the host or container. `core/node/space/space.ts` decides which writes to reject.
 * Invariants: S5 (growth stops before space runs out).
 */
import { availableMemory, memoryLimit } from '../../platform/memory.ts';

const mebibyte = 1024 * 1024;
/** Fraction of memory for the state. The rest is for unfreed compacted versions, incoming snapshots and responses. */
const quotaRatio = 0.6;
/** Fraction of memory to keep free (the reserve), within the bounds below. */
const reserveRatio = 0.05;
const reserveBytesMin = 64 * mebibyte;
const reserveBytesMax = 512 * mebibyte;

/**
 * Limits the configured quota to what fits in memory. An infinite quota stays infinite, but the reserve still applies.
 */
export function effectiveQuota(configuredBytes: number, limitBytes = memoryLimit()): number {
  return Number.isFinite(configuredBytes)
    ? Math.min(configuredBytes, Math.floor(limitBytes * quotaRatio))
    : configuredBytes;
}

/** Writes that add data are rejected when less memory than this is available. */
export function memoryReserve(limitBytes = memoryLimit()): number {
  return Math.max(reserveBytesMin, Math.min(reserveBytesMax, Math.floor(limitBytes * reserveRatio)));
}

/** Whether `stateBytes` of additional state fit without using the reserve. */
export function fitsInMemory(
  stateBytes: number,
  availableBytes = availableMemory(),
  limitBytes = memoryLimit(),
): boolean {
  return stateBytes + memoryReserve(limitBytes) <= availableBytes;
}
