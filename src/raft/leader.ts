/**
 * Accepts proposals, handles followers' responses and advances the commit index on the leader. Appends are sent in parallel with the
 * leader's own fsync, so it counts itself only up to its last durable entry. Only entries of the current term are committed by counting
 * replicas; older ones are committed with them (Raft thesis §3.6.2, Figure 8). Invariants (docs/internals/invariants.md): R2, R7, R8, R9,
 * R10, R14, R15, V2.
 */
import { assert } from '../base/assert.ts';
import { uncommittedBytesMax } from '../base/limits.ts';
import { type EntryKind, type Index, type MemberId, NO_MEMBER } from '../storage/format/entry.ts';
import type { Configuration } from '../storage/format/membership.ts';
import type { Core } from './core.ts';
import type { AppendReply, HeartbeatReply } from './message.ts';
import { Progress } from './progress.ts';
import { committedIndex, countVoterChanges, hasQuorum, isVoter } from './quorum.ts';
import { receiveAck, recheckRound, renumberRound } from './read-index.ts';
import type { ProposeResult } from './ready.ts';
import { sendAppend, sendHeartbeat } from './replication.ts';
import { recordCommitQuorum } from './spares.ts';
import type { Leadership } from './state.ts';
import { maybeSendTimeoutNow, tickTransfer } from './transfer.ts';

