/**
 * Quorum rounds: proof that, after a request arrived, a quorum was still in our leader's term (Raft thesis §6.4, batched).
 * 1. Requests get tickets; all requests before a `takeReady` share the round that it begins. One round runs, one waits.
 * 2. A round has a number, unique in its term. Heartbeats and appends carry the newest number, and replies echo it.
 * 3. A reply counts only if it echoes the round's own number or a later one. Replies sent before the round began echo a lower number, and
 *    prove nothing (etcd-raft #397).
 * A follower sends its requests as a `roundRequest` with a context unique in its boot; a delayed reply to an earlier start of it names that
 * boot. Invariant: R12.
 */
import { assert } from '../base/assert.ts';
import type { MemberId } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Core } from './core.ts';
import type { RoundReply, RoundRequest } from './message.ts';
import type { RoundInFlight, Tickets } from './parts.ts';
import { hasQuorum, isVoter } from './quorum.ts';
import { noteCaller, roundDecided } from './spares.ts';

/** Issues a ticket for a round that begins after this call; undefined without a known leader. */
export function requestRound(core: Core): number | undefined {
  if (core.leader === NO_MEMBER) return undefined;
  const { tickets } = core;
  tickets.waiting = ++tickets.last;
  return tickets.waiting;
}

/** Whether a change of leader voided tickets; reported once. It voids later tickets too: the node repeats all its requests. */
export function takeLost(tickets: Tickets): boolean {
  if (!tickets.lost) return false;
  tickets.lost = false;
  tickets.waiting = 0;
  return true;
}

/** Begins the next round if one waits and none runs. `feed.ts` sends its number. */
export function beginRound(core: Core): void {
  const { leading, tickets } = core;
  if (leading === undefined) {
    if (tickets.waiting > 0 && tickets.inFlight === 0) {
      tickets.inFlight = tickets.waiting;
      tickets.waiting = 0;
      tickets.firstContext = tickets.context + 1;
      askLeader(core);
    }
    return;
  }
  if (leading.round !== undefined || (tickets.waiting === 0 && leading.asking.size === 0)) return;
  // Before an entry of our own term is committed, the commit index may be too low (Raft thesis §6.4).
  if (!core.ownTermCommitted) return;
  leading.round = {
    number: ++leading.newestRound,
    index: core.commit,
    upTo: tickets.waiting,
    asked: leading.asking,
    echoed: new Set(),
  };
  leading.asking = new Map();
  tickets.inFlight = tickets.waiting;
  tickets.waiting = 0;
  completeRound(core, leading.round);
}

/** A member replied in our term, echoing `round`. */
export function roundEchoed(core: Core, from: MemberId, round: number): void {
  const current = core.leading?.round;
  if (current === undefined || round < current.number || !isVoter(core.configuration, from)) return;
  current.echoed.add(from);
  completeRound(core, current);
}

/** The configuration changed: the voters heard so far may be a quorum of the new one. */
export function quorumChanged(core: Core): void {
  if (core.leading?.round !== undefined) completeRound(core, core.leading.round);
}

/** Repeats an open round under a new number, once a heartbeat interval. */
export function renumberRound(core: Core): void {
  if (core.leading?.round !== undefined) core.leading.newestRound++;
}

/** A follower's tick: repeats an unanswered request under a new context. */
export function tickQuestion(core: Core): void {
  const { tickets } = core;
  if (core.leading !== undefined || tickets.inFlight === 0) return;
  if (++tickets.askedTicks >= 2 * core.heartbeatTicks) askLeader(core);
}

/** A follower's request to us as leader. It replaces an older one whose round has not begun. */
export function onRoundRequest(core: Core, message: RoundRequest): void {
  core.leading?.asking.set(message.from, { boot: message.boot, context: message.context });
  noteCaller(core, message.from);
}

/** The leader's reply to one of our requests, perhaps an outdated one. */
export function onRoundReply(core: Core, message: RoundReply): void {
  const { tickets } = core;
  if (message.from !== core.leader || message.boot !== core.boot || tickets.inFlight === 0) return;
  if (message.context < tickets.firstContext || message.context > tickets.context) return;
  tickets.answered = { upTo: tickets.inFlight, index: message.index };
  tickets.inFlight = 0;
}

function askLeader(core: Core): void {
  const { tickets, leader, id, term, boot } = core;
  assert(leader !== NO_MEMBER && leader !== id, 'R12: a question without a leader to ask');
  tickets.context++;
  tickets.askedTicks = 0;
  core.send({ type: 'roundRequest', from: id, to: leader, term, boot, context: tickets.context });
}

/** Answers all requests of the round if a quorum, ourselves included, has echoed it. */
function completeRound(core: Core, round: RoundInFlight): void {
  const { leading, tickets, id, term } = core;
  assert(leading?.round === round, 'R12: a round of another term');
  if (!hasQuorum(core.configuration, (voter) => voter === id || round.echoed.has(voter))) return;
  leading.round = undefined;
  roundDecided(leading, round.echoed);
  if (round.upTo > 0) {
    tickets.answered = { upTo: round.upTo, index: round.index };
    tickets.inFlight = 0;
  }
  for (const [to, { boot, context }] of round.asked) {
    core.send({ type: 'roundReply', from: id, to, term, boot, context, index: round.index });
  }
}
