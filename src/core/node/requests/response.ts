/** The node's responses to client requests. Each request gets exactly one. */

import type { LeaseResponse } from '../../lessor/primary/primary.ts';
import type { Outcome } from '../../store/commands/outcome.ts';

/** The reason why a request has no outcome. */
export type UnavailableReason =
  /** There was no leader for an election timeout. The request had no effect. */
  | 'noLeader'
  /** A queue is full or the disk cannot keep up. The request had no effect. */
  | 'overloaded'
  /** The quota is reached, or disk space or memory is low. The request had no effect. */
  | 'noSpace'
  /** This member's state differs from the others'. The request had no effect. */
  | 'corrupt'
  /** The deadline passed. The request may still take effect. */
  | 'timedOut'
  /** A snapshot skipped entries that may have contained the request. */
  | 'unknown'
  /** This member is shutting down. The request may still take effect. */
  | 'stopped';

/** Why a member rejects all requests: it is shutting down, its state is corrupt, or it is waiting for a snapshot. */
export type RejectReason = 'stopped' | 'corrupt' | 'noLeader';

interface Unavailable {
  readonly type: 'unavailable';
  readonly reason: UnavailableReason;
}

export type ProposalResponse = { readonly type: 'outcome'; readonly outcome: Outcome } | Unavailable;

/** The response to a renewal or a time-to-live query. */
export type ClientLeaseResponse = LeaseResponse | Unavailable;

/** `reached` means that the wait is over: a linearizable read may proceed, or a physical compaction is complete. */
export type BarrierResponse = { readonly type: 'reached' } | Unavailable;
