/**
 * Batched ReadIndex (Raft thesis §6.4). A *round* of heartbeats proves that a quorum was still in the leader's term
 * after a request arrived.
 *
 * 1. Each request gets a ticket. All requests before a `takeReady` share one round. One round is in flight while the
 *    next collects requests.
 * 2. A round has a number, unique in its term. Heartbeats and appends carry the newest number, and responses echo it.
 * 3. A response counts only if it echoes the round's number or a later one. Others were sent before the round began
 *    (etcd-raft #397).
 *
 * A follower sends a `roundRequest` with its boot and a unique context, so it can discard responses meant for an
 * earlier boot. If it forms a quorum with the leader, as in a cluster of three, the request replaces the round.
 * Invariants: R12 (a quorum confirms linearizable reads), R17 (conflicting histories are kept apart).
 */
import { assert } from '../../base/assert.ts';
import { findTermConflict } from './conflict.ts';
import type { Core, Leadership, ReadTickets, RoundInFlight } from './core.ts';
import { type Index, type MemberId, NO_MEMBER } from './entry.ts';
import type { RoundReply, RoundRequest } from './message.ts';
import { hasQuorum, isQuorumOfTwo, isVoter } from './quorum.ts';

/** Issues a ticket for a round that begins after this call; undefined without a known leader. */
export function requestReadIndex(core: Core): number | undefined {
  if (core.leader === NO_MEMBER) return undefined;
  const { tickets } = core;
  tickets.waiting = ++tickets.last;
  return tickets.waiting;
}

/**
 * Returns true once after a leader change has invalidated tickets. Tickets issued since then are dropped too, because
 * the node repeats all its requests.
 */
export function takeTicketsLost(tickets: ReadTickets): boolean {
  if (!tickets.lost) return false;
  tickets.lost = false;
  tickets.waiting = 0;
  return true;
}

/** Begins the next round if requests are waiting and no round is in flight. `broadcastAppend` sends its heartbeats. */
export function beginRound(core: Core): void {
  const { leadership, tickets } = core;
  if (leadership === undefined) {
    if (tickets.waiting > 0 && tickets.inFlight === 0) {
      tickets.inFlight = tickets.waiting;
      tickets.waiting = 0;
      tickets.firstContext = tickets.context + 1;
      tickets.commitAtRequest = core.commit;
      sendRoundRequest(core);
    }
    return;
  }
  if (leadership.round !== undefined || (tickets.waiting === 0 && leadership.pendingRequests.size === 0)) return;
  // Before an entry of our own term is committed, the commit index may be too low (Raft thesis §6.4).
  if (!core.ownTermCommitted) return;
  leadership.round = {
    number: ++leadership.newestRound,
    index: currentReadIndex(core, leadership),
    upTo: tickets.waiting,
    requests: leadership.pendingRequests,
    acks: new Set(),
  };
  leadership.pendingRequests = new Map();
  tickets.inFlight = tickets.waiting;
  tickets.waiting = 0;
  maybeCompleteRound(core, leadership.round);
}

/** The highest index that any member can have committed in this term. A follower may be ahead of the leader. */
function currentReadIndex(core: Core, leadership: Leadership): Index {
  return Math.max(core.commit, leadership.announced);
}

/** Records a response of the current term that echoes `round`. */
export function receiveAck(core: Core, from: MemberId, round: number): void {
  const current = core.leadership?.round;
  if (current === undefined || round < current.number || !isVoter(core.configuration, from)) return;
  current.acks.add(from);
  maybeCompleteRound(core, current);
}

/** Repeats a follower's request under a new context after two heartbeat intervals without a response. */
export function tickReadIndex(core: Core): void {
  const { tickets } = core;
  if (core.leadership !== undefined || tickets.inFlight === 0) return;
  if (++tickets.requestElapsed >= 2 * core.heartbeatTicks) sendRoundRequest(core);
}

/**
 * Returns the read index for a request that `from` sent in the leader's term, or undefined if it needs a round. The
 * request proves that its sender was still in this term after its clients' requests arrived, which is enough if the two
 * members are a quorum.
 */
export function readIndexWithoutRound(core: Core, from: MemberId): Index | undefined {
  const { leadership } = core;
  if (leadership?.followers.has(from) !== true || !core.ownTermCommitted) return undefined;
  return isQuorumOfTwo(core.configuration, core.id, from) ? currentReadIndex(core, leadership) : undefined;
}

/** Responds to a follower's request, or queues it for a round. It replaces an older one whose round has not begun. */
export function handleRoundRequest(core: Core, { from, boot, context }: RoundRequest): void {
  const index = readIndexWithoutRound(core, from);
  if (index === undefined) core.leadership?.pendingRequests.set(from, { boot, context });
  else core.send({ type: 'roundReply', from: core.id, to: from, term: core.term, boot, context, index });
}

/**
 * Handles the leader's response, ignoring it if it is stale. If we have already applied the read index, no append needs
 * to arrive before the read is served, so our history is checked here. The entry at the read index has the leader's
 * term.
 */
export function handleRoundReply(core: Core, message: RoundReply): void {
  const { tickets } = core;
  if (message.from !== core.leader || message.boot !== core.boot || tickets.inFlight === 0) return;
  if (message.context < tickets.firstContext || message.context > tickets.context) return;
  const conflict =
    message.index < tickets.commitAtRequest
      ? `the leader's read index is ${message.index}, but this member has committed up to ${tickets.commitAtRequest}`
      : findTermConflict(core, message.index, message.term);
  if (conflict !== undefined) {
    core.dropInvalid('conflict', message.from, conflict);
    return;
  }
  tickets.confirmed = { upTo: tickets.inFlight, index: message.index, term: message.term };
  tickets.inFlight = 0;
}

function sendRoundRequest(core: Core): void {
  const { tickets, leader, id, term, boot } = core;
  assert(leader !== NO_MEMBER && leader !== id, 'R12: a round request must go to another member that leads');
  tickets.context++;
  tickets.requestElapsed = 0;
  core.send({ type: 'roundRequest', from: id, to: leader, term, boot, context: tickets.context });
}

/** Confirms all requests of the round if a quorum, including this member, has acknowledged it. */
export function maybeCompleteRound(core: Core, round: RoundInFlight): void {
  const { leadership, tickets, id, term } = core;
  assert(leadership?.round === round, 'R12: the round must be the one in flight');
  if (!hasQuorum(core.configuration, (voter) => voter === id || round.acks.has(voter))) return;
  leadership.round = undefined;
  if (round.upTo > 0) {
    tickets.confirmed = { upTo: round.upTo, index: round.index, term };
    tickets.inFlight = 0;
  }
  for (const [to, { boot, context }] of round.requests) {
    core.send({ type: 'roundReply', from: id, to, term, boot, context, index: round.index });
  }
}
