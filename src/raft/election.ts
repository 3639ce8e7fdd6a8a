/**
 * Elections: always with pre-vote, one vote per term, and only for an up-to-date log (Raft thesis §3.4, §3.6.1, §9.6). A follower that
 * hears from a leader refuses to take part (§4.2.3), unless that leader itself asked for the campaign. A candidate requests and counts
 * votes only when its own vote is on disk. When the connection to the leader breaks, a pre-vote starts at once (docs/decisions/0025).
 * Invariants: R1, R4, R6, R10, V1, V5, V11.
 */
import type { MemberId, Term } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Core } from './core.ts';
import { becomeLeader } from './leader.ts';
import type { PreVote, PreVoteReply, TimeoutNow, Vote, VoteReply } from './message.ts';
import { tally } from './quorum.ts';

/** One tick of a member that does not lead. */
export function tickElection(core: Core): void {
  core.electionElapsed++;
  if (core.hurryTicks > 0) core.hurryTicks--;
  if (core.electionElapsed < core.timeoutTicks || !core.promotable) return;
  beginPreVote(core);
}

/**
 * The connection to the leader broke; the leader itself may be alive. Forgets it and starts a pre-vote in this step. Members that still
 * hear the leader do not reply, and pre-votes repeat quickly for an election timeout. Another loss within that time starts none before the
 * next tick, so an unstable connection costs others at most one pre-vote per tick.
 */
export function leaderLinkLost(core: Core): void {
  core.setLeader(NO_MEMBER);
  if (core.hurryTicks > 0 || !core.promotable) {
    campaignSoon(core);
    return;
  }
  core.hurryTicks = core.electionTicks;
  beginPreVote(core);
}

/** Whether the leader is known and recently heard. If so, this member grants no vote in a newer term. */
export function hearsLeader(core: Core): boolean {
  return core.leader !== NO_MEMBER && (core.role === 'leader' || core.electionElapsed < core.electionTicks);
}

export function onPreVote(core: Core, message: PreVote): void {
  if (message.term > core.term && hearsLeader(core)) return;
  const granted = message.term > core.term && core.log.isUpToDate(message.lastIndex, message.lastTerm);
  if (granted && outranks(core, message)) makeWay(core);
  const term = granted ? message.term : core.term;
  core.send({ type: 'preVoteReply', from: core.id, to: message.from, term, granted });
  // Its log is older. It may have passed over our question while it still heard the leader, and would answer now.
  const unanswered = core.role === 'preCandidate' && core.campaign?.votes.has(message.from) === false;
  if (!granted && message.term === core.term + 1 && unanswered) askPreVote(core, message.from);
}

export function onPreVoteReply(core: Core, message: PreVoteReply): void {
  const { campaign } = core;
  if (core.role !== 'preCandidate' || campaign === undefined) return;
  if (message.granted && message.term !== core.term + 1) return;
  if (!campaign.votes.has(message.from)) campaign.votes.set(message.from, message.granted);
  countBallot(core);
}

/** A vote request in our term; `step` has entered that term. */
export function onVote(core: Core, message: Vote): void {
  const free = core.vote === NO_MEMBER && core.leader === NO_MEMBER;
  const granted = (core.vote === message.from || free) && core.log.isUpToDate(message.lastIndex, message.lastTerm);
  if (granted) {
    if (core.vote === NO_MEMBER) core.enterTerm(core.term, message.from);
    core.resetElectionTimer();
  }
  core.send({ type: 'voteReply', from: core.id, to: message.from, term: core.term, granted });
}

export function onVoteReply(core: Core, message: VoteReply): void {
  const { campaign } = core;
  if (core.role !== 'candidate' || campaign === undefined) return;
  // Vote requests leave only when our own vote is on disk. An earlier refusal may answer an older term's request, under the current term.
  if (!core.hardStateDurable) {
    if (message.granted) core.refuse('a vote that was not asked for');
    return;
  }
  const told = campaign.votes.has(message.from);
  if (!told) campaign.votes.set(message.from, message.granted);
  countBallot(core);
  // Two candidates in one term may both lose: retry sooner than after a whole election timeout.
  if (!told && !message.granted && core.campaign === campaign) campaignSoon(core);
}

/** The leader hands over to us (Raft thesis §3.10): no pre-vote, and members may vote although they hear the leader. */
export function onTimeoutNow(core: Core, message: TimeoutNow): void {
  if (core.role === 'follower' && core.leader === message.from && core.promotable) becomeCandidate(core, true);
}

/** A write is on disk. If it includes our vote for ourselves, that vote counts from here on. */
export function ownVoteDurable(core: Core): void {
  if (core.role !== 'candidate' || core.campaign === undefined || !core.hardStateDurable) return;
  if (core.campaign.votes.has(core.id)) return;
  core.campaign.votes.set(core.id, true);
  countBallot(core);
}

function beginPreVote(core: Core): void {
  core.setLeader(NO_MEMBER);
  core.role = 'preCandidate';
  core.campaign = { votes: new Map([[core.id, true]]), transfer: false };
  if (core.hurryTicks > 0) campaignSoon(core);
  else core.resetElectionTimer();
  askVoters(core, (to) => askPreVote(core, to));
  countBallot(core);
}

function askPreVote(core: Core, to: MemberId): void {
  const { lastIndex, lastTerm } = core.log;
  const term: Term = core.term + 1;
  core.send({ type: 'preVote', from: core.id, to, term, lastIndex, lastTerm });
}

/** Schedules the next pre-vote within a third of an election timeout, at random so that members do not all ask at once. */
function campaignSoon(core: Core): void {
  core.electionElapsed = 0;
  core.timeoutTicks = 1 + Math.floor((core.random() * core.electionTicks) / 3);
}

/**
 * Members that lose the leader start pre-votes at the same moment; all would succeed, and each would then vote for itself. So of two, one
 * gives up: the one with the older log, or with equal logs the one with the lower id.
 */
function outranks(core: Core, { from, lastIndex, lastTerm }: PreVote): boolean {
  if (core.role !== 'preCandidate') return false;
  return lastTerm !== core.log.lastTerm || lastIndex !== core.log.lastIndex || from > core.id;
}

/** Gives up the pre-vote, for at least a whole tick: the other member may fail too. */
function makeWay(core: Core): void {
  core.becomeFollower(core.term, NO_MEMBER);
  campaignSoon(core);
  core.timeoutTicks++;
}

function becomeCandidate(core: Core, transfer: boolean): void {
  core.setLeader(NO_MEMBER);
  core.enterTerm(core.term + 1, core.id);
  core.role = 'candidate';
  core.campaign = { votes: new Map(), transfer };
  core.resetElectionTimer();
  const { lastIndex, lastTerm } = core.log;
  const { id: from, term } = core;
  askVoters(core, (to) => core.send({ type: 'vote', from, to, term, lastIndex, lastTerm, transfer }, lastIndex));
}

function countBallot(core: Core): void {
  const { campaign } = core;
  if (campaign === undefined) return;
  switch (tally(core.configuration, campaign.votes)) {
    case 'won':
      if (core.role === 'preCandidate') becomeCandidate(core, false);
      else becomeLeader(core);
      return;
    case 'lost':
      core.becomeFollower(core.term, NO_MEMBER);
      return;
    case 'open':
  }
}

function askVoters(core: Core, ask: (voter: MemberId) => void): void {
  for (const voter of core.configuration.voters) if (voter !== core.id) ask(voter);
}
