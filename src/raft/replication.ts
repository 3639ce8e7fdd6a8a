/**
 * Sends a leader's appends, probes and heartbeats. Messages that no client waits for can be deferred; the caller has the clock and decides
 * when to flush them.
 * Invariants (docs/internals/invariants.md): R9 (replication never regresses), R12 (a quorum confirms linearizable reads).
 */
import { assert } from '../base/assert.ts';
import { appendBytesMax } from '../base/limits.ts';
import type { Entry, MemberId } from '../storage/format/entry.ts';
import type { Core } from './core.ts';
import type { Progress } from './progress.ts';
import { isSpareForEntries, isSpareForRounds } from './spares.ts';
import type { Leadership } from './state.ts';

/** Selects the deferrable messages to send now. */
export interface FlushOptions {
  /** Send a new commit index even without entries. A follower whose clients wait for it always receives it immediately. */
  readonly commit: boolean;
  /** Send to spare followers, which the last quorum did not need (see `spares.ts`). */
  readonly spares: boolean;
}

/** Which deferrable messages a broadcast sent or held back. */
export interface BroadcastResult {
  /** Whether a follower has not been sent the latest commit index. */
  commitDeferred: boolean;
  sparesDeferred: boolean;
  sparesFlushed: boolean;
}

export const flushAll: FlushOptions = { commit: true, spares: true };
export const emptyBroadcast: Readonly<BroadcastResult> = {
  commitDeferred: false,

  sparesDeferred: false,
  sparesFlushed: false,
};

/** Sends each follower as much as flow control allows, except for deferred messages. */
export function broadcastAppend(core: Core, leadership: Leadership, flush: FlushOptions): BroadcastResult {
  const result = { ...emptyBroadcast };
  // Heartbeats for a ReadIndex round go first, because their responses do not wait for the disk.
  for (const [member, progress] of leadership.followers) {
    if (progress.sentRound >= (leadership.round?.number ?? 0)) continue;
    if (!isSpareForRounds(leadership, progress) || tryFlushSpare(flush, result))
      sendHeartbeat(core, leadership, member, progress);
  }
  for (const [member, progress] of leadership.followers) {
    const hasEntries = progress.next <= core.log.lastIndex && !progress.isFull;
    // If the entries are deferred, so is the commit index, which their append will carry.
    if (hasEntries && isSpareForEntries(leadership, progress) && !tryFlushSpare(flush, result)) continue;
    maybeSendAppend(core, leadership, member, progress);
    if (progress.state !== 'replicate' || Math.min(core.commit, progress.match) <= progress.sentCommit) continue;
    if (flush.commit || progress.awaitedIndex > progress.sentCommit) sendHeartbeat(core, leadership, member, progress);
    else result.commitDeferred = true;
  }
  return result;
}

/** Returns whether a spare follower is sent its message now, and records that in `result`. */
function tryFlushSpare({ spares }: FlushOptions, result: BroadcastResult): boolean {
  if (spares) result.sparesFlushed = true;
  else result.sparesDeferred = true;
  return spares;
}

/** The payload limit of a probe. A larger entry waits until the follower has responded. */
const probeBytesMax = 2 * appendBytesMax;

function maybeSendAppend(core: Core, leadership: Leadership, member: MemberId, progress: Progress): void {
  const { log } = core;
  while (progress.state !== 'snapshot') {
    if (progress.next <= log.base.index) {
      progress.becomeSnapshot();
      return;
    }
    const hasEntries = progress.next <= log.lastIndex;
    if (progress.state === 'probe' ? progress.paused : !hasEntries || progress.isFull) return;
    let entries = hasEntries ? log.slice(progress.next, log.lastIndex, core.appendBytesMax) : [];
    let bytes = 0;
    for (const entry of entries) bytes += entry.payload.length;
    // Keep probes small, because an unacknowledged one is soon repeated.
    if (progress.state === 'probe' && bytes > probeBytesMax) {
      entries = [];
      bytes = 0;
    }
    sendAppend(core, leadership, member, progress, entries);
    progress.sentEntries(entries.at(-1)?.index ?? progress.next - 1, bytes);
  }
}

export function sendAppend(
  core: Core,
  leadership: Leadership,
  to: MemberId,
  progress: Progress,
  entries: readonly Entry[],
): void {
  const prevIndex = progress.next - 1;
  const prevTerm = core.log.term(prevIndex);
  assert(prevTerm !== undefined, 'R9: the entry before an append is not in the log');
  const { id: from, term, commit } = core;
  const round = leadership.newestRound;
  core.send({ type: 'append', from, to, term, prevIndex, prevTerm, entries, commit, round });
  progress.sentCommit = Math.max(progress.sentCommit, Math.min(commit, prevIndex + entries.length));
}

export function sendHeartbeat(core: Core, leadership: Leadership, to: MemberId, progress: Progress): void {
  const commit = Math.min(core.commit, progress.match);
  core.send({ type: 'heartbeat', from: core.id, to, term: core.term, commit, round: leadership.newestRound });
  progress.sentCommit = Math.max(progress.sentCommit, commit);
  progress.sentRound = leadership.newestRound;
}
