/** What a client can tell of its own lease: when it was renewed, and whether this process was paused. */
import type { LeaseError } from '../errors.ts';
import type { LeaseEnd, LostReason } from './kept.ts';

/** Times are in milliseconds, up to now, or up to the loss of the lease. */
export interface LeaseStory {
  /** Undefined while the lease is held. */
  readonly lost: LostReason | undefined;
  /** Since the last successful renewal was sent. */
  readonly renewedAgo: number;
  /** How long this process was paused since then, or was too busy to renew; 0 if it was not. */
  readonly stoodStill: number;
  /** Why renewals failed, if they did. */
  readonly cause: LeaseError | undefined;
  /** All this as a sentence. */
  readonly text: string;
}

export interface Seen {
  readonly ttl: number;
  readonly renewedAgo: number;
  readonly stoodStill: number;
}

/** After a pause of so much of the TTL, the pause is to blame. */
const blamedPart = 0.5;

export function storyOf(name: string, end: LeaseEnd | undefined, { ttl, renewedAgo, stoodStill }: Seen): LeaseStory {
  const cause = end?.cause;
  return { lost: end?.reason, renewedAgo, stoodStill, cause, text: `${name} ${why()}` };

  function why(): string {
    if (end === undefined) return `is held; it was renewed ${seconds(renewedAgo)} ago`;
    if (end.reason === 'closed') return 'was given up by this process';
    const still = `this process stood still for ${seconds(stoodStill)} of the ${seconds(ttl)} that it has`;
    if (stoodStill >= blamedPart * ttl) return `was lost: ${still}`;
    if (end.reason === 'revoked') return 'was revoked, by this process or another';
    const answered = `no member answered a renewal for ${seconds(renewedAgo)}`;
    return `was lost: ${answered}, though this process ran${cause === undefined ? '' : `: ${cause.message}`}`;
  }
}

const seconds = (ms: number): string => `${Number((ms / 1_000).toFixed(1))} s`;
