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
import type { Core } from './core.ts';
import { type Entry, type MemberId, NO_MEMBER } from './entry.ts';
import type { Append, Heartbeat, Message } from './message.ts';

export function handleAppendEntries(core: Core, message: Append): void {
  if (!acceptLeader(core, message.from)) return;
  // Drop the append while a snapshot is being installed. The leader retries.
  if (core.installing !== undefined) return;
  const conflict = findAppendConflict(core, message);
  if (conflict !== undefined) {
    core.dropInvalid('conflict', message.from, conflict);
    return;
  }
  const { log } = core;
  const aboveBase = message.entries.filter((entry) => entry.index > log.base.index);
  const prevIndex = Math.max(message.prevIndex, log.base.index);
  if (message.prevIndex >= log.base.index && log.term(message.prevIndex) !== message.prevTerm) {
    rejectAppend(core, message);
    return;
  }
  const firstNew = aboveBase.findIndex((entry) => log.term(entry.index) !== entry.term);
  if (firstNew >= 0) {
    const { index } = aboveBase[firstNew] as Entry;
    // Treat the message as lost. The leader keeps probing at this index until a snapshot has been installed.
    if (index > log.lastIndex && core.logFull) return;
    core.append(aboveBase.slice(firstNew));
  }
  const lastNew = prevIndex + aboveBase.length;
  core.commitTo(Math.min(message.commit, lastNew));
  // The append may be stale, but committed entries always match the leader's log.
  acceptAppend(core, message.from, Math.max(lastNew, core.commit), message.round);
}

export function handleHeartbeat(core: Core, message: Heartbeat): void {
  if (!acceptLeader(core, message.from)) return;
  const { id: from, term } = core;
  if (core.installing === undefined) {
    if (message.commit > core.log.lastIndex) {
      const reason = `this member acknowledged index ${message.commit}, but its log ends at ${core.log.lastIndex}`;
      core.dropInvalid('lostEntries', message.from, reason);
      // The leader sends only a commit index that we acknowledged in its term, so crash recovery has discarded the end
      // of our log as a torn write, or our directory was reverted. The leader never lowers our match index within a
      // term and would not resend those entries, so request a snapshot instead.
      core.send({ type: 'heartbeatReply', from, to: message.from, term, round: 0, needsSnapshot: true });
      return;
    }
    core.commitTo(message.commit);
  }
  const needsSnapshot = core.needsSnapshot && core.installing === undefined;
  core.send({ type: 'heartbeatReply', from, to: message.from, term, round: message.round, needsSnapshot });
}

/** Acknowledges that our log matches the leader's up to `match`, once those entries are durable. */
export function acceptAppend(core: Core, to: MemberId, match: number, round: number): void {
  const { id: from, term, needsSnapshot } = core;
  core.send(
    { type: 'appendReply', from, to, term, accepted: true, match, hintIndex: 0, hintTerm: 0, needsSnapshot, round },
    match,
  );
}

/** Sends the current term to a leader or candidate of an older term, so that it steps down. */
export function respondToStaleTerm(core: Core, { type, from: to }: Message): void {
  const { id: from, term, needsSnapshot } = core;
  if (type === 'append' || type === 'heartbeat') {
    core.send({ type: 'heartbeatReply', from, to, term, round: 0, needsSnapshot });
  } else if (type === 'vote') core.send({ type: 'voteReply', from, to, term, granted: false });
}

/** Follows `from` as the leader of our term. Returns false if we lead, or follow another leader in this term. */
function acceptLeader(core: Core, from: MemberId): boolean {
  if (hasOtherLeader(core, from)) {
    core.dropInvalid('contradiction', from, 'a second leader in one term');
    return false;
  }
  if (core.role !== 'follower' || core.leader === NO_MEMBER) core.becomeFollower(core.term, from);
  core.electionElapsed = 0;
  return true;
}

/** Whether the current term is known to have a leader other than the peer `member`. */
export function hasOtherLeader(core: Core, member: MemberId): boolean {
  return core.role === 'leader' || (core.leader !== NO_MEMBER && core.leader !== member);
}

function rejectAppend(core: Core, message: Append): void {
  const { id: from, term, log, needsSnapshot } = core;
  const hintIndex = log.findConflictByTerm(message.prevIndex, message.prevTerm);
  core.send({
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
