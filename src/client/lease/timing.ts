/**
 * Pure functions that compute renewal times and safe deadlines. All times are measured from when a successful request
 * was sent, because the server's TTL cannot have started earlier.
 * Invariants: F6 (holders detect loss before takeover).
 */

/**
 * The safety margin subtracted from a TTL. It allows for a clock drift of 1/500 on both the member and the client, and
 * for a timer delay of 50 ms, at most a twentieth of the TTL.
 */
export function marginMs(ttlMs: number): number {
  return Math.ceil(ttlMs / 250) + Math.min(50, Math.ceil(ttlMs / 20));
}

/** Time between two renewals. */
export function periodMs(ttlMs: number): number {
  return ttlMs / 3;
}

/**
 * Renewals due within this time are sent together. Due times are rounded down to a multiple of it. It is a power of
 * two, so that the rounded times of different TTLs coincide.
 */
export function renewalResolutionMs(ttlMs: number): number {
  return floorToPowerOfTwo(ttlMs / 48, 128);
}

/** How early a deadline may be reported. It is never reported late. */
export function deadlineResolutionMs(ttlMs: number): number {
  return floorToPowerOfTwo(ttlMs / 200, 64);
}

/**
 * Returns the time of the first renewal after a grant: a random point in the second half of a period. Later ones follow
 * at whole periods, which spreads out the renewals of leases that were granted together. `random` is in [0, 1).
 */
export function firstDueMs(sentMs: number, ttlMs: number, random: number): number {
  return sentMs + periodMs(ttlMs) * (0.5 + random / 2);
}

/** When to renew after the one sent at `sentMs`: at least half a period later, and whole periods from `anchorMs`. */
export function nextDueMs(anchorMs: number, sentMs: number, ttlMs: number): number {
  return alignToPhase(anchorMs, sentMs + periodMs(ttlMs) / 2, periodMs(ttlMs));
}

/**
 * When to renew a lease whose renewal was missed while there was no stream: at once if less than a third of its TTL is
 * left, else half-way to its next regular time. This spreads many renewals over half a period, the most urgent first.
 */
export function catchUpMs(anchorMs: number, nowMs: number, remainingMs: number, ttlMs: number): number {
  if (remainingMs < periodMs(ttlMs)) return nowMs;
  return nowMs + (alignToPhase(anchorMs, nowMs, periodMs(ttlMs)) - nowMs) / 2;
}

/** How long a stream with renewals in flight may go without a response. `ttlMs` is the shortest TTL of all leases. */
export function responseTimeoutMs(ttlMs: number): number {
  return Math.min(3_000, ttlMs / 4);
}

/**
 * The backoff before reopening the stream after `failures` consecutive failures. It shrinks again as the most urgent
 * lease runs out of time, so that a cluster that recovers before the deadline is reached in time.
 */
export function reconnectBackoffMs(failures: number, ttlMs: number, random: number, remainingMs = ttlMs): number {
  const ceilingMs = Math.min(2_000, ttlMs / 8, Math.max(50, remainingMs / 8));
  return Math.min(ceilingMs, 50 * 2 ** failures) * (0.5 + random);
}

/** Returns the first time at or after `fromMs` that is a whole number of periods from `anchorMs`. */
function alignToPhase(anchorMs: number, fromMs: number, period: number): number {
  return anchorMs + Math.ceil((fromMs - anchorMs) / period) * period;
}

function floorToPowerOfTwo(ms: number, maxMs: number): number {
  return Math.min(maxMs, 2 ** Math.max(0, Math.floor(Math.log2(ms))));
}
