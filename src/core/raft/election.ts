/**
 * Leader election with pre-vote. A member votes once per term, and only for an up-to-date log (Raft thesis §3.4,
 * §3.6.1, §9.6). A follower with an active leader ignores vote requests (§4.2.3), except during a leadership transfer.
 * A candidate requests and counts votes only once its own vote is durable.
 *
 * A pre-vote changes no term. A member in term 5 asks for term 6. A grant echoes that 6, which tells it from a grant
 * for an earlier term. A rejection has the responder's own term, so that a member that is behind adopts it.
 *
 * A broken connection to the leader starts a pre-vote immediately (docs/internals/raft.md#elections). After a crash,
 * all followers thus begin together, and would split the vote. So when a pre-candidate receives another's pre-vote:
 *
 *     the sender's log is                reply    own pre-vote
 *     newer, or equal with a higher ID   grant    abandoned (`shouldYieldTo`)
 *     equal with a lower ID              grant    continues
 *     older                              reject   sent to that member again, unless it has responded
 *
 * Invariants: R1 (one leader per term), R4 (leaders have all committed entries), R6 (persist before sending),
 * R10 (quorums use the latest configuration), V1 (a quorum elects a leader), V5 (simultaneous candidates do not block
 * an election), V11 (quick failover after a broken connection).
 */

import { type MemberId, NO_MEMBER } from './entry.ts';
import { becomeLeader } from './leader.ts';
import type { PreVote, PreVoteReply, TimeoutNow, Vote, VoteReply } from './message.ts';
import { voteResult } from './quorum.ts';
import type { RaftState } from './raft-state.ts';

/** Advances the election timer of a follower or candidate. */
export function tickElection(raft: RaftState): void {
  raft.electionElapsed++;
  if (raft.fastCampaignTicks > 0) raft.fastCampaignTicks--;
  if (raft.electionElapsed < raft.randomizedElectionTimeout || !raft.promotable) return;
  becomePreCandidate(raft);
}

/**
 * Forgets the leader and starts a pre-vote, because the connection to it broke. The leader may still be alive, in which
 * case the other members do not respond. Pre-votes repeat quickly for one election timeout. A second break in that time
 * waits for a tick, so an unstable connection causes at most one pre-vote per tick.
 */
export function handleLeaderUnreachable(raft: RaftState): void {
  raft.setLeader(NO_MEMBER);
  if (raft.fastCampaignTicks > 0 || !raft.promotable) {
    campaignSoon(raft);
    return;
  }
  raft.fastCampaignTicks = raft.electionTicks;
  becomePreCandidate(raft);
}

/**
 * Whether this member is the leader or has heard from it within an election timeout. If so, it grants no vote in a
 * newer term.
 */
export function hasActiveLeader(raft: RaftState): boolean {
  return raft.leader !== NO_MEMBER && (raft.role === 'leader' || raft.electionElapsed < raft.electionTicks);
}

export function handlePreVote(raft: RaftState, message: PreVote): void {
  if (message.term > raft.term && hasActiveLeader(raft)) return;
  const granted = message.term > raft.term && isElectable(raft, message);
  if (granted && shouldYieldTo(raft, message)) yieldCampaign(raft);
  const term = granted ? message.term : raft.term;
  raft.send({ type: 'preVoteReply', from: raft.id, to: message.from, term, granted });
  // If the sender asks for the same term as we would, only its log can be the cause of a rejection.
  const hasOlderLog = !granted && message.term === raft.term + 1;
  const isReplyMissing = raft.role === 'preCandidate' && raft.votes?.has(message.from) === false;
  if (hasOlderLog && isReplyMissing) {
    // The sender may have ignored our pre-vote while it still had a leader. Its own shows that it has none now.
    sendPreVote(raft, message.from);
  }
}

export function handlePreVoteReply(raft: RaftState, message: PreVoteReply): void {
  const { votes } = raft;
  if (raft.role !== 'preCandidate' || votes === undefined) return;
  const isGrantForOtherTerm = message.granted && message.term !== raft.term + 1;
  if (isGrantForOtherTerm) return;
  if (!votes.has(message.from)) votes.set(message.from, message.granted);
  tallyVotes(raft);
}

/** Handles a vote request. `Raft.step` has already adopted its term. */
export function handleVote(raft: RaftState, message: Vote): void {
  // If this term has a leader already, its election is over, even for a member that has not voted in it.
  const canVote = raft.vote === NO_MEMBER && raft.leader === NO_MEMBER;
  const granted = (raft.vote === message.from || canVote) && isElectable(raft, message);
  if (granted) {
    if (raft.vote === NO_MEMBER) raft.setTermAndVote(raft.term, message.from);
    raft.resetElectionTimer();
  }
  raft.send({ type: 'voteReply', from: raft.id, to: message.from, term: raft.term, granted });
}

