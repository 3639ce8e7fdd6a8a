/**
 * Why keys were deleted. Members of leasehold say it behind etcd's own fields (`leasehold.v1.Watch`); etcd, members of older releases and
 * history from before the upgrade do not.
 */
import { decode } from '../wire/codec.ts';
import type { WatchResponse, Event as WireEvent } from '../wire/messages.ts';

/** `deleted`: by a request; `expired`: its lease expired; `revoked`: its lease was revoked. */
export type DeletionCause = 'deleted' | 'expired' | 'revoked';

/** By their numbers on the wire. */
const names: readonly (DeletionCause | undefined)[] = [undefined, 'deleted', 'expired', 'revoked'];

/** An event with what is known about its end. */
export interface EndingEvent extends WireEvent {
  readonly cause?: DeletionCause | undefined;
  readonly endedLease?: bigint | undefined;
}

/** Reads an answer of either kind of watch; its events may be `EndingEvent`s. */
export function readAnswer(bytes: Uint8Array): WatchResponse {
  const answer = decode('WatchCausesResponse', bytes);
  const { causes, endedLeases } = answer;
  if (causes.length === 0) return answer;
  const events = answer.events.map((event, i): EndingEvent => {
    const cause = names[causes[i] ?? 0];
    return cause === undefined ? event : { ...event, cause, endedLease: endedLeases[i] || undefined };
  });
  return { ...answer, events };
}
