/**
 * All arithmetic on lease deadlines. TTLs are whole milliseconds. A clock may run
 * fast by up to ρ = 1/500, so deadlines are extended by that fraction. Reported remaining TTLs exclude the extension.
 * Invariants: L1 (no early expiry), L3 (only confirmed leaders expire leases), L6 (checkpoints never add lease time).
 */
import { addMs, type LeaseTime } from './time.ts';

/** 1/ρ. */
const DRIFT_DIVISOR = 500;

/** ceil(ttl · (1+ρ)), exact for whole milliseconds up to etcd's largest TTL. */
export function addDriftMs(ttlMs: number): number {
  return ttlMs + Math.ceil(ttlMs / DRIFT_DIVISOR);
}

/** The earliest time at which a lease granted or renewed at `receiptMs` may expire. */
export function renewalDeadlineMs(receiptMs: LeaseTime, grantedMs: number): LeaseTime {
  return addMs(receiptMs, addDriftMs(grantedMs));
}

/** The remaining time reported to clients; negative once the deadline has passed. */
export function timeToLiveMs(deadlineMs: LeaseTime, leaseMs: LeaseTime): number {
  return Math.floor(removeDriftMs(deadlineMs - leaseMs));
}

/** The remaining time for a checkpoint or a transfer: rounded up, at least 1 ms, at most the granted TTL (L6). */
export function checkpointRemainingMs(deadlineMs: LeaseTime, leaseMs: LeaseTime, grantedMs: number): number {
  return Math.min(grantedMs, Math.max(1, Math.ceil(removeDriftMs(deadlineMs - leaseMs))));
}

function removeDriftMs(spanMs: number): number {
  return (spanMs * DRIFT_DIVISOR) / (DRIFT_DIVISOR + 1);
}
