/**
 * A leader's rules: accept proposals, replicate them (`feed.ts`), commit by quorum. Appends go out in parallel with the leader's own sync,
 * and it counts itself only up to its last entry on disk. Only entries of its own term are committed by counting; older ones are committed
 * with them (Raft thesis §3.6.2, Figure 8).
 * Invariants: R2, R7, R8, R9, R10, R14, R15, V2.
 */
import { assert } from '../base/assert.ts';
import { uncommittedBytesMax } from '../base/limits.ts';
import type { EntryKind, Index, MemberId } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Configuration } from '../store/membership.ts';
import type { Core } from './core.ts';
import { sendAppend, sendHeartbeat } from './feed.ts';
import type { AppendReply, HeartbeatReply } from './message.ts';
import type { Leading } from './parts.ts';
import { Progress } from './progress.ts';
import { hasQuorum, isVoter, quorumIndex, votersApart } from './quorum.ts';
import { quorumChanged, renumberRound, roundEchoed } from './read-index.ts';
import type { Proposed } from './ready.ts';
import { entriesDecided } from './spares.ts';
import { tellTarget, tickTransfer } from './transfer.ts';

/** Takes office after a quorum's vote. Opens the term with an empty entry, so that older entries can be committed. */
export function becomeLeader(core: Core): void {
  assert(core.role === 'candidate' && core.vote === core.id, 'R1: only an elected candidate leads');
  assert(core.hardStateDurable, 'R6: elected with a vote that is not on disk');
  const next = core.log.lastIndex + 1;
  core.role = 'leader';
  core.campaign = undefined;
  core.setLeader(core.id);
  core.leading = {
    followers: new Map(core.others().map((member) => [member, new Progress(next)])),
    termStart: next,
    ticks: 0,
    syncGoals: [next, next],
    heartbeatElapsed: 0,
    uncommittedBytes: core.log.payloadBytes(core.commit + 1, core.log.lastIndex),
    transferTarget: NO_MEMBER,
    transferElapsed: 0,
    returned: 0,
    newestRound: 0,
    round: undefined,
    asking: new Map(),
  };
  core.appendEmpty();
}

/** Whether the next configuration may be appended: an entry of our term and the latest configuration are committed (R15). */
export function canChange(core: Core): boolean {
  return core.ownTermCommitted && core.configurations.latestIndex <= core.commit;
}

/** Appends an entry, if this member leads and may accept it. It is sent with the next `takeReady`. */
export function propose(core: Core, kind: EntryKind, payload: Uint8Array): Proposed {
  assert(kind !== 'empty', 'R8: empty entries are for terms and hand-overs');
  const { leading } = core;
  if (leading === undefined) return { type: 'notLeader', leader: core.leader };
  if (leading.transferTarget !== NO_MEMBER || core.diskStuck) return { type: 'busy' };
  if (kind === 'configuration' && !canChange(core)) return { type: 'busy' };
  const bytes = leading.uncommittedBytes + payload.length;
  if (leading.uncommittedBytes > 0 && bytes > uncommittedBytesMax) return { type: 'busy' };
  const index = core.log.lastIndex + 1;
  const before = core.configuration;
  core.append([{ index, term: core.term, kind, payload }]);
  leading.uncommittedBytes = bytes;
  if (kind === 'configuration') reconfigured(core, leading, before);
  return { type: 'accepted', term: core.term, index };
}

/**
 * A new configuration counts from its append on: new members are followed, removed ones are not. The step is one voter at most, so that
 * the majorities before and after it share a member.
 */
function reconfigured(core: Core, leading: Leading, before: Configuration): void {
  const { configuration, log } = core;
  assert(votersApart(before, configuration) <= 1, 'R15: a change by more than one voter');
  assert(isVoter(configuration, core.id), 'R15: a leader hands over before it is removed');
  const others = core.others();
  for (const member of leading.followers.keys()) if (!others.includes(member)) leading.followers.delete(member);
  for (const member of others) {
    if (!leading.followers.has(member)) leading.followers.set(member, new Progress(log.lastIndex));
  }
  quorumChanged(core);
}

/** Checks the quorum, then runs hand-over, streams and heartbeats. May step down. */
export function tickLeader(core: Core, leading: Leading): void {
  for (const progress of leading.followers.values()) {
    progress.silentTicks++;
    if (progress.callerTicks > 0) progress.callerTicks--;
    progress.tickStream();
  }
  const heard = (voter: MemberId): boolean =>
    voter === core.id || (leading.followers.get(voter)?.silentTicks ?? Infinity) <= core.electionTicks;
  if (!hasQuorum(core.configuration, heard)) {
    core.becomeFollower(core.term, NO_MEMBER);
    return;
  }
  if (++leading.ticks % core.electionTicks === 0) leading.syncGoals = [leading.syncGoals[1], core.log.lastIndex];
  tickTransfer(core, leading);
  if (++leading.heartbeatElapsed < core.heartbeatTicks) return;
  leading.heartbeatElapsed = 0;
  renumberRound(core);
  for (const [member, progress] of leading.followers) {
    sendHeartbeat(core, leading, member, progress);
    progress.stalledIntervals = progress.unanswered ? progress.stalledIntervals + 1 : 0;
  }
  tellTarget(core);
}