export function handleVoteReply(raft: RaftState, message: VoteReply): void {
  const { votes } = raft;
  if (raft.role !== 'candidate' || votes === undefined) return;
  // Our requests leave only once our own vote is durable, so an earlier reply cannot be for this election. It may still
  // have this term: a member rejects a late request of an older term with its own term (`respondToStaleTerm`).
  if (!raft.hardStateDurable) {
    if (message.granted) raft.dropInvalid('malformed', message.from, 'an unsolicited vote');
    return;
  }
  const isDuplicate = votes.has(message.from);
  if (!isDuplicate) votes.set(message.from, message.granted);
  tallyVotes(raft);
  // Two candidates in one term may both lose: retry sooner than after a whole election timeout.
  const isStillCandidate = raft.votes === votes;
  if (!isDuplicate && !message.granted && isStillCandidate) campaignSoon(raft);
}

/** Campaigns at the leader's request (Raft thesis §3.10). It skips pre-vote, and overrides an active leader. */
export function handleTimeoutNow(raft: RaftState, message: TimeoutNow): void {
  if (raft.role === 'follower' && raft.leader === message.from && raft.promotable) becomeCandidate(raft, 'transfer');
}

/** Counts a candidate's vote for itself once that vote is durable. Called after each WAL write. */
export function maybeCountOwnVote(raft: RaftState): void {
  if (raft.role !== 'candidate' || raft.votes === undefined || !raft.hardStateDurable) return;
  if (raft.votes.has(raft.id)) return;
  raft.votes.set(raft.id, true);
  tallyVotes(raft);
}

/**
 * Whether a candidate's log is up to date. A log that ends before our commit index lacks committed entries, whatever
 * its last term. Such a candidate could win only if its history had diverged from ours (R17).
 */
function isElectable({ log, commit }: RaftState, { lastIndex, lastTerm }: PreVote | Vote): boolean {
  return lastIndex >= commit && log.isUpToDate(lastIndex, lastTerm);
}

function becomePreCandidate(raft: RaftState): void {
  raft.setLeader(NO_MEMBER);
  raft.role = 'preCandidate';
  raft.votes = new Map([[raft.id, true]]);
  if (raft.fastCampaignTicks > 0) campaignSoon(raft);
  else raft.resetElectionTimer();
  for (const to of otherVoters(raft)) sendPreVote(raft, to);
  tallyVotes(raft);
}

function sendPreVote(raft: RaftState, to: MemberId): void {
  const { lastIndex, lastTerm } = raft.log;
  raft.send({ type: 'preVote', from: raft.id, to, term: raft.term + 1, lastIndex, lastTerm });
}

/** Schedules the next pre-vote within a third of an election timeout, at random so that campaigns do not collide. */
function campaignSoon(raft: RaftState): void {
  raft.electionElapsed = 0;
  raft.randomizedElectionTimeout = 1 + Math.floor((raft.random() * raft.electionTicks) / 3);
}

/**
 * Breaks the tie between simultaneous pre-votes, as in the header. Call it only for a granted pre-vote, whose log is
 * not older than ours. A log that differs is then newer.
 */
function shouldYieldTo(raft: RaftState, { from, lastIndex, lastTerm }: PreVote): boolean {
  if (raft.role !== 'preCandidate') return false;
  const hasNewerLog = lastTerm !== raft.log.lastTerm || lastIndex !== raft.log.lastIndex;
  return hasNewerLog || from > raft.id;
}

/** Abandons the pre-vote, and retries soon in case the other member fails too. */
function yieldCampaign(raft: RaftState): void {
  raft.becomeFollower(raft.term, NO_MEMBER);
  campaignSoon(raft);
  // The next tick may be only a moment away, so one more gives the other member at least a full tick.
  raft.randomizedElectionTimeout++;
}

function becomeCandidate(raft: RaftState, campaign: 'election' | 'transfer'): void {
  const transfer = campaign === 'transfer';
  raft.setLeader(NO_MEMBER);
  raft.setTermAndVote(raft.term + 1, raft.id);
  if (transfer) raft.transferTerm = raft.term;
  raft.role = 'candidate';
  raft.votes = new Map();
  raft.resetElectionTimer();
  const { lastIndex, lastTerm } = raft.log;
  const { id: from, term } = raft;
  // A request claims that we have the log up to `lastIndex`, so it waits until that is on disk too.
  const requiredIndex = lastIndex;
  for (const to of otherVoters(raft)) {
    raft.send({ type: 'vote', from, to, term, lastIndex, lastTerm, transfer }, requiredIndex);
  }
}

function tallyVotes(raft: RaftState): void {
  if (raft.votes === undefined) return;
  const result = voteResult(raft.configuration, raft.votes);
  if (result === 'open') return;
  if (result === 'lost') raft.becomeFollower(raft.term, NO_MEMBER);
  else if (raft.role === 'preCandidate') becomeCandidate(raft, 'election');
  else becomeLeader(raft);
}

function otherVoters(raft: RaftState): MemberId[] {
  return raft.configuration.voters.filter((voter) => voter !== raft.id);
}
