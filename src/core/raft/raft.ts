/**
 * The Raft consensus algorithm as a pure state machine, modelled on etcd-io/raft. `Raft` corresponds to its `RawNode`.
 *
 * This module performs no I/O and reads no clock. The node drives it in a loop:
 *
 * 1. Pass in events: `tick` for time, `step` for a peer's message, `propose` for a new entry, `readIndex` for a
 *    linearizable read.
 * 2. Call `takeReady`, then send its messages, start its WAL write and apply its committed entries.
 * 3. Call `persisted` when that write has been synced.
 *
 * `RaftState` holds the state. The rules are functions over it:
 *
 * - `election.ts`, `transfer.ts`: pre-vote, voting and leadership transfer.
 * - `leader.ts`, `progress.ts`: proposals, flow control and the commit index.
 * - `follower.ts`, `snapshot.ts`: appends, heartbeats and snapshots from the leader.
 * - `follower-commit.ts`: commits by a follower that is a quorum with the leader, as in a cluster of three.
 * - `conflict.ts`: the detection of a leader whose log contradicts this member's history.
 * - `read-index.ts`: quorum rounds, which confirm leadership for reads and lease renewals.
 * - `confchange/`: membership changes, one voter at a time.
 *
 * The main differences from etcd-io/raft:
 *
 * - The parts of a `Ready` can be processed concurrently, because votes and acknowledgements are held back until they
 *   are durable. The leader replicates an entry while it writes its own copy, and every member applies an entry only
 *   once it is on its own disk.
 * - A follower's commit index can be ahead of the leader's.
 * - PreVote and CheckQuorum are always enabled, and a broken connection to the leader starts a pre-vote immediately.
 * - A configuration takes effect when it is appended, not when it is applied. There is no joint consensus.
 * - Followers do not forward proposals here. The node does that.
 * - An invalid message from a peer is dropped and reported to the node. Assertions are reserved for local bugs.
 *
 * "Raft thesis" refers to Diego Ongaro's dissertation.
 */
import { assert, unreachable } from '../../base/assert.ts';
import type { Configuration } from './confchange/membership.ts';
import {
  handleLeaderUnreachable,
  handlePreVote,
  handlePreVoteReply,
  handleTimeoutNow,
  handleVote,
  handleVoteReply,
  hasActiveLeader,
  maybeCountOwnVote,
  tickElection,
} from './election.ts';
import {
  type EntryKind,
  type Index,
  type LogBase,
  type MemberId,
  NO_MEMBER,
  type Term,
  type WriteGroup,
} from './entry.ts';
import { handleAppendEntries, handleHeartbeat, respondToStaleTerm } from './follower.ts';
import { handleDurableIndex, maybeCommitOnFollower } from './follower-commit.ts';
import { assertInvariants } from './invariants.ts';
import {
  broadcastAppend,
  handleAppendReply,
  handleFollowerUnreachable,
  handleHeartbeatReply,
  maybeCommit,
  propose,
  reportSnapshot,
  takeSnapshotsWanted,
  tickLeader,
} from './leader.ts';
import type { Message, SnapshotHeader } from './message.ts';
import { RaftState } from './raft-state.ts';
import {
  beginRound,
  handleRoundReply,
  handleRoundRequest,
  readIndexWithoutRound,
  requestReadIndex,
  takeTicketsLost,
  tickReadIndex,
} from './read-index.ts';
import { beginInstall, discardState, finishInstall, peerHasState, reportSnapshotConflict } from './snapshot.ts';
import { getStatus, type RaftStatus } from './status.ts';
import { beginTransfer } from './transfer.ts';
import type {
  InvalidKind,
  InvalidMessage,
  ProposeResult,
  RaftInitialState,
  RaftOptions,
  Ready,
  Role,
} from './types.ts';
import { validateMessage } from './validate.ts';

export class Raft {
  readonly #state: RaftState;

  /** Restores the state read from disk. Asserts that the log, the backend and the hard state are consistent (R13). */
  constructor(options: RaftOptions, restored: RaftInitialState) {
    this.#state = new RaftState(options, restored);
  }

