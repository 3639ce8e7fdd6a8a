/**
 * Leader election with pre-vote. A member votes once per term, and only for an up-to-date log (Raft thesis §3.4,
 * §3.6.1, §9.6). A follower with an active leader ignores vote requests (§4.2.3), except during a leadership transfer.
 * A candidate requests and counts votes only once its own vote is durable. A broken connection to the leader starts a
 * pre-vote immediately (docs/internals/raft.md#elections).
 * Invariants: R1 (one leader per term), R4 (leaders have all committed entries), R6 (persist before sending),
 * R10 (quorums use the latest configuration), V1 (a quorum elects a leader), V5 (simultaneous candidates do not block
 * an election), V11 (quick failover after a broken connection).
 */

import type { Core } from './core.ts';
import { type MemberId, NO_MEMBER } from './entry.ts';
import { becomeLeader } from './leader.ts';
import type { PreVote, PreVoteReply, TimeoutNow, Vote, VoteReply } from './message.ts';
import { voteResult } from './quorum.ts';

/** Advances the election timer of a follower or candidate. */
export function tickElection(core: Core): void {
  core.electionElapsed++;
  if (core.fastCampaignTicks > 0) core.fastCampaignTicks--;
  if (core.electionElapsed < core.randomizedElectionTimeout || !core.promotable) return;
  becomePreCandidate(core);
}

/**
 * Forgets the leader and starts a pre-vote, because the connection to it broke. The leader may still be alive, in which
 * case the other members do not respond. Pre-votes repeat quickly for one election timeout. A second break in that time
 * waits for a tick, so an unstable connection causes at most one pre-vote per tick.
 */
export function handleLeaderUnreachable(core: Core): void {
  core.setLeader(NO_MEMBER);
  if (core.fastCampaignTicks > 0 || !core.promotable) {
    campaignSoon(core);
    return;
  }
  core.fastCampaignTicks = core.electionTicks;
  becomePreCandidate(core);
}

/**
 * Whether this member is the leader or has heard from it within an election timeout. If so, it grants no vote in a
 * newer term.
 */
export function hasActiveLeader(core: Core): boolean {
  return core.leader !== NO_MEMBER && (core.role === 'leader' || core.electionElapsed < core.electionTicks);
}

export function handlePreVote(core: Core, message: PreVote): void {
  if (message.term > core.term && hasActiveLeader(core)) return;
  const granted = message.term > core.term && isElectable(core, message);
  if (granted && shouldYieldTo(core, message)) yieldCampaign(core);
  const term = granted ? message.term : core.term;
  core.send({ type: 'preVoteReply', from: core.id, to: message.from, term, granted });
  // The sender's log is older than ours. The sender may have ignored our pre-vote while it still had a leader, so
  // repeat the pre-vote.
  const unanswered = core.role === 'preCandidate' && core.votes?.has(message.from) === false;
  if (!granted && message.term === core.term + 1 && unanswered) sendPreVote(core, message.from);
}

export function handlePreVoteReply(core: Core, message: PreVoteReply): void {
  const { votes } = core;
  if (core.role !== 'preCandidate' || votes === undefined) return;
  if (message.granted && message.term !== core.term + 1) return;
  if (!votes.has(message.from)) votes.set(message.from, message.granted);
  tallyVotes(core);
}

/** Handles a vote request. `Raft.step` has already adopted its term. */
export function handleVote(core: Core, message: Vote): void {
  const canVote = core.vote === NO_MEMBER && core.leader === NO_MEMBER;
  const granted = (core.vote === message.from || canVote) && isElectable(core, message);
  if (granted) {
    if (core.vote === NO_MEMBER) core.setTermAndVote(core.term, message.from);
    core.resetElectionTimer();
  }
  core.send({ type: 'voteReply', from: core.id, to: message.from, term: core.term, granted });
}

