/**
 * Lets a follower commit without waiting for the leader's commit index, if the two are a quorum. The leader announces
 * how much of its log is durable, and the follower commits what is on both disks. docs/internals/follower-commit.md has
 * the safety argument.
 * Invariants: R7 (committed entries are durable), R8 (only entries of the current term are counted), R12.
 */
import { announcedBytesMax } from '../../base/limits.ts';
import type { Core, Leadership } from './core.ts';
import type { MemberId } from './entry.ts';
import type { DurableIndex } from './message.ts';
import type { Progress } from './progress.ts';
import { isQuorumOfTwo } from './quorum.ts';

/** Tells a follower which of the entries sent to it are durable on the leader, if that lets it commit more. */
export function maybeAnnounceDurable(core: Core, leadership: Leadership, to: MemberId, progress: Progress): void {
  const index = Math.min(core.log.persisted, progress.next - 1);
  if (index <= progress.sentCommit || index < leadership.termStart) return;
  if (core.commit < leadership.leaderCommitIndex || leadership.uncommittedBytes > announcedBytesMax) return;
  if (!isQuorumOfTwo(core.configuration, core.id, to)) return;
  leadership.announced = Math.max(leadership.announced, index);
  progress.sentCommit = index;
  core.send({ type: 'durableIndex', from: core.id, to, term: core.term, index });
}

/**
 * Records the leader's announcement, which may arrive before the entries. If it is lost, the next heartbeat has the
 * commit index.
 */
export function handleDurableIndex(core: Core, { from, index }: DurableIndex): void {
  if (from !== core.leader) return;
  core.leaderDurable = Math.max(core.leaderDurable, index);
  maybeCommitOnFollower(core);
}

/**
 * Commits the entries that are on both disks. An entry of the current term came from the leader, so the logs match up
 * to it (R3).
 */
export function maybeCommitOnFollower(core: Core): void {
  const index = Math.min(core.leaderDurable, core.log.persisted);
  if (core.installing === undefined && core.log.term(index) === core.term) core.commitTo(index);
}
