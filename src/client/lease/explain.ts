/** Builds the result of `lease.explain()`: when the lease was last renewed, and whether this process was paused. */
import { formatSeconds, type LeaseError } from '../errors.ts';
import { formatPause, type LeaseLoss, type LostReason } from './tracked-lease.ts';

/** The result of `lease.explain()`. Times are in milliseconds, measured up to now or up to the loss of the lease. */
export interface LeaseExplanation {
  /** Why the lease was lost; undefined while it is held. */
  readonly lost: LostReason | undefined;
  /** The time since the last successful renewal was sent. */
  readonly renewedAgo: number;
  /** How long this process was paused since the last successful renewal, or was too busy to renew; 0 if it was not. */
  readonly pausedFor: number;
  /** Why renewals failed, if they did. */
  readonly cause: LeaseError | undefined;
  /** A one-sentence summary. */
  readonly text: string;
}

export interface RenewalTiming {
  readonly renewedAgo: number;
  readonly pausedFor: number;
}

export function explainLease(
  name: string,
  loss: LeaseLoss | undefined,
  { renewedAgo, pausedFor }: RenewalTiming,
): LeaseExplanation {
  const cause = loss?.cause;
  return { lost: loss?.reason, renewedAgo, pausedFor, cause, text: `${name} ${describe()}` };

  function describe(): string {
    if (loss === undefined) return `is held; it was renewed ${formatSeconds(renewedAgo)} ago`;
    if (loss.reason === 'closed') return 'was released by this process';
    if (loss.pause !== undefined) return `was lost: ${formatPause(loss.pause.ms, loss.pause.ttlMs)}`;
    if (loss.reason === 'revoked') return 'was revoked, by this process or another';
    const outageText = `no member responded to a renewal for ${formatSeconds(renewedAgo)}`;
    return `was lost: ${outageText}, though this process was running${cause === undefined ? '' : `: ${cause.message}`}`;
  }
}
