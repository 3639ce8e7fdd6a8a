/** Checks the cluster's guarantees against what clients observed. Each violation names the invariant. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Etcd3 } from 'etcd3';
import { fetchState, type MemberProcess } from '../launcher/member-process.ts';
import type { LeaderChange, LeaderChanges } from './leader-changes.ts';
import { nowMs } from './now.ts';
import type { ExpiringLease, ExpiringLeases, PutBatch, RenewedLeases } from './workload.ts';

export interface ViolationSink {
  push(text: string): unknown;
}

/** Checks one read of all leased keys for leases that expired early, and records the expiries. */
export function checkLeasedKeys(
  keys: ReadonlySet<string>,
  sentMs: number,
  receivedMs: number,
  renewed: RenewedLeases,
  expiring: ExpiringLeases,
  violations: ViolationSink,
): void {
  for (const key of renewed.keys) {
    if (!keys.has(key)) violations.push(`S1/L1: ${key} was deleted although its lease was renewed`);
  }
  for (const lease of expiring.live) {
    if (sentMs < lease.visibleMs) continue;
    if (keys.has(lease.key)) {
      lease.lastSeenMs = sentMs;
      continue;
    }
    lease.expiredMs = receivedMs;
    if (receivedMs < lease.earliestExpiryMs) {
      violations.push(
        `L1: ${lease.key} (TTL ${lease.ttlSeconds} s) expired ${(lease.earliestExpiryMs - receivedMs).toFixed(0)} ms early`,
      );
    }
  }
}

/** Checks that every acknowledged put exists, with its value. */
export async function checkPuts(client: Etcd3, puts: PutBatch, violations: ViolationSink): Promise<void> {
  const stored = await client.getAll().prefix(puts.prefix).strings();
  const lost = puts.acknowledged.filter((key) => stored[key] !== key);
  if (lost.length > 0) violations.push(`S1: ${lost.length} acknowledged puts are lost, the first is ${lost[0]}`);
}

/** Checks that members at the same index have the same state. */
export async function checkStates(members: readonly MemberProcess[], violations: ViolationSink): Promise<void> {
  const endMs = nowMs() + 20_000;
  for (;;) {
    const states = await Promise.all(members.map(fetchState));
    const indexes = new Set(states.map((state) => state?.index));
    if (indexes.size === 1 && !indexes.has(undefined)) {
      const digests = new Set(states.map((state) => state?.digest));
      if (digests.size > 1) {
        violations.push(`D1: digests differ at index ${[...indexes][0]}: ${[...digests].join(', ')}`);
      }
      return;
    }
    if (nowMs() > endMs) {
      violations.push(
        `V2: members did not converge; their indexes are ${states.map((state) => state?.index).join(', ')}`,
      );
      return;
    }
    await pause(50);
  }
}

/** Each election extends the leases' deadlines, so leadership that keeps changing would hide any late expiry. */
export function checkElections({ faults, unplanned }: LeaderChanges, violations: ViolationSink): void {
  if (unplanned.length > faults.length) {
    violations.push(
      `V1: ${unplanned.length} elections besides those of ${faults.length} faults; leadership is unstable, or the machine overloaded`,
    );
  }
}

/**
 * Returns the latest allowed expiry: 1.002 × TTL + 2 s after the last renewal. Each leader change adds the time without
 * a leader, one election timeout, and the age that a checkpoint may have (at most the TTL).
 */
export function deadlineMs(lease: ExpiringLease, changes: readonly LeaderChange[]): number {
  const ttlMs = 1_000 * lease.ttlSeconds;
  const thresholdMs = Math.max(5_000, ttlMs / 2);
  const spacingMs = Math.max(5_000, ttlMs / 20);
  let boundMs = lease.renewedMs + ttlMs * 1.002 + 2_000;
  let isFirst = true;
  for (const { atMs, leaderlessMs, electionMs } of changes) {
    if (atMs + leaderlessMs < lease.sentMs || atMs > boundMs) continue;
    boundMs += leaderlessMs + electionMs + Math.min(ttlMs, isFirst ? Math.max(thresholdMs, spacingMs) : spacingMs);
    isFirst = false;
  }
  return boundMs;
}

/**
 * Checks that every lease expired, and that no read found it after its deadline. A late response without the key does
 * not show when the lease expired. Returns the worst lag that a client saw, in ms beyond the allowance for leader
 * changes.
 */
export function checkExpiries(
  expiring: ExpiringLeases,
  changes: readonly LeaderChange[],
  violations: ViolationSink,
): number {
  let worst = Number.NEGATIVE_INFINITY;
  for (const lease of expiring.leases) {
    const boundMs = deadlineMs(lease, changes);
    if (lease.expiredMs === undefined) violations.push(`L4/L7: ${lease.key} (TTL ${lease.ttlSeconds} s) never expired`);
    else {
      worst = Math.max(worst, lease.expiredMs - (boundMs - 2_000));
      if (lease.lastSeenMs > boundMs) {
        violations.push(
          `L4/L7: ${lease.key} (TTL ${lease.ttlSeconds} s) expired ${(lease.lastSeenMs - boundMs).toFixed(0)} ms late; ` +
            describeHistory(lease, changes),
        );
      }
    }
  }
  return worst;
}

/** Gives times of day, for comparison with the members' logs. */
function describeHistory({ sentMs, renewedMs, lastSeenMs }: ExpiringLease, changes: readonly LeaderChange[]): string {
  const time = (ms: number): string => new Date(performance.timeOrigin + ms).toISOString().slice(11);
  const counted = changes
    .filter(({ atMs, leaderlessMs }) => atMs + leaderlessMs >= sentMs && atMs <= lastSeenMs)
    .map(({ atMs, leaderlessMs }) => `${time(atMs)} for ${leaderlessMs.toFixed(0)} ms`);
  const times = `requested ${time(sentMs)}, TTL from ${time(renewedMs)}, last seen ${time(lastSeenMs)}`;
  return `${times}; known leader changes: ${counted.join(', ') || 'none'}`;
}
