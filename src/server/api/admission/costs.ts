/**
 * Estimates of what requests cost in CPU time and in shared limits. Only their proportions matter, because
 * `AdaptiveWindow` adjusts the limit on their total from measured times.
 */

const requestUs = 20;
const bytesPerUs = 100;
/** A txn is admitted before it is decoded, so instead of its operations, up to this many of its bytes cost extra. */
const operationBytesMax = 4_096;
const operationBytesPerUs = 10;

export const renewalCostUs = 5;

export function transferCostUs(bytes: number): number {
  return Math.floor(bytes / bytesPerUs);
}

export function requestCostUs(bytes: number): number {
  return requestUs + transferCostUs(bytes);
}

export function txnCostUs(bytes: number): number {
  return requestCostUs(bytes) + Math.floor(Math.min(bytes, operationBytesMax) / operationBytesPerUs);
}

/** Joining or leaving the queue of a lock: a transaction with a range, and two watchers. */
export function lockCostUs(bytes: number): number {
  return 4 * requestUs + transferCostUs(bytes);
}

/** Returns the bytes charged for a pending request. The fixed overhead limits the number of small requests. */
export function requestWeight(bytes: number): number {
  return bytes + 4_096;
}

/** Returns how much one watcher counts against the limit on watchers. */
export function watcherWeight(keyBytes: number): number {
  return 1 + Math.floor(keyBytes / 1_024);
}

export function lockWaiterWeight(requestBytes: number): number {
  return 1 + Math.floor(requestBytes / 16_384);
}
