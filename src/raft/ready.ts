/**
 * The output of Raft. All parts of a `Ready` can be processed concurrently, because it contains only messages whose state is already
 * durable.
 */
import type { Entry, Index, MemberId, Term, WriteGroup } from '../storage/format/entry.ts';
import type { Message } from './message.ts';

/** The result of `propose`. An accepted entry is committed only when its term and index appear in `Ready.committed`. */
export type ProposeResult =
  | { readonly type: 'accepted'; readonly term: Term; readonly index: Index }
  | { readonly type: 'notLeader'; readonly leader: MemberId }
  /** Too many bytes are uncommitted, a transfer or configuration change is in progress, or the disk is stuck. Retry later. */
  | { readonly type: 'busy' };

/**
 * Confirms every ticket (a number returned by `Raft.readIndex` in `raft.ts`) up to and including `upTo`: a quorum was in the leader's term
 * after each was issued.
 */
export interface ReadState {
  readonly upTo: number;
  /** The read index, which is the commit index at the start of the round. A read waits until it is applied locally. */
  readonly index: Index;
}

export interface Ready {
  /** Messages to send now, in this order. */
  readonly messages: readonly Message[];
  /** The records to write and sync before calling `persisted`. At most one write is outstanding. */
  readonly write: WriteGroup | undefined;
  /** Newly committed entries, in log order, each returned once. */
  readonly committed: readonly Entry[];
  readonly readState: ReadState | undefined;
  /** Set after a change of term or leader. Earlier tickets that this `Ready` does not confirm must be requested again. */
  readonly roundsLost: boolean;
  /** The members to send a snapshot to. Call `reportSnapshot` once for each, whether sending succeeds or fails. */
  readonly snapshotsWanted: readonly MemberId[];
}
