/** Deadlines shared by processes on one host, and how long before lease expiry `leasectl lock` stops its command. */

/**
 * A point in time on two clocks, because the monotonic clock may stop while the host is suspended, and the wall clock
 * may be set back.
 */
export interface Deadline {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** Reads the clocks before it calls `delayMs`, so that a pause in between can only make the deadline earlier. */
export function deadlineIn(delayMs: () => number): Deadline {
  const [monotonic, wall, delay] = [monotonicMs(), Date.now(), delayMs()];
  return { monotonicMs: monotonic + delay, wallMs: wall + delay };
}

export function msUntil(deadline: Deadline): number {
  return Math.min(deadline.monotonicMs - monotonicMs(), deadline.wallMs - Date.now());
}

/** Unlike `performance.now()`, this has the same origin in every process. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}

/** Time between SIGKILL and the earliest expiry of the lease, in which the system has to end the processes. */
export function killMarginMs(ttlMs: number): number {
  return Math.min(5_000, Math.max(250, ttlMs / 20));
}

/**
 * The time between SIGTERM and SIGKILL when renewals fail. This time comes out of the TTL, so it is capped to keep most
 * of the TTL available for renewing through another member.
 */
export function expiryGraceMs(ttlMs: number, graceMs: number): number {
  return Math.min(graceMs, ttlMs / 5);
}
