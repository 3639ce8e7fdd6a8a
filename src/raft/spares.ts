/**
 * Identifies *spare* followers, whose messages a busy leader may delay and batch (docs/decisions/0039). A follower is spare if the last
 * quorum formed without it and it has forwarded no client request recently. It stops being spare when it responds in time for a quorum.
 * Entries and ReadIndex rounds are tracked separately, because a follower with a hung disk still responds to heartbeats.
 */
import { type Index, type MemberId, NO_MEMBER } from '../storage/format/entry.ts';
import type { Core } from './core.ts';
import type { Progress } from './progress.ts';
import type { Leadership } from './state.ts';

/** Records which followers were not part of the quorum that committed `index`. */
export function recordCommitQuorum(leadership: Leadership, index: Index): void {
  for (const progress of leadership.followers.values()) progress.missedCommitQuorum = progress.match < index;
}

/** Records which followers were not part of the quorum that confirmed a round. */
export function recordRoundQuorum(leadership: Leadership, acks: ReadonlySet<MemberId>): void {
  for (const [member, progress] of leadership.followers) progress.missedRoundQuorum = !acks.has(member);
}

/** Records that `member` has forwarded a client request, so more are likely to follow. */
export function recordClientActivity(core: Core, member: MemberId): void {
  const progress = core.leadership?.followers.get(member);
  if (progress !== undefined) progress.activeClientTicks = core.electionTicks;
}

export function isSpareForEntries(leadership: Leadership, progress: Progress): boolean {
  return progress.missedCommitQuorum && canDefer(leadership, progress);
}

export function isSpareForRounds(leadership: Leadership, progress: Progress): boolean {
  return progress.missedRoundQuorum && canDefer(leadership, progress);
}

function canDefer(leadership: Leadership, progress: Progress): boolean {
  return progress.state === 'replicate' && progress.activeClientTicks === 0 && leadership.leadTransferee === NO_MEMBER;
}
