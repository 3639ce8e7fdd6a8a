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
 * The round yields the *read index*, which a member must apply before it serves the requests. Tickets ascend, so
 * `ReadTickets` keeps only the highest of each stage: `waiting`, then `inFlight`, then `confirmed`. 0 means none.
 *
 * A follower asks the leader for the round with a `roundRequest`. That carries its boot and a *context*, which numbers
 * these messages, so it can discard responses to earlier ones. If the follower forms a quorum with the leader, as in a
 * cluster of three, the request replaces the round.
 * Invariants: R12 (a quorum confirms linearizable reads), R17 (conflicting histories are kept apart).
 */
import { assert } from '../../base/assert.ts';
import { findTermConflict } from './conflict.ts';
import { type Index, type MemberId, NO_MEMBER } from './entry.ts';
import type { RoundReply, RoundRequest } from './message.ts';
import { hasQuorum, isQuorumOfTwo, isVoter } from './quorum.ts';
import type { Leadership, RaftState, ReadTickets, RoundInFlight } from './raft-state.ts';

/** Issues a ticket for a round that begins after this call; undefined without a known leader. */
export function requestReadIndex(raft: RaftState): number | undefined {
  if (raft.leader === NO_MEMBER) return undefined;
  const { tickets } = raft;
  tickets.waiting = ++tickets.last;
  return tickets.waiting;
}

/**
 * Returns true once after a leader change has invalidated tickets. Tickets issued since then are dropped too, because
 * the node repeats all its requests. Call it before `beginRound`, while those are still only `waiting`.
 */
export function takeTicketsLost(tickets: ReadTickets): boolean {
  if (!tickets.lost) return false;
  tickets.lost = false;
  tickets.waiting = 0;
  return true;
}

/**
 * Begins the next round if requests are waiting and no round is in flight. A follower asks the leader for it. On the
 * leader, `broadcastAppend` then sends its heartbeats.
 */
export function beginRound(raft: RaftState): void {
  const { leadership, tickets } = raft;
  if (leadership === undefined) {
    if (tickets.waiting > 0 && tickets.inFlight === 0) {
      tickets.inFlight = tickets.waiting;
      tickets.waiting = 0;
      tickets.firstContext = tickets.context + 1;
      tickets.commitAtRequest = raft.commit;
      sendRoundRequest(raft);
    }
    return;
  }
  if (leadership.round !== undefined || (tickets.waiting === 0 && leadership.pendingRequests.size === 0)) return;
  // Before an entry of our own term is committed, the commit index may be too low (Raft thesis §6.4).
  if (!raft.ownTermCommitted) return;
  leadership.round = {
    number: ++leadership.newestRound,
    index: currentReadIndex(raft, leadership),
    upTo: tickets.waiting,
    requests: leadership.pendingRequests,
    acks: new Set(),
  };
  leadership.pendingRequests = new Map();
  tickets.inFlight = tickets.waiting;
  tickets.waiting = 0;
  maybeCompleteRound(raft, leadership.round);
}

/**
 * The highest index that any member can have committed in this term. A follower can commit ahead of the leader, up to
 * the index that the leader has `announced` as durable (`follower-commit.ts`).
 */
function currentReadIndex(raft: RaftState, leadership: Leadership): Index {
  return Math.max(raft.commit, leadership.announced);
}

/** Records a response of the current term that echoes `round`. */
export function receiveAck(raft: RaftState, from: MemberId, round: number): void {
  const current = raft.leadership?.round;
  if (current === undefined || round < current.number || !isVoter(raft.configuration, from)) return;
  current.acks.add(from);
  maybeCompleteRound(raft, current);
}

/** Repeats a follower's request under a new context after two heartbeat intervals without a response. */
export function tickReadIndex(raft: RaftState): void {
  const { tickets } = raft;
  if (raft.leadership !== undefined || tickets.inFlight === 0) return;
  if (++tickets.requestElapsed >= 2 * raft.heartbeatTicks) sendRoundRequest(raft);
}

/**
 * Returns the read index for a request that `from` sent in the leader's term, or undefined if it needs a round. The
 * request proves that its sender was still in this term after its clients' requests arrived, which is enough if the two
 * members are a quorum.
 */
export function readIndexWithoutRound(raft: RaftState, from: MemberId): Index | undefined {
  const { leadership } = raft;
  if (leadership?.followers.has(from) !== true || !raft.ownTermCommitted) return undefined;
  return isQuorumOfTwo(raft.configuration, raft.id, from) ? currentReadIndex(raft, leadership) : undefined;
}

/** Responds to a follower's request, or queues it for a round. It replaces an older one whose round has not begun. */
export function handleRoundRequest(raft: RaftState, { from, boot, context }: RoundRequest): void {
  const index = readIndexWithoutRound(raft, from);
  if (index === undefined) raft.leadership?.pendingRequests.set(from, { boot, context });
  else raft.send({ type: 'roundReply', from: raft.id, to: from, term: raft.term, boot, context, index });
}

/**
 * Handles the leader's response, ignoring it if it is stale. After a loss of data, the leader's history can differ from
 * ours. An append would reveal that, but if we have already applied the read index, the read is served without one. So
 * the read index is checked here: it cannot be below what we had committed, and its entry has the leader's term (R17).
 */
export function handleRoundReply(raft: RaftState, message: RoundReply): void {
  const { tickets } = raft;
  if (message.from !== raft.leader || message.boot !== raft.boot || tickets.inFlight === 0) return;
  if (message.context < tickets.firstContext || message.context > tickets.context) return;
  const conflict =
    message.index < tickets.commitAtRequest
      ? `the leader's read index is ${message.index}, but this member has committed up to ${tickets.commitAtRequest}`
      : findTermConflict(raft, message.index, message.term);
  if (conflict !== undefined) {
    raft.dropInvalid('conflict', message.from, conflict);
    return;
  }
  tickets.confirmed = { upTo: tickets.inFlight, index: message.index, term: message.term };
  tickets.inFlight = 0;
}

function sendRoundRequest(raft: RaftState): void {
  const { tickets, leader, id, term, boot } = raft;
  assert(leader !== NO_MEMBER && leader !== id, 'R12: a round request must go to another member that leads');
  tickets.context++;
  tickets.requestElapsed = 0;
  raft.send({ type: 'roundRequest', from: id, to: leader, term, boot, context: tickets.context });
}

/** Confirms all requests of the round if a quorum, including this member, has acknowledged it. */
export function maybeCompleteRound(raft: RaftState, round: RoundInFlight): void {
  const { leadership, tickets, id, term } = raft;
  assert(leadership?.round === round, 'R12: the round must be the one in flight');
  if (!hasQuorum(raft.configuration, (voter) => voter === id || round.acks.has(voter))) return;
  leadership.round = undefined;
  if (round.upTo > 0) {
    tickets.confirmed = { upTo: round.upTo, index: round.index, term };
    tickets.inFlight = 0;
  }
  for (const [to, { boot, context }] of round.requests) {
    raft.send({ type: 'roundReply', from: id, to, term, boot, context, index: round.index });
  }
}
