/**
 * One member's records of a lease, as returned by leasehold's `Explain` RPC. Field names are those on the wire. The
 * members' clocks differ, so an event's time (`agoMs`, `lastAgoMs`, `backAgoMs`) is the number of milliseconds from the
 * event to the response.
 */

type IntegerFields<Name extends string> = Readonly<Record<Name, bigint>>;

/** `grantedMs` is the granted TTL. `leftMs` is the remaining TTL, or 0 if the leader did not report it. */
interface LiveLease extends IntegerFields<'grantedMs' | 'leftMs' | 'keyCount'> {
  /** The most recently attached key. */
  readonly key: Uint8Array;
}

/**
 * The removal of a lease whose TTL was `grantedMs`. `lateMs` is the delay from its deadline to its expiry, which only
 * the member that was the leader knows; others report 0. `revision` is the revision that deleted its keys.
 */
interface End extends IntegerFields<'agoMs' | 'grantedMs' | 'lateMs' | 'revision' | 'keyCount'> {
  /** A `LeaseEndCause`. */
  readonly cause: number;
  /** The first of the deleted keys, if known. */
  readonly key: Uint8Array;
  /** The address and user of the client that revoked the lease through this member, or an empty string. */
  readonly revokedBy: string;
}

/**
 * The client that renewed the lease through this member.
 * - `lastAgoMs`: its last renewal while the lease existed; 0 if there was none.
 * - `backAgoMs`: when it responded to a ping again, or tried to renew, after the lease had ended; 0 if it has done
 *   neither.
 */
interface Renewals extends IntegerFields<'lastAgoMs' | 'backAgoMs'> {
  readonly address: string;
  readonly user: string;
  /** The result of pinging the client when the lease expired, as an index into `clientStates` in timeline.ts. */
  readonly client: number;
  /** True if this member received the grant but no renewal. The other fields then describe the grant. */
  readonly onlyGranted: boolean;
}

/** An event that may explain an expiry. */
interface Incident extends IntegerFields<'agoMs' | 'member' | 'lastedMs'> {
  /**
   * - 0: `member` became the leader, or no leader was known if `member` is 0.
   * - 1: this member's process resumed after a pause of `lastedMs`.
   * - 2: this member installed a snapshot, so it has no record of leases that ended just before.
   * - 3: an operator suspended lease expiry.
   * - 4: lease expiry resumed after a suspension of `lastedMs`.
   */
  readonly kind: number;
}

export interface ExplainResponse {
  /** The member's uptime. Its records are kept in memory, so none is older. */
  readonly remembersMs: bigint;
  /** Set if the lease still exists. */
  readonly life: LiveLease | null | undefined;
  /** Set if the lease no longer exists and the member has a record of its removal. */
  readonly end: End | null | undefined;
  readonly renewals: Renewals | null | undefined;
  readonly incidents: readonly Incident[];
}

/**
 * Returns the response as it would be `ms` later. Responses can arrive seconds apart, because some members first ping
 * the lease's client.
 */
export function ageResponse(
  { remembersMs, life, end, renewals, incidents }: ExplainResponse,
  ms: number,
): ExplainResponse {
  const later = (agoMs: bigint): bigint => agoMs + BigInt(Math.max(0, Math.round(ms)));
  const unlessNever = (agoMs: bigint): bigint => (agoMs === 0n ? 0n : later(agoMs));
  return {
    remembersMs: later(remembersMs),
    life,
    end: end && { ...end, agoMs: later(end.agoMs) },
    renewals: renewals && {
      ...renewals,
      lastAgoMs: unlessNever(renewals.lastAgoMs),
      backAgoMs: unlessNever(renewals.backAgoMs),
    },
    incidents: incidents.map((incident) => ({ ...incident, agoMs: later(incident.agoMs) })),
  };
}