  get id(): MemberId {
    return this.#state.id;
  }
  get role(): Role {
    return this.#state.role;
  }
  get term(): Term {
    return this.#state.term;
  }
  /** The known leader of our term, or `NO_MEMBER`. */
  get leader(): MemberId {
    return this.#state.leader;
  }
  get commit(): Index {
    return this.#state.commit;
  }
  /**
   * The commit index that this member will reach without a further message, once its own log is durable. A follower
   * commits what is on both its own disk and the leader's (`follower-commit.ts`).
   */
  get expectedCommit(): Index {
    const { commit, leaderDurable, log } = this.#state;
    return Math.max(commit, Math.min(leaderDurable, log.lastIndex));
  }
  get lastIndex(): Index {
    return this.#state.log.lastIndex;
  }
  /** The last compacted entry. */
  get base(): LogBase {
    return this.#state.log.base;
  }
  /** The term of the entry at `index`, from the base to the last; undefined elsewhere. */
  termAt(index: Index): Term | undefined {
    return this.#state.log.term(index);
  }
  /** Last log index on our disk. */
  get persistedIndex(): Index {
    return this.#state.log.persisted;
  }
  /** The last index returned in `Ready.committed` or covered by an installed snapshot. */
  get applying(): Index {
    return this.#state.applying;
  }
  /** The configuration of the latest appended configuration entry (R10). */
  get configuration(): Configuration {
    return this.#state.configuration;
  }
  /** Whether the applied state is lost or invalid. */
  get needsSnapshot(): boolean {
    return this.#state.needsSnapshot;
  }
  /** Whether a WAL write or a snapshot installation is in flight. */
  get writeOutstanding(): boolean {
    return this.#state.writeOutstanding;
  }
  /** Whether this member is the leader and has committed an entry of its term. */
  get ownTermCommitted(): boolean {
    return this.#state.ownTermCommitted;
  }
  get leadTransferee(): MemberId {
    return this.#state.leadership?.leadTransferee ?? NO_MEMBER;
  }

  /** How often a follower has resumed replication after a silence during this leadership. */
  get rejoinCount(): number {
    return this.#state.leadership?.rejoinCount ?? 0;
  }

  tick(): void {
    const state = this.#state;
    if (state.writeOutstanding) state.writeTicks++;
    if (state.leadership !== undefined) tickLeader(state, state.leadership);
    else {
      tickElection(state);
      tickReadIndex(state);
    }
  }

