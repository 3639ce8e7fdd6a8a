/**
 * Tells which followers a busy leader can do without for a moment (decision 0039): those that were too late for the last quorum, and have
 * sent no command or read of their callers lately. Their messages may wait and go together, which to them is a slow link. Any follower that
 * answers in time for a quorum stops being spare. Entries and rounds are judged apart: a follower whose disk hangs answers heartbeats.
 */
import type { Index, MemberId } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Core } from './core.ts';
import type { Leading } from './parts.ts';
import type { Progress } from './progress.ts';

/** A quorum has the entries up to `index`. */
export function entriesDecided(leading: Leading, index: Index): void {
  for (const progress of leading.followers.values()) progress.lateWithEntries = progress.match < index;
}

/** A quorum has answered a round. */
export function roundDecided(leading: Leading, echoed: ReadonlySet<MemberId>): void {
  for (const [member, progress] of leading.followers) progress.lateWithRound = !echoed.has(member);
}

/** A caller of `member` waits for us, so that more may follow. */
export function noteCaller(core: Core, member: MemberId): void {
  const progress = core.leading?.followers.get(member);
  if (progress !== undefined) progress.callerTicks = core.electionTicks;
}

export function isSpareForEntries(leading: Leading, progress: Progress): boolean {
  return progress.lateWithEntries && mayWait(leading, progress);
}

export function isSpareForRounds(leading: Leading, progress: Progress): boolean {
  return progress.lateWithRound && mayWait(leading, progress);
}

function mayWait(leading: Leading, progress: Progress): boolean {
  return progress.state === 'replicate' && progress.callerTicks === 0 && leading.transferTarget === NO_MEMBER;
}
