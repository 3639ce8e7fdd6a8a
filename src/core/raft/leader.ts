/**
 * Log replication on the leader: `propose` appends an entry, `broadcastAppend` sends it, `handleAppendReply` records
 * who has it, and `maybeCommit` commits it. Appends are sent in parallel with the leader's own fsync, so it counts
 * itself only up to its last durable entry. Only entries of the current term are committed by counting replicas; older
 * ones are committed with them (Raft thesis §3.6.2).
 *
 * Each follower has a `Progress`. Its `state` says how it gets entries:
 *
 *     probe       one append at a time, going back after each rejection, until one is accepted
 *     replicate   the logs match, so appends are pipelined; a rejection or a broken connection leads back to `probe`
 *     snapshot    none, because the entries that it needs are compacted
 *
 * Its `stream` says how far a snapshot is:
 *
 *     none → wanted         it needs compacted entries (state `snapshot`), or has lost its state (`needsSnapshot`)
 *     wanted → inFlight     `takeSnapshotsWanted` asks the node to send one
 *     inFlight → settling   `reportSnapshot` begins a pause, for the installation or before a retry
 *     settling → none       the pause ends, or the follower's log matches again
 *     wanted → none         a reply shows that it needs none after all
 *     inFlight → none       the same, but only once `reportSnapshot` is called
 *
 * Invariants: R2 (a leader never overwrites its entries), R7 (committed entries are durable), R8 (only entries of the
 * current term are counted), R9 (replication never regresses), R10 (quorums use the latest configuration), R12 (a
 * quorum confirms linearizable reads), R14 (no commands during leadership transfer), R15 (one voter change at a time),
 * R17 (conflicting histories are kept apart), V2 (members converge).
 */
import { assert } from '../../base/assert.ts';
import { appendBytesMax, uncommittedBytesMax } from '../../base/limits.ts';
import type { Configuration } from './confchange/membership.ts';
import { type Entry, type EntryKind, type Index, type MemberId, NO_MEMBER } from './entry.ts';
import { maybeAnnounceDurable } from './follower-commit.ts';
import { totalPayloadBytes } from './log.ts';
import type { AppendReply, HeartbeatReply } from './message.ts';
import { Progress } from './progress.ts';
import { committedIndex, countVoterChanges, hasQuorum, isVoter } from './quorum.ts';
import type { Leadership, RaftState } from './raft-state.ts';
import { maybeCompleteRound, receiveAck } from './read-index.ts';
import { maybeSendTimeoutNow, tickTransfer } from './transfer.ts';
import type { ProposeResult } from './types.ts';

/** Makes an elected candidate the leader. Appends an empty entry, so that entries of older terms can be committed. */
export function becomeLeader(raft: RaftState): void {
  assert(raft.role === 'candidate' && raft.vote === raft.id, 'R1: a new leader must be an elected candidate');
  assert(raft.hardStateDurable, 'R6: a new leader must have its own vote on disk');
  const next = raft.log.lastIndex + 1;
  raft.role = 'leader';
  raft.votes = undefined;
  raft.setLeader(raft.id);
  raft.leadership = {
    followers: new Map(raft.peerIds().map((member) => [member, new Progress(next)])),
    termStart: next,
    // Followers may commit ahead of the leader only once it has committed this entry (`follower-commit.ts`).
    followerCommitBarrier: next,
    announced: 0,
    ticks: 0,
    syncGoals: [next, next],
    heartbeatElapsed: 0,
    uncommittedBytes: raft.log.payloadBytes(raft.commit + 1, raft.log.lastIndex),
    leadTransferee: NO_MEMBER,
    transferElapsed: 0,
    rejoinCount: 0,
    newestRound: 0,
    round: undefined,
    pendingRequests: new Map(),
  };
  raft.appendEmpty();
}

/** Whether a configuration may be appended: an entry of our term and the latest configuration are committed (R15). */
export function canChangeConfiguration(raft: RaftState): boolean {
  return raft.ownTermCommitted && raft.configurations.latestIndex <= raft.commit;
}