  /** Handles a peer's message. Messages that no correct peer can send are dropped (see `takeInvalid`). */
  step(message: Message): void {
    const state = this.#state;
    if (state.isHalted) return;
    const rejection = validateMessage(message, state.id);
    if (rejection !== undefined) state.dropInvalid('malformed', message.from, rejection);
    else if (this.#handleTerm(message)) this.#dispatch(message);
  }

  /** Counts a message that the node has dropped because of its contents, which are opaque to Raft. */
  reportInvalid(kind: InvalidKind, from: MemberId, reason: string): void {
    this.#state.dropInvalid(kind, from, reason);
  }

  /** Reports a snapshot whose contents do not continue our state. */
  reportSnapshotConflict(header: SnapshotHeader, reason: string): void {
    reportSnapshotConflict(this.#state, header, reason);
  }

  /** Takes the next report of a dropped message, if there is one. */
  takeInvalid(): InvalidMessage | undefined {
    return this.#state.invalid.shift();
  }

  /** Leaves the protocol for good, because our history has diverged (R17). Committed entries are still applied. */
  halt(): void {
    const state = this.#state;
    state.becomeFollower(state.term, NO_MEMBER);
    state.isHalted = true;
  }

  get isHalted(): boolean {
    return this.#state.isHalted;
  }

  /** Reports that the connection to `member` broke. This is only a hint: an election still requires a pre-vote. */
  reportUnreachable(member: MemberId): void {
    const state = this.#state;
    if (state.leadership !== undefined) handleFollowerUnreachable(state.leadership, member);
    else if (state.leader === member) handleLeaderUnreachable(state);
  }

  /**
   * Appends an entry if this member is the leader. A configuration also requires `canChangeConfiguration`. An accepted
   * entry may still fail to commit.
   */
  propose(kind: EntryKind, payload: Uint8Array): ProposeResult {
    return propose(this.#state, kind, payload);
  }

  /**
   * Makes the leader the first member to commit the entries proposed so far. Call it for a command that affects how the
   * leader treats the client's next request, such as a change of permissions.
   */
  requireLeaderCommit(): void {
    const { leadership, log } = this.#state;
    if (leadership !== undefined) leadership.followerCommitBarrier = log.lastIndex;
  }

  /**
   * Requests a quorum's confirmation of the leader. Returns a ticket, which a later `Ready.readState` confirms, or
   * undefined if no leader is known.
   */
  readIndex(): number | undefined {
    return requestReadIndex(this.#state);
  }

  /** The read index for a request that `from` sent in our term, if this member leads and the two are a quorum. */
  readIndexWithoutRound(from: MemberId): Index | undefined {
    return readIndexWithoutRound(this.#state, from);
  }

  /** Reports that the outstanding `Ready.write` has been synced. */
  persisted(): void {
    const state = this.#state;
    state.finishWrite();
    maybeCountOwnVote(state);
    if (state.leadership !== undefined) maybeCommit(state, state.leadership);
    else maybeCommitOnFollower(state);
  }

  /** Drops the entries up to `upTo` from memory. They must be applied and stored in the backend. */
  compact(upTo: Index): void {
    const { log, configurations, applying } = this.#state;
    if (upTo <= log.base.index) return;
    assert(upTo <= applying, 'S1: compaction must not go beyond the applied index');
    const term = log.term(upTo);
    assert(term !== undefined, 'S1: compaction must not go beyond the log');
    log.compact({ index: upTo, term });
    configurations.compact(upTo);
  }

  /** The lowest index, not below the base, followed by at most `entriesMax` entries and `bytesMax` payload bytes. */
  indexBeforeTail(entriesMax: number, bytesMax: number): Index {
    return this.#state.log.indexBeforeTail(entriesMax, bytesMax);
  }

  /**
   * Begins to install a saved and verified snapshot. Returns the complete log to store with it, or undefined if the
   * snapshot is rejected (old term, not newer than the commit index, or a write is outstanding). Blocks all other
   * writes until `finishInstall`.
   */
  beginInstall(header: SnapshotHeader): WriteGroup | undefined {
    return beginInstall(this.#state, header);
  }

  /** Reports that the snapshot and the log returned by `beginInstall` are durable. */
  finishInstall(): void {
    finishInstall(this.#state);
  }

  /** Whether another member could send us a snapshot, if necessary after taking over leadership. */
  get peerHasState(): boolean {
    return peerHasState(this.#state);
  }

  /**
   * Declares the applied state invalid (D6). The member steps down, and applies nothing until a snapshot covers all
   * applied entries.
   */
  discardState(): void {
    discardState(this.#state);
  }

  /** Reports the result of sending a snapshot requested in `Ready.snapshotsWanted`. `index` is the snapshot's index. */
  reportSnapshot(to: MemberId, index: Index, ok: boolean): void {
    reportSnapshot(this.#state, to, index, ok);
  }

  /** Starts a transfer to `target`, or to the best follower for `NO_MEMBER`. Returns false if it cannot start. */
  transferLeader(target: MemberId): boolean {
    return beginTransfer(this.#state, target);
  }

  /** Gives up leadership without naming a successor. */
  stepDown(): void {
    const state = this.#state;
    if (state.leadership !== undefined) state.becomeFollower(state.term, NO_MEMBER);
  }

  /** The payload bytes of the leader's uncommitted entries; 0 on other members. */
  get uncommittedBytes(): number {
    return this.#state.leadership?.uncommittedBytes ?? 0;
  }

  /** Whether a leadership transfer began the current term. */
  get isTransferTerm(): boolean {
    return this.#state.transferTerm === this.term;
  }

  /** Whether this member leads, and the follower acknowledges no entries because it is silent or awaits a snapshot. */
  isStalled(member: MemberId): boolean {
    const progress = this.#state.leadership?.followers.get(member);
    return (
      progress !== undefined && (progress.state === 'snapshot' || progress.silentTicks > this.#state.electionTicks)
    );
  }

  /** Sets the members that get only heartbeats while this member leads, because they have no space for entries. */
  pauseReplication(members: readonly MemberId[]): void {
    this.#state.pausedFollowers = members;
  }

  isReplicationPaused(member: MemberId): boolean {
    return this.#state.pausedFollowers.includes(member);
  }

  /** Records, on the leader, whether a follower is too slow to be a good transferee. */
  markSlow(member: MemberId, isSlow: boolean): void {
    const progress = this.#state.leadership?.followers.get(member);
    if (progress !== undefined) progress.isSlow = isSlow;
  }

  /** Whether the next `takeReady` has committed entries to return. */
  get hasCommitted(): boolean {
    return this.#state.hasCommitted;
  }

  /** The number of committed entries that are on the local disk and have yet to be given to the node. */
  get applyBacklog(): number {
    const { commit, log, applying } = this.#state;
    return Math.max(0, Math.min(commit, log.persisted) - applying);
  }

  /** Returns the pending work, if any, without committed entries unless `mayApply` is set. Call it once per turn. */
  takeReady(mayApply = true): Ready | undefined {
    const state = this.#state;
    const roundsLost = takeTicketsLost(state.tickets);
    beginRound(state);
    if (state.leadership !== undefined) broadcastAppend(state, state.leadership);
    const readState = state.tickets.confirmed;
    state.tickets.confirmed = undefined;
    const messages = state.takeMessages();
    const write = state.takeWrite();
    const committed = mayApply ? state.takeCommitted() : [];
    const snapshotsWanted = state.leadership === undefined ? [] : takeSnapshotsWanted(state, state.leadership);
    assertInvariants(state);
    const hasWork = messages.length + committed.length + snapshotsWanted.length > 0;
    if (!hasWork && write === undefined && readState === undefined && !roundsLost) return undefined;
    return { messages, write, committed, readState, roundsLost, snapshotsWanted };
  }

  status(): RaftStatus {
    return getStatus(this.#state);
  }

  /** Adopts a newer term, and responds to an older one with ours (Raft thesis §3.3). Returns whether to continue. */
  #handleTerm(message: Message): boolean {
    const state = this.#state;
    // A pre-vote names a future term; neither the request nor a grant changes any member's term.
    if (message.type === 'preVote' || (message.type === 'preVoteReply' && message.granted)) return true;
    if (message.term > state.term) {
      // A candidate must not depose a working leader, unless that leader has asked it to (Raft thesis §4.2.3).
      if (message.type === 'vote' && !message.transfer && hasActiveLeader(state)) return false;
      if (message.type === 'vote' && message.transfer) state.transferTerm = message.term;
      state.becomeFollower(message.term, NO_MEMBER);
    } else if (message.term < state.term) {
      respondToStaleTerm(state, message);
      return false;
    }
    return true;
  }

  #dispatch(message: Message): void {
    const state = this.#state;
    const { leadership } = state;
    switch (message.type) {
      case 'preVote':
        handlePreVote(state, message);
        break;
      case 'preVoteReply':
        handlePreVoteReply(state, message);
        break;
      case 'vote':
        handleVote(state, message);
        break;
      case 'voteReply':
        handleVoteReply(state, message);
        break;
      case 'append':
        handleAppendEntries(state, message);
        break;
      case 'appendReply':
        if (leadership !== undefined) handleAppendReply(state, leadership, message);
        break;
      case 'heartbeat':
        handleHeartbeat(state, message);
        break;
      case 'heartbeatReply':
        if (leadership !== undefined) handleHeartbeatReply(state, leadership, message);
        break;
      case 'durableIndex':
        handleDurableIndex(state, message);
        break;
      case 'timeoutNow':
        handleTimeoutNow(state, message);
        break;
      case 'roundRequest':
        handleRoundRequest(state, message);
        break;
      case 'roundReply':
        handleRoundReply(state, message);
        break;
      default:
        unreachable(message);
    }
  }
}
