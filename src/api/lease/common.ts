/** Definitions shared by the Lease services. */

/** Receives the lease operations of this member's clients, for metrics. */
export interface LeaseObserver {
  leaseGranted(ttlSeconds: number): void;
  leaseRevoked(): void;
  leaseRenewed(count: number): void;
}

/**
 * Converts a TTL to etcd's whole seconds, rounding down so as never to overstate it. Less than a second becomes 0, which clients treat as
 * expired.
 */
export function wholeSeconds(ttlMs: number): number {
  return Math.floor(ttlMs / 1000);
}
