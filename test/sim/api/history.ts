/**
 * What the clients of one run have seen. All times are virtual, and taken when a client sent a request or received a
 * response.
 */

export interface Interval {
  readonly sentMs: number;
  readonly endedMs: number;
}

export interface LeaseRecord {
  readonly id: string;
  readonly ttlMs: number;
  /** The acknowledged grant and renewals. */
  readonly renewals: Interval[];
  /** Other calls that found the lease or one of its keys. */
  readonly seenAlive: Interval[];
  /** Calls that found that the lease had ended, or that ended it. */
  readonly seenGone: Interval[];
  /** When its client first asked to revoke it. */
  revokeSentMs?: number;
  /** Set if its client stopped renewing it after every renewal had been acknowledged. */
  isAbandoned?: boolean;
}

export interface HoldRecord {
  readonly name: string;
  readonly lease: LeaseRecord;
  /** The number of Lock or Campaign calls that it took. */
  readonly attempts: number;
  readonly acquiredMs: number;
  /** When its client first asked to release it, or to revoke its lease. */
  releaseSentMs?: number;
  /**
   * Linearizable reads of its key while it was held. The token is the key's create revision, or 0 if there was no key.
   */
  readonly reads: { readonly endedMs: number; readonly token: number }[];
}

export interface History {
  readonly leases: LeaseRecord[];
  readonly holds: HoldRecord[];
  /** The times at which there was no leader, a new one, or one that was paused or could not commit. Ascending. */
  readonly unstableMs: number[];
  /** The most work that the clients had in flight at any time, as the time to apply it. */
  workMsMax: number;
}

export function emptyHistory(): History {
  return { leases: [], holds: [], unstableMs: [], workMsMax: 0 };
}

/** Until when the lease's client may rely on it, by the acknowledgements that it has received. */
export function validUntilMs({ renewals, ttlMs, revokeSentMs = Number.POSITIVE_INFINITY }: LeaseRecord): number {
  return Math.min(revokeSentMs, Math.max(...renewals.map(({ sentMs }) => sentMs + ttlMs)));
}
