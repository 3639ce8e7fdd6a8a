/**
 * One member's records of a lease, as returned by leasehold's `Explain` RPC. The members' clocks differ, so an event's
 * time (such as `agoMs`) is the number of milliseconds from the event to the response.
 */
import type { Messages } from '../../proto/generated/messages.ts';

/** proto/leasehold/v1/lease.proto documents the fields. */
export type ExplainResponse = Omit<Messages['ExplainResponse'], 'header'>;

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
      firstAgoMs: unlessNever(renewals.firstAgoMs),
      heardAgoMs: unlessNever(renewals.heardAgoMs),
      backAgoMs: unlessNever(renewals.backAgoMs),
    },
    incidents: incidents.map((incident) => ({ ...incident, agoMs: later(incident.agoMs) })),
  };
}
