/**
 * Decodes why keys were deleted. `leasehold.v1.Watch` reports this in extra fields. Causes are not available from etcd,
 * or for history that was stored without them.
 */
import { Cause } from '../../proto/generated/enums.ts';
import type { WatchResponse, Event as WireEvent } from '../../proto/generated/messages.ts';
import { decode } from '../wire/codec.ts';

/** `deleted`: by a request; `expired`: its lease expired; `revoked`: its lease was revoked. */
export type DeletionCause = 'deleted' | 'expired' | 'revoked';

const causesByWireValue: Readonly<Record<number, DeletionCause>> = {
  [Cause.DELETED]: 'deleted',
  [Cause.EXPIRED]: 'expired',
  [Cause.REVOKED]: 'revoked',
};

/** An event with its deletion cause, if known. */
export interface EventWithCause extends WireEvent {
  readonly cause?: DeletionCause | undefined;
  readonly endedLease?: bigint | undefined;
}

/** Decodes a response of either Watch service. Its events may be of type `EventWithCause`. */
export function decodeWatchResponse(bytes: Uint8Array): WatchResponse {
  const response = decode('WatchCausesResponse', bytes);
  const { causes, endedLeases } = response;
  if (causes.length === 0) return response;
  const events = response.events.map((event, i): EventWithCause => {
    const cause = causesByWireValue[causes[i] ?? Cause.UNKNOWN];
    return cause === undefined ? event : { ...event, cause, endedLease: endedLeases[i] || undefined };
  });
  return { ...response, events };
}