/** Makes an elected candidate the leader. Appends an empty entry, so that entries of older terms can be committed. */
export function becomeLeader(core: Core): void {
  assert(core.role === 'candidate' && core.vote === core.id, 'R1: only an elected candidate leads');
  assert(core.hardStateDurable, 'R6: elected with a vote that is not on disk');
  const next = core.log.lastIndex + 1;
  core.role = 'leader';
  core.campaign = undefined;
  core.setLeader(core.id);
  core.leadership = {
    followers: new Map(core.peerIds().map((member) => [member, new Progress(next)])),
    termStart: next,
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

/** Whether the next configuration may be appended: an entry of our term and the latest configuration are committed (R15). */
export function canChangeConfiguration(core: Core): boolean {
  return core.ownTermCommitted && core.configurations.latestIndex <= core.commit;
}

/** Appends an entry, if this member leads and may accept it. It is sent with the next `takeReady`. */
export function propose(core: Core, kind: EntryKind, payload: Uint8Array): ProposeResult {
  assert(kind !== 'empty', 'R8: empty entries cannot be proposed');
  const { leadership } = core;
  if (leadership === undefined) return { type: 'notLeader', leader: core.leader };
  if (leadership.leadTransferee !== NO_MEMBER || core.diskStuck) return { type: 'busy' };
  if (kind === 'configuration' && !canChangeConfiguration(core)) return { type: 'busy' };
  const bytes = leadership.uncommittedBytes + payload.length;
  if (leadership.uncommittedBytes > 0 && bytes > uncommittedBytesMax) return { type: 'busy' };
  const index = core.log.lastIndex + 1;
  const before = core.configuration;
  core.append([{ index, term: core.term, kind, payload }]);
  leadership.uncommittedBytes = bytes;
  if (kind === 'configuration') switchToConfig(core, leadership, before);
  return { type: 'accepted', term: core.term, index };
}

/**
 * Updates the tracked followers for a configuration that was just appended. It differs by at most one voter, so the old and new majorities
 * overlap.
 */
function switchToConfig(core: Core, leadership: Leadership, before: Configuration): void {
  const { configuration, log } = core;
  assert(countVoterChanges(before, configuration) <= 1, 'R15: a change by more than one voter');
  assert(isVoter(configuration, core.id), 'R15: a leader must transfer leadership before it is removed');
  const peerIds = core.peerIds();
  for (const member of leadership.followers.keys()) if (!peerIds.includes(member)) leadership.followers.delete(member);
  for (const member of peerIds) {
    if (!leadership.followers.has(member)) leadership.followers.set(member, new Progress(log.lastIndex));
  }
  recheckRound(core);
}

/** Advances the leader's timers for snapshots, transfer and heartbeats. Steps down if no quorum is active (CheckQuorum). */
export function tickLeader(core: Core, leadership: Leadership): void {
  for (const progress of leadership.followers.values()) {
    progress.silentTicks++;
    if (progress.activeClientTicks > 0) progress.activeClientTicks--;
    progress.tickStream();
  }
  const isRecentlyActive = (voter: MemberId): boolean =>
    voter === core.id || (leadership.followers.get(voter)?.silentTicks ?? Infinity) <= core.electionTicks;
  if (!hasQuorum(core.configuration, isRecentlyActive)) {
    core.becomeFollower(core.term, NO_MEMBER);
    return;
  }
  if (++leadership.ticks % core.electionTicks === 0)
    leadership.syncGoals = [leadership.syncGoals[1], core.log.lastIndex];
  tickTransfer(core, leadership);
  if (++leadership.heartbeatElapsed < core.heartbeatTicks) return;
  leadership.heartbeatElapsed = 0;
  renumberRound(core);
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
    core.dropInvalid('an append reply beyond our log');
    return;
  }
  markActive(progress, message.needsSnapshot);
  receiveAck(core, message.from, message.round);
  if (!message.accepted) {
    const probeIndex = core.log.findConflictByTerm(message.hintIndex, message.hintTerm);
    progress.maybeDecrTo(message.match, probeIndex + 1);
    return;
  }
  const advanced = progress.maybeUpdate(message.match);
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

/** Marks the follower active. Retries if an append from before the last heartbeat is still unacknowledged, because it may be lost. */
export function handleHeartbeatReply(core: Core, leadership: Leadership, message: HeartbeatReply): void {
  const progress = leadership.followers.get(message.from);
  if (progress === undefined) return;
  markActive(progress, message.needsSnapshot);
  receiveAck(core, message.from, message.round);
  if (!progress.hasUnacknowledged || progress.stalledIntervals === 0) return;
  progress.stalledIntervals = 0;
  if (progress.state === 'probe') progress.paused = false;
  // The follower accepts this empty append if all earlier ones arrived. Otherwise its rejection shows where to continue.
  else if (core.log.term(progress.next - 1) !== undefined) sendAppend(core, leadership, message.from, progress, []);
}

/** Returns a follower to probing, because the messages in flight were lost with the connection. */
export function handleFollowerUnreachable(leadership: Leadership, member: MemberId): void {
  const progress = leadership.followers.get(member);
  if (progress !== undefined && progress.state !== 'snapshot') progress.becomeProbe(progress.match + 1);
}

/** Members that need a snapshot stream; each is returned once. */
export function takeSnapshotsWanted(leadership: Leadership): MemberId[] {
  const wanted: MemberId[] = [];
  for (const [member, progress] of leadership.followers) {
    if (progress.stream !== 'wanted') continue;
    progress.stream = 'inFlight';
    wanted.push(member);
  }
  return wanted;
}

/** Records that a snapshot at `index` was sent, or that sending it failed. */
export function reportSnapshot(core: Core, to: MemberId, index: Index, ok: boolean): void {
  const progress = core.leadership?.followers.get(to);
  if (progress === undefined || progress.stream !== 'inFlight') return;
  if (progress.state !== 'snapshot' && !progress.needsSnapshot) progress.stream = 'none';
  else progress.finishStream(ok ? index : 0, ok ? core.electionTicks : core.heartbeatTicks + 1);
}

/** Commits the highest own-term index that a quorum has on disk (R7, R8). */
export function maybeCommit(core: Core, leadership: Leadership): void {
  const index = committedIndex(core.configuration, (voter) =>
    voter === core.id ? core.log.persisted : (leadership.followers.get(voter)?.match ?? 0),
  );
  if (index <= core.commit || core.log.term(index) !== core.term) return;
  core.commitTo(index);
  recordCommitQuorum(leadership, index);
}

/** Whether completing the current write would have no effect until a follower responds: it commits nothing, and nothing waits for it. */
export function canDeferPersisted(core: Core): boolean {
  const { leadership, log, commit } = core;
  if (leadership === undefined || log.written < log.lastIndex || commit > log.persisted) return false;
  const hasMore = (voter: MemberId): boolean =>
    voter === core.id || (leadership.followers.get(voter)?.match ?? 0) > commit;
  return !hasQuorum(core.configuration, hasMore);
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
