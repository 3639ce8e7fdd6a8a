/**
 * Lets a follower commit without waiting for the leader's commit index, if the two are a quorum. The leader announces
 * how much of its log is durable, and the follower commits what is on both disks. docs/internals/follower-commit.md has
 * the safety argument.
 * Invariants: R7 (committed entries are durable), R8 (only entries of the current term are counted), R12.
 */
import { announcedBytesMax } from '../../base/limits.ts';
import type { MemberId } from './entry.ts';
import type { DurableIndex } from './message.ts';
import type { Progress } from './progress.ts';
import { isQuorumOfTwo } from './quorum.ts';
import type { Leadership, RaftState } from './raft-state.ts';

/** Tells a follower which of the entries sent to it are durable on the leader, if that lets it commit more. */
export function maybeAnnounceDurable(raft: RaftState, leadership: Leadership, to: MemberId, progress: Progress): void {
  const index = Math.min(raft.log.persisted, progress.next - 1);
  if (index <= progress.sentCommit || index < leadership.termStart) return;
  if (raft.commit < leadership.followerCommitBarrier || leadership.uncommittedBytes > announcedBytesMax) return;
  if (!isQuorumOfTwo(raft.configuration, raft.id, to)) return;
  leadership.announced = Math.max(leadership.announced, index);
  progress.sentCommit = index;
  raft.send({ type: 'durableIndex', from: raft.id, to, term: raft.term, index });
}

/**
 * Records the leader's announcement, which may arrive before the entries. If it is lost, the next heartbeat has the
 * commit index.
 */
export function handleDurableIndex(raft: RaftState, { from, index }: DurableIndex): void {
  if (from !== raft.leader) return;
  raft.leaderDurable = Math.max(raft.leaderDurable, index);
  maybeCommitOnFollower(raft);
}

/**
 * Commits the entries that are on both disks. An entry of the current term came from the leader, so the logs match up
 * to it (R3).
 */
export function maybeCommitOnFollower(raft: RaftState): void {
  const index = Math.min(raft.leaderDurable, raft.log.persisted);
  if (raft.installing === undefined && raft.log.term(index) === raft.term) raft.commitTo(index);
}
