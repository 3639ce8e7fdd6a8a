/**
 * Hands leadership over (Raft thesis §3.10): proposals stop, the target catches up, and `timeoutNow` makes it campaign while others still
 * hear the leader. Gives up after an election timeout. A leader whose disk is stuck hands over by itself, unless all are slow.
 * Invariant: R14.
 */
import type { MemberId } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Core } from './core.ts';
import type { Leading } from './parts.ts';
import type { Progress } from './progress.ts';
import { isVoter } from './quorum.ts';

/**
 * Starts a hand-over to `target` (`NO_MEMBER`: the most advanced follower). Returns false if we do not lead or no such follower can take
 * over.
 */
export function beginTransfer(core: Core, target: MemberId): boolean {
  const { leading } = core;
  if (leading === undefined) return false;
  if (leading.transferTarget !== NO_MEMBER) return target === NO_MEMBER || target === leading.transferTarget;
  const chosen = target === NO_MEMBER ? furthest(core, leading) : target;
  if (chosen === undefined || chosen === core.id || !isVoter(core.configuration, chosen)) return false;
  const progress = leading.followers.get(chosen);
  if (progress === undefined || !canTakeOver(core, progress)) return false;
  leading.transferTarget = chosen;
  leading.transferElapsed = 0;
  tellTarget(core);
  return true;
}

/** Tells the target to campaign once it holds our whole log. Called when it acknowledges entries and at every heartbeat interval. */
export function tellTarget(core: Core): void {
  const { leading, id, term } = core;
  if (leading === undefined || leading.transferTarget === NO_MEMBER) return;
  const to = leading.transferTarget;
  if (leading.followers.get(to)?.match === core.log.lastIndex) core.send({ type: 'timeoutNow', from: id, to, term });
}

/**
 * One tick: gives up a hand-over after an election timeout, and starts one if the disk is stuck. An empty entry voids a `timeoutNow`
 * already sent, as the target's log is then behind ours.
 */
export function tickTransfer(core: Core, leading: Leading): void {
  if (leading.transferTarget !== NO_MEMBER && ++leading.transferElapsed >= core.electionTicks) {
    leading.transferTarget = NO_MEMBER;
    core.appendEmpty();
  } else if (core.diskStuck && hasFastSuccessor(core, leading)) beginTransfer(core, NO_MEMBER);
}

function hasFastSuccessor(core: Core, leading: Leading): boolean {
  return leading.followers.get(furthest(core, leading) ?? NO_MEMBER)?.isSlow === false;
}

/** The best follower that can take over. Prefers a working connection, then a follower that is not slow, then the longest log. */
export function furthest(core: Core, leading: Leading): MemberId | undefined {
  let best: MemberId | undefined;
  let bestRank = -1;
  for (const [member, progress] of leading.followers) {
    const preference = (progress.state === 'replicate' ? 2 : 0) + (progress.isSlow ? 0 : 1);
    const rank = preference * (core.log.lastIndex + 1) + progress.match;
    if (!isVoter(core.configuration, member) || !canTakeOver(core, progress) || rank <= bestRank) continue;
    best = member;
    bestRank = rank;
  }
  return best;
}

/** Whether the follower is alive and has an image. */
export function canTakeOver(core: Core, progress: Progress): boolean {
  return progress.silentTicks <= core.electionTicks && !progress.needsImage && progress.state !== 'snapshot';
}