export function handleVoteReply(core: Core, message: VoteReply): void {
  const { votes } = core;
  if (core.role !== 'candidate' || votes === undefined) return;
  // Vote requests are sent only once our own vote is durable. A rejection that arrives earlier responds to a request of
  // an older term.
  if (!core.hardStateDurable) {
    if (message.granted) core.dropInvalid('malformed', message.from, 'an unsolicited vote');
    return;
  }
  const isDuplicate = votes.has(message.from);
  if (!isDuplicate) votes.set(message.from, message.granted);
  tallyVotes(core);
  // Two candidates in one term may both lose: retry sooner than after a whole election timeout.
  const isStillCandidate = core.votes === votes;
  if (!isDuplicate && !message.granted && isStillCandidate) campaignSoon(core);
}

/** Campaigns at the leader's request (Raft thesis §3.10). It skips pre-vote, and overrides an active leader. */
export function handleTimeoutNow(core: Core, message: TimeoutNow): void {
  if (core.role === 'follower' && core.leader === message.from && core.promotable) becomeCandidate(core, 'transfer');
}

/** Counts a candidate's vote for itself once that vote is durable. Called after each WAL write. */
export function maybeCountOwnVote(core: Core): void {
  if (core.role !== 'candidate' || core.votes === undefined || !core.hardStateDurable) return;
  if (core.votes.has(core.id)) return;
  core.votes.set(core.id, true);
  tallyVotes(core);
}

/**
 * Whether a candidate's log is up to date. A log that ends before our commit index lacks committed entries, whatever
 * its last term. Such a candidate could win only if its history had diverged from ours (R17).
 */
function isElectable({ log, commit }: Core, { lastIndex, lastTerm }: PreVote | Vote): boolean {
  return lastIndex >= commit && log.isUpToDate(lastIndex, lastTerm);
}

function becomePreCandidate(core: Core): void {
  core.setLeader(NO_MEMBER);
  core.role = 'preCandidate';
  core.votes = new Map([[core.id, true]]);
  if (core.fastCampaignTicks > 0) campaignSoon(core);
  else core.resetElectionTimer();
  for (const to of otherVoters(core)) sendPreVote(core, to);
  tallyVotes(core);
}

function sendPreVote(core: Core, to: MemberId): void {
  const { lastIndex, lastTerm } = core.log;
  core.send({ type: 'preVote', from: core.id, to, term: core.term + 1, lastIndex, lastTerm });
}

/** Schedules the next pre-vote within a third of an election timeout, at random so that campaigns do not collide. */
function campaignSoon(core: Core): void {
  core.electionElapsed = 0;
  core.randomizedElectionTimeout = 1 + Math.floor((core.random() * core.electionTicks) / 3);
}

/**
 * Breaks the tie between simultaneous pre-votes, which would otherwise all succeed and split the vote. The member with
 * the older log yields or, if the logs are equal, the one with the lower id.
 */
function shouldYieldTo(core: Core, { from, lastIndex, lastTerm }: PreVote): boolean {
  if (core.role !== 'preCandidate') return false;
  return lastTerm !== core.log.lastTerm || lastIndex !== core.log.lastIndex || from > core.id;
}

/** Abandons the pre-vote, and retries after at least one full tick in case the other member fails too. */
function yieldCampaign(core: Core): void {
  core.becomeFollower(core.term, NO_MEMBER);
  campaignSoon(core);
  core.randomizedElectionTimeout++;
}

function becomeCandidate(core: Core, campaign: 'election' | 'transfer'): void {
  const transfer = campaign === 'transfer';
  core.setLeader(NO_MEMBER);
  core.setTermAndVote(core.term + 1, core.id);
  if (transfer) core.transferTerm = core.term;
  core.role = 'candidate';
  core.votes = new Map();
  core.resetElectionTimer();
  const { lastIndex, lastTerm } = core.log;
  const { id: from, term } = core;
  for (const to of otherVoters(core)) {
    core.send({ type: 'vote', from, to, term, lastIndex, lastTerm, transfer }, lastIndex);
  }
}

function tallyVotes(core: Core): void {
  if (core.votes === undefined) return;
  const result = voteResult(core.configuration, core.votes);
  if (result === 'open') return;
  if (result === 'lost') core.becomeFollower(core.term, NO_MEMBER);
  else if (core.role === 'preCandidate') becomeCandidate(core, 'election');
  else becomeLeader(core);
}

function otherVoters(core: Core): MemberId[] {
  return core.configuration.voters.filter((voter) => voter !== core.id);
}
