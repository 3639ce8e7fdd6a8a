/**
 * A follower's reactions to its leader's messages: append entries, cut off only conflicts, learn the commit index (Raft thesis §3.5). Its
 * answers wait in the core until the disk holds what they vouch for. Impossible input from a broken peer is refused as a value: a conflict
 * with committed entries changes nothing and is counted.
 * Invariants: R3, R5, R6, R7, R9.
 */
import type { Entry, MemberId } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Core } from './core.ts';
import type { Append, Heartbeat, Message } from './message.ts';

export function onAppend(core: Core, message: Append): void {
  if (!follow(core, message.from)) return;
  // A snapshot's log is replacing the log on disk; the leader retries.
  if (core.installing !== undefined) return;
  const { log } = core;
  const behind = message.entries.filter((entry) => entry.index > log.base.index);
  const below = message.entries.at(-behind.length - 1);
  if (below !== undefined && below.index === log.base.index && below.term !== log.base.term) {
    core.refuse('an append with another entry at our base');
    return;
  }
  const prevIndex = Math.max(message.prevIndex, log.base.index);
  if (message.prevIndex >= log.base.index && log.term(message.prevIndex) !== message.prevTerm) {
    if (message.prevIndex <= core.commit) core.refuse('an append behind another entry than the committed one');
    else reject(core, message);
    return;
  }
  const fresh = behind.findIndex((entry) => log.term(entry.index) !== entry.term);
  if (fresh >= 0) {
    if ((behind[fresh] as Entry).index <= core.commit) {
      core.refuse('an append that conflicts with a committed entry');
      return;
    }
    // Ignored like a lost message: the leader probes from here on until an image has come.
    if ((behind[fresh] as Entry).index > log.lastIndex && core.logFull) return;
    core.append(behind.slice(fresh));
  }
  const lastNew = prevIndex + behind.length;
  core.commitTo(Math.min(message.commit, lastNew));
  // Committed entries equal the leader's log too, whatever this append holds; it may be late.
  accept(core, message.from, Math.max(lastNew, core.commit), message.round);
}

export function onHeartbeat(core: Core, message: Heartbeat): void {
  if (!follow(core, message.from)) return;
  const { id: from, term } = core;
  if (core.installing === undefined) {
    if (message.commit > core.log.lastIndex) {
      core.refuse('a heartbeat that commits beyond our log');
      // A leader commits here only entries that we acknowledged in its term: so the end of our log was lost at startup and taken for a torn
      // write. The leader ignores a rejection below that index, which would block us until another term; an image helps in this one.
      core.send({ type: 'heartbeatReply', from, to: message.from, term, round: 0, needsSnapshot: true });
      return;
    }
    core.commitTo(message.commit);
  }
  const needsSnapshot = core.needsSnapshot && core.installing === undefined;
  core.send({ type: 'heartbeatReply', from, to: message.from, term, round: message.round, needsSnapshot });
}

/** Tells `to` that our log equals its own up to `match`, as soon as that is on disk. */
export function accept(core: Core, to: MemberId, match: number, round: number): void {
  const { id: from, term, needsSnapshot } = core;
  core.send(
    { type: 'appendReply', from, to, term, accepted: true, match, hintIndex: 0, hintTerm: 0, needsSnapshot, round },
    match,
  );
}

/** Tells leaders and candidates of an old term the current one; otherwise an old leader stays stuck. */
export function answerOldTerm(core: Core, { type, from: to }: Message): void {
  const { id: from, term, needsSnapshot } = core;
  if (type === 'append' || type === 'heartbeat') {
    core.send({ type: 'heartbeatReply', from, to, term, round: 0, needsSnapshot });
  } else if (type === 'vote') core.send({ type: 'voteReply', from, to, term, granted: false });
}

/** Follows `from` as the leader of our term. Returns false if we lead, or follow another leader in this term. */
function follow(core: Core, from: MemberId): boolean {
  if (core.role === 'leader' || (core.leader !== NO_MEMBER && core.leader !== from)) {
    core.refuse('a second leader in one term');
    return false;
  }
  if (core.role !== 'follower' || core.leader === NO_MEMBER) core.becomeFollower(core.term, from);
  core.electionElapsed = 0;
  return true;
}

function reject(core: Core, message: Append): void {
  const { id: from, term, log, needsSnapshot } = core;
  const hintIndex = log.lastAtMost(message.prevIndex, message.prevTerm);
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
