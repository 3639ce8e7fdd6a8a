/** One member's answer about a lease; `ExplainResponse` in `proto/leasehold/v1/lease.proto` says what the fields mean. */

type Figures<Name extends string> = Readonly<Record<Name, bigint>>;

interface Life extends Figures<'grantedMs' | 'leftMs' | 'keyCount'> {
  readonly key: Uint8Array;
}

interface End extends Figures<'agoMs' | 'grantedMs' | 'lateMs' | 'revision' | 'keyCount'> {
  readonly cause: number;
  readonly key: Uint8Array;
  readonly revokedBy: string;
}

interface Renewals extends Figures<'lastAgoMs' | 'backAgoMs'> {
  readonly address: string;
  readonly user: string;
  readonly client: number;
  readonly onlyGranted: boolean;
}

interface Incident extends Figures<'agoMs' | 'member' | 'lastedMs'> {
  readonly kind: number;
}

export interface Explained {
  readonly remembersMs: bigint;
  readonly life: Life | null | undefined;
  readonly end: End | null | undefined;
  readonly renewals: Renewals | null | undefined;
  readonly incidents: readonly Incident[];
}

/** The same answer as it would be `ms` later. Members answer up to seconds apart, as some wait for a sign of the client. */
export function aged({ remembersMs, life, end, renewals, incidents }: Explained, ms: number): Explained {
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