export function onAppendReply(core: Core, leading: Leading, message: AppendReply): void {
  const progress = leading.followers.get(message.from);
  if (progress === undefined) return;
  if (message.match > core.log.lastIndex) {
    core.refuse('an append reply beyond our log');
    return;
  }
  heardFrom(progress, message.needsSnapshot);
  roundEchoed(core, message.from, message.round);
  if (!message.accepted) {
    const meet = core.log.lastAtMost(message.hintIndex, message.hintTerm);
    progress.rejected(message.match, meet + 1);
    return;
  }
  const news = progress.acknowledged(message.match);
  const meets = message.match === progress.match && message.match >= core.log.base.index;
  if (progress.state !== 'replicate' && meets) {
    if (progress.state === 'snapshot') progress.imageArrived();
    progress.becomeReplicate();
    if (progress.wasAway) leading.returned++;
    progress.wasAway = false;
  }
  if (news) {
    commitByCounting(core, leading);
    tellTarget(core);
  }
}

/** The follower is alive and in our term. If a message from before the last heartbeat is still unanswered, it may be lost: retry. */
export function onHeartbeatReply(core: Core, leading: Leading, message: HeartbeatReply): void {
  const progress = leading.followers.get(message.from);
  if (progress === undefined) return;
  heardFrom(progress, message.needsSnapshot);
  roundEchoed(core, message.from, message.round);
  if (!progress.unanswered || progress.stalledIntervals === 0) return;
  progress.stalledIntervals = 0;
  if (progress.state === 'probe') progress.paused = false;
  // An empty append after everything sent: accepted if all of it arrived, otherwise the rejection says where to continue.
  else if (core.log.term(progress.next - 1) !== undefined) sendAppend(core, leading, message.from, progress, []);
}

/** The connection to a follower broke: unanswered messages are lost. */
export function followerLinkLost(leading: Leading, member: MemberId): void {
  const progress = leading.followers.get(member);
  if (progress !== undefined && progress.state !== 'snapshot') progress.becomeProbe(progress.match + 1);
}

/** Members that need a snapshot stream; each is returned once. */
export function takeSnapshotsWanted(leading: Leading): MemberId[] {
  const wanted: MemberId[] = [];
  for (const [member, progress] of leading.followers) {
    if (progress.stream !== 'wanted') continue;
    progress.stream = 'underWay';
    wanted.push(member);
  }
  return wanted;
}

/** A snapshot stream ended: the member has an image up to `index`, or the stream failed. */
export function snapshotSent(core: Core, to: MemberId, index: Index, ok: boolean): void {
  const progress = core.leading?.followers.get(to);
  if (progress === undefined || progress.stream !== 'underWay') return;
  if (progress.state !== 'snapshot' && !progress.needsImage) progress.stream = 'none';
  else progress.streamEnded(ok ? index : 0, ok ? core.electionTicks : core.heartbeatTicks + 1);
}

/** Commits the highest own-term index that a quorum has on disk (R7, R8). */
export function commitByCounting(core: Core, leading: Leading): void {
  const index = quorumIndex(core.configuration, (voter) =>
    voter === core.id ? core.log.persisted : (leading.followers.get(voter)?.match ?? 0),
  );
  if (index <= core.commit || core.log.term(index) !== core.term) return;
  core.commitTo(index);
  entriesDecided(leading, index);
}

/** Whether the end of the current write is of no use before a follower answers: it commits nothing, and nothing else waits for it. */
export function syncMayWait(core: Core): boolean {
  const { leading, log, commit } = core;
  if (leading === undefined || log.written < log.lastIndex || commit > log.persisted) return false;
  const hasMore = (voter: MemberId): boolean =>
    voter === core.id || (leading.followers.get(voter)?.match ?? 0) > commit;
  return !hasQuorum(core.configuration, hasMore);
}

/** A follower silent for more ticks may have restarted. */
const awayTicks = 2;

function heardFrom(progress: Progress, needsImage: boolean): void {
  if (progress.silentTicks > awayTicks) progress.wasAway = true;
  progress.heard = true;
  progress.silentTicks = 0;
  progress.needsImage = needsImage;
  if (needsImage) progress.wantImage();
  else if (progress.state !== 'snapshot' && progress.stream === 'wanted') progress.stream = 'none';
}
