/**
 * Log replication on the leader: `propose` appends an entry, `broadcastAppend` sends it, `handleAppendReply` records
 * who has it, and `maybeCommit` commits it. Appends are sent in parallel with the leader's own fsync, so it counts
 * itself only up to its last durable entry. Only entries of the current term are committed by counting replicas; older
 * ones are committed with them (Raft thesis §3.6.2).
 *
 * Invariants: R2 (a leader never overwrites its entries), R7 (committed entries are durable), R8 (only entries of the
 * current term are counted), R9 (replication never regresses), R10 (quorums use the latest configuration), R12 (a
 * quorum confirms linearizable reads), R14 (no commands during leadership transfer), R15 (one voter change at a time),
 * R17 (conflicting histories are kept apart), V2 (members converge).
 */
import { assert } from '../../base/assert.ts';
import { appendBytesMax, uncommittedBytesMax } from '../../base/limits.ts';
import type { Configuration } from './confchange/membership.ts';
import type { Core, Leadership } from './core.ts';
import { type Entry, type EntryKind, type Index, type MemberId, NO_MEMBER } from './entry.ts';
import { maybeAnnounceDurable } from './follower-commit.ts';
import { totalPayloadBytes } from './log.ts';
import type { AppendReply, HeartbeatReply } from './message.ts';
import { Progress } from './progress.ts';
import { committedIndex, countVoterChanges, hasQuorum, isVoter } from './quorum.ts';
import { maybeCompleteRound, receiveAck } from './read-index.ts';
import { maybeSendTimeoutNow, tickTransfer } from './transfer.ts';
import type { ProposeResult } from './types.ts';

/** Makes an elected candidate the leader. Appends an empty entry, so that entries of older terms can be committed. */
export function becomeLeader(core: Core): void {
  assert(core.role === 'candidate' && core.vote === core.id, 'R1: a new leader must be an elected candidate');
  assert(core.hardStateDurable, 'R6: a new leader must have its own vote on disk');
  const next = core.log.lastIndex + 1;
  core.role = 'leader';
  core.votes = undefined;
  core.setLeader(core.id);
  core.leadership = {
    followers: new Map(core.peerIds().map((member) => [member, new Progress(next)])),
    termStart: next,
    leaderCommitIndex: next,
    announced: 0,
    ticks: 0,
    syncGoals: [next, next],
    heartbeatElapsed: 0,
    uncommittedBytes: core.log.payloadBytes(core.commit + 1, core.log.lastIndex),
    leadTransferee: NO_MEMBER,
    transferElapsed: 0,
    rejoinCount: 0,
    newestRound: 0,
    round: undefined,
    pendingRequests: new Map(),
  };
  core.appendEmpty();
}

/** Whether a configuration may be appended: an entry of our term and the latest configuration are committed (R15). */
export function canChangeConfiguration(core: Core): boolean {
  return core.ownTermCommitted && core.configurations.latestIndex <= core.commit;
}

/** Appends an entry, if this member leads and may accept it. It is sent with the next `takeReady`. */
export function propose(core: Core, kind: EntryKind, payload: Uint8Array): ProposeResult {
  assert(kind !== 'empty', 'R8: empty entries must not be proposed');
  const { leadership } = core;
  if (leadership === undefined) return { type: 'notLeader', leader: core.leader };
  if (leadership.leadTransferee !== NO_MEMBER || core.diskStuck) return { type: 'busy' };
  if (kind === 'configuration' && !canChangeConfiguration(core)) return { type: 'busy' };
  const bytesAfter = leadership.uncommittedBytes + payload.length;
  if (leadership.uncommittedBytes > 0 && bytesAfter > uncommittedBytesMax) return { type: 'busy' };
  const index = core.log.lastIndex + 1;
  const before = core.configuration;
  core.append([{ index, term: core.term, kind, payload }]);
  leadership.uncommittedBytes = bytesAfter;
  if (kind === 'configuration') switchToConfig(core, leadership, before);
  return { type: 'accepted', term: core.term, index };
}

/** Updates followers for an appended configuration. At most one voter changes, so old and new majorities overlap. */
function switchToConfig(core: Core, leadership: Leadership, before: Configuration): void {
  const { configuration, log } = core;
  assert(countVoterChanges(before, configuration) <= 1, 'R15: a configuration must change by at most one voter');
  assert(isVoter(configuration, core.id), 'R15: a leader must transfer leadership before it is removed');
  leadership.leaderCommitIndex = log.lastIndex;
  const peerIds = core.peerIds();
  for (const member of leadership.followers.keys()) if (!peerIds.includes(member)) leadership.followers.delete(member);
  for (const member of peerIds) {
    if (!leadership.followers.has(member)) leadership.followers.set(member, new Progress(log.lastIndex));
  }
  // The acknowledgements so far may form a quorum of the new configuration.
  if (leadership.round !== undefined) maybeCompleteRound(core, leadership.round);
}