/** Appends an entry, if this member leads and may accept it. It is sent with the next `takeReady`. */
export function propose(raft: RaftState, kind: EntryKind, payload: Uint8Array): ProposeResult {
  assert(kind !== 'empty', 'R8: empty entries must not be proposed');
  const { leadership } = raft;
  if (leadership === undefined) return { type: 'notLeader', leader: raft.leader };
  if (leadership.leadTransferee !== NO_MEMBER || raft.diskStuck) return { type: 'busy' };
  if (kind === 'configuration' && !canChangeConfiguration(raft)) return { type: 'busy' };
  const bytesAfter = leadership.uncommittedBytes + payload.length;
  if (leadership.uncommittedBytes > 0 && bytesAfter > uncommittedBytesMax) return { type: 'busy' };
  const index = raft.log.lastIndex + 1;
  const before = raft.configuration;
  raft.append([{ index, term: raft.term, kind, payload }]);
  leadership.uncommittedBytes = bytesAfter;
  if (kind === 'configuration') switchToConfig(raft, leadership, before);
  return { type: 'accepted', term: raft.term, index };
}

/** Updates followers for an appended configuration. At most one voter changes, so old and new majorities overlap. */
function switchToConfig(raft: RaftState, leadership: Leadership, before: Configuration): void {
  const { configuration, log } = raft;
  assert(countVoterChanges(before, configuration) <= 1, 'R15: a configuration must change by at most one voter');
  assert(isVoter(configuration, raft.id), 'R15: a leader must transfer leadership before it is removed');
  // A configuration changes what a quorum is, so no follower may commit ahead of the leader until it is committed.
  leadership.followerCommitBarrier = log.lastIndex;
  const peerIds = raft.peerIds();
  for (const member of leadership.followers.keys()) if (!peerIds.includes(member)) leadership.followers.delete(member);
  for (const member of peerIds) {
    // As after an election, the first probe carries the newest entry, which here is the configuration.
    if (!leadership.followers.has(member)) leadership.followers.set(member, new Progress(log.lastIndex));
  }
  // The acknowledgements so far may form a quorum of the new configuration.
  if (leadership.round !== undefined) maybeCompleteRound(raft, leadership.round);
}

/** Advances the timers for snapshots, transfer and heartbeats. Steps down if no quorum is active (CheckQuorum). */
export function tickLeader(raft: RaftState, leadership: Leadership): void {
  for (const progress of leadership.followers.values()) {
    progress.silentTicks++;
    progress.tickStream();
  }
  const isRecentlyActive = (voter: MemberId): boolean =>
    voter === raft.id || (leadership.followers.get(voter)?.silentTicks ?? Infinity) <= raft.electionTicks;
  if (!hasQuorum(raft.configuration, isRecentlyActive)) {
    raft.becomeFollower(raft.term, NO_MEMBER);
    return;
  }
  if (++leadership.ticks % raft.electionTicks === 0) {
    // `status.ts` counts a follower as in sync if it has the entries up to the older of these two indexes.
    leadership.syncGoals = [leadership.syncGoals[1], raft.log.lastIndex];
  }
  tickTransfer(raft, leadership);
  if (++leadership.heartbeatElapsed < raft.heartbeatTicks) return;
  leadership.heartbeatElapsed = 0;
  // These heartbeats also serve the round in flight, in case its own were lost. The new number does not restart it: a
  // reply counts if it echoes `round.number` or any later one.
  if (leadership.round !== undefined) leadership.newestRound++;
  for (const [member, progress] of leadership.followers) {
    sendHeartbeat(raft, leadership, member, progress);
    progress.stalledIntervals = progress.hasUnacknowledged ? progress.stalledIntervals + 1 : 0;
  }
  maybeSendTimeoutNow(raft);
}

/** `message.match` is how far the logs match if the append was accepted, and otherwise that append's `prevIndex`. */
export function handleAppendReply(raft: RaftState, leadership: Leadership, message: AppendReply): void {
  const progress = leadership.followers.get(message.from);
  if (progress === undefined) return;
  if (message.match > raft.log.lastIndex) {
    raft.dropInvalid('contradiction', message.from, 'an append reply beyond the log of this leader');
    return;
  }
  recordReply(progress, message.needsSnapshot);
  receiveAck(raft, message.from, message.round);
  if (message.accepted) handleAccepted(raft, leadership, progress, message.match);
  else handleRejected(raft, progress, message);
}

