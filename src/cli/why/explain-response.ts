/**
 * One member's records of a lease. `ExplainResponse` in `proto/leasehold/v1/lease.proto` documents the fields. The wire names are kept:
 * `life` is the lease if it still exists, `remembersMs` is the member's uptime, and `backAgoMs` is when the client reappeared.
 */

type IntegerFields<Name extends string> = Readonly<Record<Name, bigint>>;

interface LiveLease extends IntegerFields<'grantedMs' | 'leftMs' | 'keyCount'> {
  readonly key: Uint8Array;
}

interface End extends IntegerFields<'agoMs' | 'grantedMs' | 'lateMs' | 'revision' | 'keyCount'> {
  readonly cause: number;
  readonly key: Uint8Array;
  readonly revokedBy: string;
}

interface Renewals extends IntegerFields<'lastAgoMs' | 'backAgoMs'> {
  readonly address: string;
  readonly user: string;
  readonly client: number;
  readonly onlyGranted: boolean;
}

interface Incident extends IntegerFields<'agoMs' | 'member' | 'lastedMs'> {
  readonly kind: number;
}

export interface ExplainResponse {
  readonly remembersMs: bigint;
  readonly life: LiveLease | null | undefined;
  readonly end: End | null | undefined;
  readonly renewals: Renewals | null | undefined;
  readonly incidents: readonly Incident[];
}

/**
 * Returns the response as it would be `ms` later. Responses can arrive seconds apart, because some members first ping the lease's client.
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