/** Advances the timers for snapshots, transfer and heartbeats. Steps down if no quorum is active (CheckQuorum). */
export function tickLeader(core: Core, leadership: Leadership): void {
  for (const progress of leadership.followers.values()) {
    progress.silentTicks++;
    progress.tickStream();
  }
  const isRecentlyActive = (voter: MemberId): boolean =>
    voter === core.id || (leadership.followers.get(voter)?.silentTicks ?? Infinity) <= core.electionTicks;
  if (!hasQuorum(core.configuration, isRecentlyActive)) {
    core.becomeFollower(core.term, NO_MEMBER);
    return;
  }
  if (++leadership.ticks % core.electionTicks === 0) {
    leadership.syncGoals = [leadership.syncGoals[1], core.log.lastIndex];
  }
  tickTransfer(core, leadership);
  if (++leadership.heartbeatElapsed < core.heartbeatTicks) return;
  leadership.heartbeatElapsed = 0;
  // The heartbeats also repeat the round in flight (`read-index.ts`), under a new number.
  if (leadership.round !== undefined) leadership.newestRound++;
  for (const [member, progress] of leadership.followers) {
    sendHeartbeat(core, leadership, member, progress);
    progress.stalledIntervals = progress.hasUnacknowledged ? progress.stalledIntervals + 1 : 0;
  }
  maybeSendTimeoutNow(core);
}

export function handleAppendReply(core: Core, leadership: Leadership, message: AppendReply): void {
  const progress = leadership.followers.get(message.from);
  if (progress === undefined) return;
  if (message.match > core.log.lastIndex) {
    core.dropInvalid('contradiction', message.from, 'an append reply beyond the log of this leader');
    return;
  }
  markActive(progress, message.needsSnapshot);
  receiveAck(core, message.from, message.round);
  if (!message.accepted) {
    const probeIndex = core.log.findConflictByTerm(message.hintIndex, message.hintTerm);
    // After a loss of data, two different entries can have the same index and term. So the last entry that seems to
    // match is sent again, unless it is compacted, and the follower compares its contents (R17).
    progress.maybeDecrTo(message.match, probeIndex > core.log.base.index ? probeIndex : probeIndex + 1);
    return;
  }
  const advanced = progress.maybeUpdate(message.match);
  // The reply is not outdated, and the entries after it are still in the log, so pipelining can begin.
  const logsMatch = message.match === progress.match && message.match >= core.log.base.index;
  if (progress.state !== 'replicate' && logsMatch) {
    if (progress.state === 'snapshot') progress.clearSnapshotRequest();
    progress.becomeReplicate();
    if (progress.wasAbsent) leadership.rejoinCount++;
    progress.wasAbsent = false;
  }
  if (advanced) {
    maybeCommit(core, leadership);
    maybeSendTimeoutNow(core);
  }
}

/**
 * Marks the follower active. Retries an append from before the last heartbeat that is still unacknowledged, since it
 * may be lost.
 */
export function handleHeartbeatReply(core: Core, leadership: Leadership, message: HeartbeatReply): void {
  const progress = leadership.followers.get(message.from);
  if (progress === undefined) return;
  markActive(progress, message.needsSnapshot);
  receiveAck(core, message.from, message.round);
  if (!progress.hasUnacknowledged || progress.stalledIntervals === 0) return;
  progress.stalledIntervals = 0;
  if (progress.state === 'probe') progress.paused = false;
  // The follower accepts this empty append if all earlier ones arrived. Otherwise its rejection shows where to
  // continue.
  else if (core.log.term(progress.next - 1) !== undefined) sendAppend(core, leadership, message.from, progress, []);
}

/**
 * Returns a follower to probing, because the messages in flight were lost with the connection. Normally that begins
 * after its match index. But if it was still being probed, that index may be 0, and beginning there would replace its
 * log with a snapshot without ever comparing it (R17). So that probe is repeated instead.
 */
