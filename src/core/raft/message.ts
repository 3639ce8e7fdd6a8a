/**
 * The Raft messages, as immutable values. The peer transport encodes them, and `validateMessage` checks each one on
 * arrival.
 */

import type { Configuration } from './confchange/membership.ts';
import type { Entry, Index, MemberId, Term } from './entry.ts';

export interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  /** The sender's term; for `preVote` the term it would campaign in. */
  readonly term: Term;
}

/** Asks for a vote in `term`, without effect on either side (Raft thesis §9.6). */
export interface PreVote extends Envelope {
  readonly type: 'preVote';
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}
/** `term` is the campaign's term if the vote is granted, and otherwise the sender's own. */
export interface PreVoteReply extends Envelope {
  readonly type: 'preVoteReply';
  readonly granted: boolean;
}
/** Requests a vote. `transfer` marks a leadership transfer, in which members may vote despite an active leader. */
export interface Vote extends Envelope {
  readonly type: 'vote';
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly transfer: boolean;
}
export interface VoteReply extends Envelope {
  readonly type: 'voteReply';
  readonly granted: boolean;
}
/** Log entries after (`prevIndex`, `prevTerm`). `round` is the leader's newest quorum round. */
export interface Append extends Envelope {
  readonly type: 'append';
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  readonly entries: readonly Entry[];
  readonly commit: Index;
  readonly round: number;
}
/**
 * The response to an append (MsgAppResp). If accepted, the sender's log matches the leader's up to `match` and is
 * durable. If rejected, the sender lacks the previous entry, and the hint is the index and term at which to retry.
 * `needsSnapshot` means that the sender has lost its state.
 */
export interface AppendReply extends Envelope {
  readonly type: 'appendReply';
  readonly accepted: boolean;
  /** The last acknowledged index, or the rejected `prevIndex`. */
  readonly match: Index;
  readonly hintIndex: Index;
  readonly hintTerm: Term;
  readonly needsSnapshot: boolean;
  readonly round: number;
}
/** Asserts leadership. `commit` never exceeds the receiver's match index. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat';
  readonly commit: Index;
  readonly round: number;
}
export interface HeartbeatReply extends Envelope {
  readonly type: 'heartbeatReply';
  readonly round: number;
  readonly needsSnapshot: boolean;
}
/**
 * The leader's log is durable up to `index`, and the receiver's copy completes a quorum (`follower-commit.ts`). It has
 * no response.
 */
export interface DurableIndex extends Envelope {
  readonly type: 'durableIndex';
  readonly index: Index;
}
/** Asks the receiver to campaign at once; the sender stops accepting proposals (Raft thesis §3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow';
}
/** Requests a read index for earlier reads (MsgReadIndex). `context` is unique within the sender's `boot`. */
export interface RoundRequest extends Envelope {
  readonly type: 'roundRequest';
  readonly boot: number;
  readonly context: number;
}
/** A quorum was still in the leader's term when request (`boot`, `context`) was sent. `index` is the read index. */
export interface RoundReply extends Envelope {
  readonly type: 'roundReply';
  readonly boot: number;
  readonly context: number;
  readonly index: Index;
}

export type Message =
  | PreVote
  | PreVoteReply
  | Vote
  | VoteReply
  | Append
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | DurableIndex
  | TimeoutNow
  | RoundRequest
  | RoundReply;

/** Opens a snapshot stream from the leader. The stream uses a separate connection. */
export interface SnapshotHeader extends Envelope {
  /** The last entry that the snapshot includes, and the configuration at that entry. */
  readonly meta: { readonly index: Index; readonly term: Term; readonly configuration: Configuration };
}