/**
 * Probes again where the follower's hint suggests that the logs match. But if members have lost their data, as in a
 * restore from a backup, two different entries can have the same index and term. So the last entry that seems to match
 * is sent again, and the follower compares it (R17).
 */
function handleRejected(raft: RaftState, progress: Progress, message: AppendReply): void {
  const { match: rejectedIndex, hintIndex, hintTerm } = message;
  const likelyMatch = raft.log.findConflictByTerm(hintIndex, hintTerm);
  // A compacted entry cannot be sent. If the one after it is compacted too, `maybeSendAppend` requests a snapshot.
  const isCompacted = likelyMatch <= raft.log.base.index;
  progress.maybeDecrTo(rejectedIndex, isCompacted ? likelyMatch + 1 : likelyMatch);
}

function handleAccepted(raft: RaftState, leadership: Leadership, progress: Progress, match: Index): void {
  const advanced = progress.maybeUpdate(match);
  // The reply is not outdated, and the entries after it are still in the log, so pipelining can begin.
  const logsMatch = match === progress.match && match >= raft.log.base.index;
  if (progress.state !== 'replicate' && logsMatch) {
    if (progress.state === 'snapshot') progress.clearSnapshotRequest();
    progress.becomeReplicate();
    // Raft only counts the followers that may have restarted. The node then repeats what they would have forgotten.
    if (progress.wasAbsent) leadership.rejoinCount++;
    progress.wasAbsent = false;
  }
  if (advanced) {
    maybeCommit(raft, leadership);
    maybeSendTimeoutNow(raft);
  }
}

/**
 * Marks the follower active. Retries an append from before the last heartbeat that is still unacknowledged, since it
 * may be lost.
 */