export function handleFollowerUnreachable(leadership: Leadership, member: MemberId): void {
  const progress = leadership.followers.get(member);
  if (progress === undefined || progress.state === 'snapshot') return;
  progress.becomeProbe(progress.state === 'probe' ? progress.next : progress.match + 1);
}

/** Returns the members that need a snapshot and can receive it, and marks their snapshots as in flight. */
export function takeSnapshotsWanted(core: Core, leadership: Leadership): MemberId[] {
  const wanted: MemberId[] = [];
  for (const [member, progress] of leadership.followers) {
    if (progress.stream !== 'wanted') continue;
    if (progress.silentTicks > core.electionTicks || core.pausedFollowers.includes(member)) continue;
    progress.stream = 'inFlight';
    wanted.push(member);
  }
  return wanted;
}

/**
 * Records that a snapshot at `index` was sent, or that sending it failed. If the follower still needs it, a pause
 * follows: a long one in which to install it, or a short one before the retry.
 */
export function reportSnapshot(core: Core, to: MemberId, index: Index, ok: boolean): void {
  const progress = core.leadership?.followers.get(to);
  if (progress === undefined || progress.stream !== 'inFlight') return;
  if (progress.state !== 'snapshot' && !progress.needsSnapshot) progress.stream = 'none';
  else if (ok) progress.finishStream(index, core.electionTicks);
  else progress.finishStream(0, core.heartbeatTicks + 1);
}

/** Commits the highest own-term index that a quorum has on disk (R7, R8). */
export function maybeCommit(core: Core, leadership: Leadership): void {
  const index = committedIndex(core.configuration, (voter) =>
    voter === core.id ? core.log.persisted : (leadership.followers.get(voter)?.match ?? 0),
  );
  if (index <= core.commit || core.log.term(index) !== core.term) return;
  core.commitTo(index);
}

/** A follower that was silent for more than this many ticks may have restarted. */
const absentTicks = 2;

function markActive(progress: Progress, needsSnapshot: boolean): void {
  if (progress.silentTicks > absentTicks) progress.wasAbsent = true;
  progress.hasResponded = true;
  progress.silentTicks = 0;
  progress.needsSnapshot = needsSnapshot;
  if (needsSnapshot) progress.requestSnapshot();
  else if (progress.state !== 'snapshot' && progress.stream === 'wanted') progress.stream = 'none';
}

// ── sending ──

/** Sends each follower the current round, as many entries as flow control allows, and what it needs to commit them. */
export function broadcastAppend(core: Core, leadership: Leadership): void {
  for (const [member, progress] of leadership.followers) {
    // The heartbeat for a ReadIndex round goes first, because its response does not wait for the disk.
    if (progress.sentRound < (leadership.round?.number ?? 0)) sendHeartbeat(core, leadership, member, progress);
    if (!core.pausedFollowers.includes(member)) maybeSendAppend(core, leadership, member, progress);
    if (progress.state !== 'replicate') continue;
    // Tell the follower at once what it may commit, or its clients would wait for the next append or heartbeat.
    maybeAnnounceDurable(core, leadership, member, progress);
    if (Math.min(core.commit, progress.match) > progress.sentCommit) sendHeartbeat(core, leadership, member, progress);
  }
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
    // Keep probes small, because an unacknowledged one is soon repeated.
    if (progress.state === 'probe' && totalPayloadBytes(entries) > probeBytesMax) entries = [];
    sendAppend(core, leadership, member, progress, entries);
    progress.sentEntries(entries.at(-1)?.index ?? progress.next - 1, totalPayloadBytes(entries));
  }
}

function sendAppend(
  core: Core,
  leadership: Leadership,
  to: MemberId,
  progress: Progress,
  entries: readonly Entry[],
): void {
  const prevIndex = progress.next - 1;
  const prevTerm = core.log.term(prevIndex);
  assert(prevTerm !== undefined, 'R9: the entry before an append must be in the log');
  const { id: from, term, commit } = core;
  const round = leadership.newestRound;
  core.send({ type: 'append', from, to, term, prevIndex, prevTerm, entries, commit, round });
  progress.sentCommit = Math.max(progress.sentCommit, Math.min(commit, prevIndex + entries.length));
}

function sendHeartbeat(core: Core, leadership: Leadership, to: MemberId, progress: Progress): void {
  const commit = Math.min(core.commit, progress.match);
  core.send({ type: 'heartbeat', from: core.id, to, term: core.term, commit, round: leadership.newestRound });
  progress.sentCommit = Math.max(progress.sentCommit, commit);
  progress.sentRound = leadership.newestRound;
}
