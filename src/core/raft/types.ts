/** The inputs and outputs of `Raft`: its settings, the state recovered from disk, and the `Ready` that it returns. */

import type { Configuration } from './confchange/membership.ts';
import type { Entry, Index, MemberId, Term, WriteGroup } from './entry.ts';
import type { Message, SnapshotHeader } from './message.ts';
import type { LoadedLog } from './wal.ts';

/** The last entry that a snapshot includes, and the configuration at that entry. */
export type SnapshotMeta = SnapshotHeader['meta'];

/** A member's role in its term (Raft thesis §3.4, §9.6). */
export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

export interface RaftOptions {
  readonly id: MemberId;
  /** Must increase at every start of this member. */
  readonly boot: number;
  /** Shortest election timeout, in ticks; the longest is just under twice that. etcd's default is 10. */
  readonly electionTicks: number;
  /** Ticks between heartbeats. */
  readonly heartbeatTicks: number;
  /** Entry payload bytes in one append; the default is in `base/limits.ts`. */
  readonly appendBytesMax?: number | undefined;
  /** The only source of randomness: seeded numbers in [0, 1), different in every boot. */
  random(): number;
}

export interface RaftInitialState extends LoadedLog {
  /** The configuration at `base`, or a later one from the backend. The log's configuration entries apply on top. */
  readonly configuration: Configuration;
  /** The backend's applied index. Invariant: applied >= base.index, unless `needsSnapshot`. */
  readonly applied: Index;
  /** The backend is lost and the log does not begin at 1. The member then needs a snapshot to campaign or apply. */
  readonly needsSnapshot: boolean;
}

/**
 * Why a message was dropped:
 *
 * - `malformed`: no member sends it, whatever its state.
 * - `contradiction`: some member has forgotten a vote or an entry, but our own history may be intact.
 * - `lostEntries`: our log lacks entries that we acknowledged. The leader repairs that with a snapshot.
 * - `conflict`: the leader's log contradicts our history (`conflict.ts`).
 */
export type InvalidKind = 'malformed' | 'contradiction' | 'lostEntries' | 'conflict';

/** A dropped message, which cannot occur while all members are correct and keep their data. */
export interface InvalidMessage {
  readonly kind: InvalidKind;
  readonly from: MemberId;
  readonly reason: string;
}

/** The result of `propose`. An accepted entry is committed only when its term and index appear in `Ready.committed`. */
export type ProposeResult =
  | { readonly type: 'accepted'; readonly term: Term; readonly index: Index }
  | { readonly type: 'notLeader'; readonly leader: MemberId }
  /** Too many bytes are uncommitted, a transfer or configuration change is running, or the disk is stuck. Retry. */
  | { readonly type: 'busy' };

/**
 * Confirms every ticket up to and including `upTo`: a quorum was in the leader's term after each of these tickets was
 * issued.
 */
export interface ReadState {
  readonly upTo: number;
  /**
   * The read index, which covers all that any member had committed when the confirmation began. Its entry may still be
   * replaced, so a read waits until this member has applied either that index or an entry of a term after `term`.
   */
  readonly index: Index;
  readonly term: Term;
}

/** Pending work. All parts can be processed concurrently, because none of the messages has to wait for `write`. */
export interface Ready {
  /** Messages to send now, in this order. */
  readonly messages: readonly Message[];
  /** The records to write and sync before calling `persisted`. At most one write is outstanding. */
  readonly write: WriteGroup | undefined;
  /** Newly committed entries, in log order, each returned once. */
  readonly committed: readonly Entry[];
  readonly readState: ReadState | undefined;
  /**
   * Set after a change of term or leader. Earlier tickets that this `Ready` does not confirm must be requested again.
   */
  readonly roundsLost: boolean;
  /** The members to send a snapshot to. Call `reportSnapshot` once for each, whether sending succeeds or fails. */
  readonly snapshotsWanted: readonly MemberId[];
}
