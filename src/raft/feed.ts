/**
 * What a leader sends to its followers in a turn: the number of a new round, entries or a probe, or only a higher commit index. The caller
 * has the clock, and says whether it is time for what may wait. Invariants: R9, R12.
 */
import { assert } from '../base/assert.ts';
import { appendBytesMax } from '../base/limits.ts';
import type { Entry, MemberId } from '../store/entry.ts';
import type { Core } from './core.ts';
import type { Leading } from './parts.ts';
import type { Progress } from './progress.ts';
import { isSpareForEntries, isSpareForRounds } from './spares.ts';

/** What may wait, and goes now. */
export interface Due {
  /** A commit index without entries. Followers whose clients wait for it get it in any case. */
  readonly commit: boolean;
  /** Messages to the followers of `spares.ts`. */
  readonly spares: boolean;
}

/** What a turn has done with that. */
export interface Fed {
  /** Some follower could commit more than it has been told. */
  owesCommit: boolean;
  owesSpares: boolean;
  servedSpares: boolean;
}

export const allDue: Due = { commit: true, spares: true };
export const nobodyFed: Readonly<Fed> = {
  owesCommit: false,

  owesSpares: false,
  servedSpares: false,
};

/** Sends each follower what it can take, unless that may wait. */
export function feedFollowers(core: Core, leading: Leading, due: Due): Fed {
  const fed = { ...nobodyFed };
  // First, as their replies need no disk.
  for (const [member, progress] of leading.followers) {
    if (progress.sentRound >= (leading.round?.number ?? 0)) continue;
    if (!isSpareForRounds(leading, progress) || serves(due, fed)) sendHeartbeat(core, leading, member, progress);
  }
  for (const [member, progress] of leading.followers) {
    const hasEntries = progress.next <= core.log.lastIndex && !progress.full;
    // The commit index goes with those entries.
    if (hasEntries && isSpareForEntries(leading, progress) && !serves(due, fed)) continue;
    feed(core, leading, member, progress);
    if (progress.state !== 'replicate' || Math.min(core.commit, progress.match) <= progress.sentCommit) continue;
    if (due.commit || progress.awaited > progress.sentCommit) sendHeartbeat(core, leading, member, progress);
    else fed.owesCommit = true;
  }
  return fed;
}

/** Whether a spare follower gets its message now. */
function serves({ spares }: Due, fed: Fed): boolean {
  if (spares) fed.servedSpares = true;
  else fed.owesSpares = true;
  return spares;
}

/** Payload bytes of a probe; a larger entry waits until the follower has answered. */
const probeBytesMax = 2 * appendBytesMax;

function feed(core: Core, leading: Leading, member: MemberId, progress: Progress): void {
  const { log } = core;
  while (progress.state !== 'snapshot') {
    if (progress.next <= log.base.index) {
      progress.becomeSnapshot();
      return;
    }
    const more = progress.next <= log.lastIndex;
    if (progress.state === 'probe' ? progress.paused : !more || progress.full) return;
    let entries = more ? log.slice(progress.next, log.lastIndex, core.appendBytesMax) : [];
    let bytes = 0;
    for (const entry of entries) bytes += entry.payload.length;
    // An unanswered probe is soon sent again.
    if (progress.state === 'probe' && bytes > probeBytesMax) {
      entries = [];
      bytes = 0;
    }
    sendAppend(core, leading, member, progress, entries);
    progress.sent(entries.at(-1)?.index ?? progress.next - 1, bytes);
  }
}

export function sendAppend(
  core: Core,
  leading: Leading,
  to: MemberId,
  progress: Progress,
  entries: readonly Entry[],
): void {
  const prevIndex = progress.next - 1;
  const prevTerm = core.log.term(prevIndex);
  assert(prevTerm !== undefined, 'R9: an append behind an entry we do not hold');
  const { id: from, term, commit } = core;
  const round = leading.newestRound;
  core.send({ type: 'append', from, to, term, prevIndex, prevTerm, entries, commit, round });
  progress.sentCommit = Math.max(progress.sentCommit, Math.min(commit, prevIndex + entries.length));
}

export function sendHeartbeat(core: Core, leading: Leading, to: MemberId, progress: Progress): void {
  const commit = Math.min(core.commit, progress.match);
  core.send({ type: 'heartbeat', from: core.id, to, term: core.term, commit, round: leading.newestRound });
  progress.sentCommit = Math.max(progress.sentCommit, commit);
  progress.sentRound = leading.newestRound;
}