export function handleHeartbeatReply(raft: RaftState, leadership: Leadership, message: HeartbeatReply): void {
  const progress = leadership.followers.get(message.from);
  if (progress === undefined) return;
  recordReply(progress, message.needsSnapshot);
  receiveAck(raft, message.from, message.round);
  if (!progress.hasUnacknowledged || progress.stalledIntervals === 0) return;
  progress.stalledIntervals = 0;
  if (progress.state === 'probe') {
    progress.paused = false;
    return;
  }
  // An append names the entry before it. If that is compacted, `maybeSendAppend` requests a snapshot instead.
  if (raft.log.term(progress.next - 1) === undefined) return;
  // The follower accepts this empty append if all earlier ones arrived. Otherwise its rejection shows where to resume.
  sendAppend(raft, leadership, message.from, progress, []);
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

/**
 * Returns the members that need a snapshot, and marks their snapshots as in flight. It omits those that are silent, and
 * the `pausedFollowers`, which have no space for one.
 */
export function takeSnapshotsWanted(raft: RaftState, leadership: Leadership): MemberId[] {
  const wanted: MemberId[] = [];
  for (const [member, progress] of leadership.followers) {
    if (progress.stream !== 'wanted') continue;
    if (progress.silentTicks > raft.electionTicks || raft.pausedFollowers.includes(member)) continue;
    progress.stream = 'inFlight';
    wanted.push(member);
  }
  return wanted;
}

/**
 * Records that a snapshot at `index` was sent, or that sending it failed. If the follower still needs it, a pause
 * follows: an election timeout in which to install it, or at least one whole heartbeat interval before the retry. A
 * failure is recorded as a snapshot at index 0.
 */
export function reportSnapshot(raft: RaftState, to: MemberId, index: Index, ok: boolean): void {
  const progress = raft.leadership?.followers.get(to);
  if (progress === undefined || progress.stream !== 'inFlight') return;
  const isStillNeeded = progress.state === 'snapshot' || progress.needsSnapshot;
  // The next tick may be only a moment away, so a whole interval takes one more.
  const retryTicks = raft.heartbeatTicks + 1;
  if (!isStillNeeded) progress.stream = 'none';
  else if (ok) progress.finishStream(index, raft.electionTicks);
  else progress.finishStream(0, retryTicks);
}

/** Commits the highest own-term index that a quorum has on disk (R7, R8). */
export function maybeCommit(raft: RaftState, leadership: Leadership): void {
  const index = committedIndex(raft.configuration, (voter) =>
    voter === raft.id ? raft.log.persisted : (leadership.followers.get(voter)?.match ?? 0),
  );
  if (index <= raft.commit || raft.log.term(index) !== raft.term) return;
  raft.commitTo(index);
}

/** The node has a heartbeat sent on every tick. A follower that was silent for more ticks may have restarted. */
const absentTicks = 2;

/** Records that the follower is alive, and requests or withdraws a snapshot according to its reply. */
function recordReply(progress: Progress, needsSnapshot: boolean): void {
  if (progress.silentTicks > absentTicks) progress.wasAbsent = true;
  progress.hasResponded = true;
  progress.silentTicks = 0;
  progress.needsSnapshot = needsSnapshot;
  if (needsSnapshot) progress.requestSnapshot();
  else if (progress.state !== 'snapshot' && progress.stream === 'wanted') progress.stream = 'none';
}

// ── sending ──

/** Sends each follower the current round, as many entries as flow control allows, and what it needs to commit them. */
export function broadcastAppend(raft: RaftState, leadership: Leadership): void {
  for (const [member, progress] of leadership.followers) {
    // The heartbeat for a ReadIndex round goes first, because its response does not wait for the disk.
    if (progress.sentRound < (leadership.round?.number ?? 0)) sendHeartbeat(raft, leadership, member, progress);
    if (!raft.pausedFollowers.includes(member)) maybeSendAppend(raft, leadership, member, progress);
    if (progress.state !== 'replicate') continue;
    // Tell the follower at once what it may commit, or its clients would wait for the next append or heartbeat.
    maybeAnnounceDurable(raft, leadership, member, progress);
    if (Math.min(raft.commit, progress.match) > progress.sentCommit) sendHeartbeat(raft, leadership, member, progress);
  }
}

/**
 * Only an append of one huge entry exceeds this. A probe is then sent empty, and the entry follows once a probe is
 * accepted. The bound derives from the default size of an append, whatever the option `raft.appendBytesMax` is.
 */
const probeBytesMax = 2 * appendBytesMax;

function maybeSendAppend(raft: RaftState, leadership: Leadership, member: MemberId, progress: Progress): void {
  const { log } = raft;
  while (progress.state !== 'snapshot') {
    if (progress.next <= log.base.index) {
      progress.becomeSnapshot();
      return;
    }
    const hasEntries = progress.next <= log.lastIndex;
    // Only one probe is in flight, even if it is empty: `sentEntries` sets `paused` until the reply.
    const mustWait = progress.state === 'probe' ? progress.paused : !hasEntries || progress.isFull;
    if (mustWait) return;
    let entries = hasEntries ? log.slice(progress.next, log.lastIndex, raft.appendBytesMax) : [];
    // Keep probes small, because an unacknowledged one is soon repeated.
    if (progress.state === 'probe' && totalPayloadBytes(entries) > probeBytesMax) entries = [];
    sendAppend(raft, leadership, member, progress, entries);
    progress.sentEntries(entries.at(-1)?.index ?? progress.next - 1, totalPayloadBytes(entries));
  }
}

function sendAppend(
  raft: RaftState,
  leadership: Leadership,
  to: MemberId,
  progress: Progress,
  entries: readonly Entry[],
): void {
  const prevIndex = progress.next - 1;
  const prevTerm = raft.log.term(prevIndex);
  assert(prevTerm !== undefined, 'R9: the entry before an append must be in the log');
  const { id: from, term, commit } = raft;
  const round = leadership.newestRound;
  raft.send({ type: 'append', from, to, term, prevIndex, prevTerm, entries, commit, round });
  progress.sentCommit = Math.max(progress.sentCommit, Math.min(commit, prevIndex + entries.length));
}

function sendHeartbeat(raft: RaftState, leadership: Leadership, to: MemberId, progress: Progress): void {
  const commit = Math.min(raft.commit, progress.match);
  raft.send({ type: 'heartbeat', from: raft.id, to, term: raft.term, commit, round: leadership.newestRound });
  progress.sentCommit = Math.max(progress.sentCommit, commit);
  progress.sentRound = leadership.newestRound;
}
