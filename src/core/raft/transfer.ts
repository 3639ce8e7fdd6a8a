/**
 * Leadership transfer (Raft thesis §3.10). The leader stops accepting proposals, lets the transferee catch up, and
 * sends it `timeoutNow`. The transfer is aborted after an election timeout. A leader whose disk is stuck starts a
 * transfer itself, unless all followers are slow too. Invariants: R14 (no commands during leadership transfer).
 */

import { type MemberId, NO_MEMBER } from './entry.ts';
import type { Progress } from './progress.ts';
import { isVoter } from './quorum.ts';
import type { Leadership, RaftState } from './raft-state.ts';

/**
 * Starts a transfer to `target`, or to the best follower for `NO_MEMBER`. Returns false if this member is not the
 * leader or the target cannot take over.
 */
export function beginTransfer(raft: RaftState, target: MemberId): boolean {
  const { leadership } = raft;
  if (leadership === undefined) return false;
  if (leadership.leadTransferee !== NO_MEMBER) return target === NO_MEMBER || target === leadership.leadTransferee;
  const transferee = target === NO_MEMBER ? pickTransferee(raft, leadership) : target;
  if (transferee === undefined || transferee === raft.id || !isVoter(raft.configuration, transferee)) return false;
  const progress = leadership.followers.get(transferee);
  if (progress === undefined || !canTakeOver(raft, progress)) return false;
  leadership.leadTransferee = transferee;
  leadership.transferElapsed = 0;
  maybeSendTimeoutNow(raft);
  return true;
}

/** Tells the target to campaign once it holds our whole log. Called when it acknowledges entries and at heartbeats. */
export function maybeSendTimeoutNow(raft: RaftState): void {
  const { leadership, id, term } = raft;
  if (leadership === undefined || leadership.leadTransferee === NO_MEMBER) return;
  const to = leadership.leadTransferee;
  if (leadership.followers.get(to)?.match === raft.log.lastIndex) raft.send({ type: 'timeoutNow', from: id, to, term });
}

/**
 * Aborts a transfer after an election timeout, and starts one if the disk is stuck. Aborting appends an empty entry,
 * which puts the transferee's log behind ours in case `timeoutNow` was already sent. It also invalidates the lease TTLs
 * sent to the transferee (see `RemainingTtls`).
 */
export function tickTransfer(raft: RaftState, leadership: Leadership): void {
  if (leadership.leadTransferee !== NO_MEMBER && ++leadership.transferElapsed >= raft.electionTicks) {
    leadership.leadTransferee = NO_MEMBER;
    raft.appendEmpty();
  } else if (raft.diskStuck && hasFastSuccessor(raft, leadership)) beginTransfer(raft, NO_MEMBER);
}

function hasFastSuccessor(raft: RaftState, leadership: Leadership): boolean {
  return leadership.followers.get(pickTransferee(raft, leadership) ?? NO_MEMBER)?.isSlow === false;
}

/** The best follower that can take over. Prefers a working connection, then not being slow, then the longest log. */
export function pickTransferee(raft: RaftState, leadership: Leadership): MemberId | undefined {
  let best: MemberId | undefined;
  let bestRank = -1;
  for (const [member, progress] of leadership.followers) {
    const preference = (progress.state === 'replicate' ? 2 : 0) + (progress.isSlow ? 0 : 1);
    // The factor exceeds every match index, so the length of the log only breaks ties.
    const rank = preference * (raft.log.lastIndex + 1) + progress.match;
    if (!isVoter(raft.configuration, member) || !canTakeOver(raft, progress) || rank <= bestRank) continue;
    best = member;
    bestRank = rank;
  }
  return best;
}

/** Whether the follower is alive and needs no snapshot. */
export function canTakeOver(raft: RaftState, progress: Progress): boolean {
  return progress.silentTicks <= raft.electionTicks && !progress.needsSnapshot && progress.state !== 'snapshot';
}
