/**
 * Restores a member from a snapshot. This file decides whether the snapshot is new enough and which entries are kept;
 * the node does the I/O. Nothing is written, appended or applied between `beginInstall` and `finishInstall`.
 * Invariants: R11 (the commit and applied indexes never decrease, and a matching log suffix is kept).
 */
import { assert } from '../../base/assert.ts';
import { Configurations } from './confchange/configurations.ts';
import { findTermConflict } from './conflict.ts';
import { NO_MEMBER, type WriteGroup } from './entry.ts';
import { acceptAppend, hasOtherLeader } from './follower.ts';
import type { SnapshotHeader } from './message.ts';
import type { RaftState } from './raft-state.ts';
import { pickTransferee } from './transfer.ts';
import { validateSnapshotHeader } from './validate.ts';

/** Returns the log to store with the snapshot, or undefined if that is invalid, of an old term or not new enough. */
export function beginInstall(raft: RaftState, header: SnapshotHeader): WriteGroup | undefined {
  if (raft.isHalted) return undefined;
  const rejection = validateSnapshotHeader(header, raft.id);
  if (rejection !== undefined) {
    raft.dropInvalid('malformed', header.from, rejection);
    return undefined;
  }
  if (raft.writeOutstanding || header.term < raft.term) return undefined;
  if (header.term === raft.term && hasOtherLeader(raft, header.from)) {
    raft.dropInvalid('contradiction', header.from, 'a snapshot of a second leader in one term');
    return undefined;
  }
  raft.becomeFollower(header.term, header.from);
  const { log, commit } = raft;
  const { index, term } = header.meta;
  const conflict = findTermConflict(raft, index, term);
  if (conflict !== undefined) {
    raft.dropInvalid('conflict', header.from, conflict);
    return undefined;
  }
  // A member that has lost its state also accepts a snapshot below its commit index, provided that it leaves no gap
  // before the log.
  if (raft.needsSnapshot ? index < log.base.index : index <= commit) return undefined;
  // The snapshot must still cover every applied entry, so that none is applied twice by this process.
  if (raft.needsSnapshot && index < raft.applying) return undefined;
  const matchesLog = log.term(index) === term;
  const entries = matchesLog ? log.slice(index + 1) : [];
  return { hardState: raft.beginInstall(header, Math.max(commit, index)), entries };
}

/**
 * Only the current leader's snapshot shows that our history has diverged. A deposed leader may be the one whose history
 * has (R17).
 */
export function reportSnapshotConflict(raft: RaftState, { from, term }: SnapshotHeader, reason: string): void {
  const isFromLeader = term > raft.term || (term === raft.term && !hasOtherLeader(raft, from));
  raft.dropInvalid(isFromLeader ? 'conflict' : 'contradiction', from, reason);
}

/** Whether another member has a valid state: our leader, or a follower that could take over from us. */
export function peerHasState(raft: RaftState): boolean {
  const { leadership } = raft;
  return leadership === undefined ? raft.leader !== NO_MEMBER : pickTransferee(raft, leadership) !== undefined;
}

/**
 * Declares the applied state invalid (D6). The log is intact, so the member still votes and acknowledges entries while
 * it waits for a snapshot. A leader steps down and asks the best follower, if there is one, to campaign.
 */
export function discardState(raft: RaftState): void {
  const { leadership, id: from, term } = raft;
  if (leadership !== undefined) {
    const to = pickTransferee(raft, leadership);
    if (to !== undefined) raft.send({ type: 'timeoutNow', from, to, term });
  }
  if (raft.role !== 'follower') raft.becomeFollower(term, NO_MEMBER);
  raft.needsSnapshot = true;
}

/** Makes the log start after the installed snapshot, and acknowledges the snapshot to the leader. */
export function finishInstall(raft: RaftState): void {
  const { header } = raft.finishInstall();
  const { index, term, configuration } = header.meta;
  raft.log.restore({ index, term });
  raft.configurations = new Configurations(configuration, index, raft.log.slice(index + 1));
  raft.commitTo(index);
  raft.applying = index;
  raft.needsSnapshot = false;
  assert(raft.commit <= raft.log.lastIndex, 'R11: the new log must reach the commit index');
  if (raft.term === header.term && raft.leader === header.from) acceptAppend(raft, header.from, raft.commit, 0);
}
