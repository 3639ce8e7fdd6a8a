/**
 * Handles appends and heartbeats on a follower (Raft thesis §3.5). The log is truncated only at a conflict, and an
 * acknowledgement is held back until its entries are durable. An append that conflicts with this member's history is
 * dropped and reported (`conflict.ts`).
 *
 * Responses echo `round`, by which the leader confirms reads (`read-index.ts`).
 * Invariants: R3 (log matching), R5 (members apply identical entries), R6 (persist before sending), R7 (committed
 * entries are durable), R9 (replication never regresses), R17 (conflicting histories are kept apart).
 */

import { findAppendConflict } from './conflict.ts';
import { type Entry, type MemberId, NO_MEMBER } from './entry.ts';
import type { Append, Heartbeat, Message } from './message.ts';
import type { RaftState } from './raft-state.ts';

export function handleAppendEntries(raft: RaftState, message: Append): void {
  if (!acceptLeader(raft, message.from)) return;
  // Drop the append while a snapshot is being installed. The leader retries.
  if (raft.installing !== undefined) return;
  const conflict = findAppendConflict(raft, message);
  if (conflict !== undefined) {
    raft.dropInvalid('conflict', message.from, conflict);
    return;
  }
  const { log } = raft;
  const aboveBase = message.entries.filter((entry) => entry.index > log.base.index);
  const prevIndex = Math.max(message.prevIndex, log.base.index);
  if (message.prevIndex >= log.base.index && log.term(message.prevIndex) !== message.prevTerm) {
    rejectAppend(raft, message);
    return;
  }
  const firstNew = aboveBase.findIndex((entry) => log.term(entry.index) !== entry.term);
  if (firstNew >= 0) {
    const { index } = aboveBase[firstNew] as Entry;
    // Treat the message as lost. The leader keeps probing at this index until a snapshot has been installed.
    if (index > log.lastIndex && raft.logFull) return;
    raft.append(aboveBase.slice(firstNew));
  }
  const lastNew = prevIndex + aboveBase.length;
  raft.commitTo(Math.min(message.commit, lastNew));
  // The append may be stale, but committed entries always match the leader's log.
  acceptAppend(raft, message.from, Math.max(lastNew, raft.commit), message.round);
}

export function handleHeartbeat(raft: RaftState, message: Heartbeat): void {
  if (!acceptLeader(raft, message.from)) return;
  const { id: from, term } = raft;
  if (raft.installing === undefined) {
    if (message.commit > raft.log.lastIndex) {
      const reason = `this member acknowledged index ${message.commit}, but its log ends at ${raft.log.lastIndex}`;
      raft.dropInvalid('lostEntries', message.from, reason);
      // The leader sends only a commit index that we acknowledged in its term, so crash recovery has discarded the end
      // of our log as a torn write, or our directory was reverted. The leader never lowers our match index within a
      // term and would not resend those entries, so request a snapshot instead.
      raft.send({ type: 'heartbeatReply', from, to: message.from, term, round: 0, needsSnapshot: true });
      return;
    }
    raft.commitTo(message.commit);
  }
  const needsSnapshot = raft.needsSnapshot && raft.installing === undefined;
  raft.send({ type: 'heartbeatReply', from, to: message.from, term, round: message.round, needsSnapshot });
}

/** Acknowledges that our log matches the leader's up to `match`, once those entries are durable. */
export function acceptAppend(raft: RaftState, to: MemberId, match: number, round: number): void {
  const { id: from, term, needsSnapshot } = raft;
  raft.send(
    { type: 'appendReply', from, to, term, accepted: true, match, hintIndex: 0, hintTerm: 0, needsSnapshot, round },
    match,
  );
}

/** Sends the current term to a leader or candidate of an older term, so that it steps down. */
export function respondToStaleTerm(raft: RaftState, { type, from: to }: Message): void {
  const { id: from, term, needsSnapshot } = raft;
  if (type === 'append' || type === 'heartbeat') {
    raft.send({ type: 'heartbeatReply', from, to, term, round: 0, needsSnapshot });
  } else if (type === 'vote') raft.send({ type: 'voteReply', from, to, term, granted: false });
}

/** Follows `from` as the leader of our term. Returns false if we lead, or follow another leader in this term. */
function acceptLeader(raft: RaftState, from: MemberId): boolean {
  if (hasOtherLeader(raft, from)) {
    raft.dropInvalid('contradiction', from, 'a second leader in one term');
    return false;
  }
  if (raft.role !== 'follower' || raft.leader === NO_MEMBER) raft.becomeFollower(raft.term, from);
  raft.electionElapsed = 0;
  return true;
}

/** Whether the current term is known to have a leader other than the peer `member`. */
export function hasOtherLeader(raft: RaftState, member: MemberId): boolean {
  return raft.role === 'leader' || (raft.leader !== NO_MEMBER && raft.leader !== member);
}

function rejectAppend(raft: RaftState, message: Append): void {
  const { id: from, term, log, needsSnapshot } = raft;
  const hintIndex = log.findConflictByTerm(message.prevIndex, message.prevTerm);
  raft.send({
    type: 'appendReply',
    from,
    to: message.from,
    term,
    accepted: false,
    match: message.prevIndex,
    hintIndex,
    hintTerm: log.term(hintIndex) ?? 0,
    needsSnapshot,
    round: message.round,
  });
}
