/**
 * The interface of the Raft core: it takes inputs one by one, and `takeReady` returns everything that is safe to do. Pure: no I/O, no
 * clock, no promise. Owns the order of processing and the rules of terms; each other rule has its own file. Invariants: all of R.
 */
import { assert, unreachable } from '../base/assert.ts';
import type { EntryKind, Index, LogBase, MemberId, Term, WriteGroup } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Configuration } from '../store/membership.ts';
import { Core } from './core.ts';
import { describeCore, type RaftDescription } from './describe.ts';
import {
  hearsLeader,
  leaderLinkLost,
  onPreVote,
  onPreVoteReply,
  onTimeoutNow,
  onVote,
  onVoteReply,
  ownVoteDurable,
  tickElection,
} from './election.ts';
import { allDue, type Due, type Fed, feedFollowers, nobodyFed } from './feed.ts';
import { answerOldTerm, onAppend, onHeartbeat } from './follower.ts';
import { beginInstall, installed, isStateElsewhere, loseState } from './install.ts';
import { assertInvariants } from './invariants.ts';
import {
  commitByCounting,
  followerLinkLost,
  onAppendReply,
  onHeartbeatReply,
  propose,
  snapshotSent,
  syncMayWait,
  takeSnapshotsWanted,
  tickLeader,
} from './leader.ts';
import type { Message, SnapshotHead } from './message.ts';
import type { RaftOptions, RaftRestored } from './options.ts';
import { beginRound, onRoundReply, onRoundRequest, requestRound, takeLost, tickQuestion } from './read-index.ts';
import type { Proposed, Ready } from './ready.ts';
import { noteCaller } from './spares.ts';
import { beginTransfer } from './transfer.ts';
import type { Role } from './types.ts';
import { validateMessage } from './validate.ts';

export type { RaftOptions, RaftRestored };

export class Raft {
  readonly #core: Core;
  /** What the last `takeReady` has sent to followers, and what it has left for later. */
  fed: Readonly<Fed> = nobodyFed;

  /** Continues from the state on disk. Asserts that log, image and hard state belong together (R13). */
  constructor(options: RaftOptions, restored: RaftRestored) {
    this.#core = new Core(options, restored);
  }

  get id(): MemberId {
    return this.#core.id;
  }
  get role(): Role {
    return this.#core.role;
  }
  get term(): Term {
    return this.#core.term;
  }
  /** The known leader of our term, or `NO_MEMBER`. */
  get leader(): MemberId {
    return this.#core.leader;
  }
  get commit(): Index {
    return this.#core.commit;
  }
  get lastIndex(): Index {
    return this.#core.log.lastIndex;
  }
  get base(): LogBase {
    return this.#core.log.base;
  }
  /** The term of the entry at `index`, from the base to the last; undefined elsewhere. */
  termAt(index: Index): Term | undefined {
    return this.#core.log.term(index);
  }
  /** Last log index on our disk. */
  get persistedIndex(): Index {
    return this.#core.log.persisted;
  }
  /** Last index returned in `committed`, or covered by an installed image. */
  get handedOut(): Index {
    return this.#core.handedOut;
  }
  /** The configuration of the latest appended configuration entry (R10). */
  get configuration(): Configuration {
    return this.#core.configuration;
  }
  /** A write or a snapshot's install is on its way to disk. */
  get writeOutstanding(): boolean {
    return this.#core.writeOutstanding;
  }
  /** This member leads, and an entry of its term is committed. */
  get ownTermCommitted(): boolean {
    return this.#core.ownTermCommitted;
  }
  get transferTarget(): MemberId {
    return this.#core.leading?.transferTarget ?? NO_MEMBER;
  }

  /** Grows whenever a silent follower of ours returns. */
  get returned(): number {
    return this.#core.leading?.returned ?? 0;
  }

  /** Advances time by one Raft tick. */
  tick(): void {
    const core = this.#core;
    if (core.writeOutstanding) core.writeTicks++;
    if (core.leading !== undefined) tickLeader(core, core.leading);
    else {
      tickElection(core);
      tickQuestion(core);
    }
  }

  /** Handles a peer's message. Messages that no correct peer can send are counted and change nothing. */
  step(message: Message): void {
    const core = this.#core;
    const refusal = validateMessage(message, core.id);
    if (refusal !== undefined) core.refuse(refusal);
    else if (this.#meetsTerm(message)) this.#dispatch(message);
  }

  /** The connection to `member` broke. A hint only: pre-vote still decides. */
  linkLost(member: MemberId): void {
    const core = this.#core;
    if (core.leading !== undefined) followerLinkLost(core.leading, member);
    else if (core.leader === member) leaderLinkLost(core);
  }

  /** Appends an entry if this member leads; a configuration only if `describe().canChange`. Accepted does not mean committed. */
  propose(kind: EntryKind, payload: Uint8Array): Proposed {
    return propose(this.#core, kind, payload);
  }

  /** A client of `member` waits for the last entry proposed. */
  awaits(member: MemberId): void {
    const progress = this.#core.leading?.followers.get(member);
    if (progress !== undefined) progress.awaited = this.#core.log.lastIndex;
    noteCaller(this.#core, member);
  }

  /** Issues a ticket for a quorum round that begins after this call; tickets grow within a boot. Undefined without a known leader. */
  requestRound(): number | undefined {
    return requestRound(this.#core);
  }

  /** The write in the last `Ready` that had one is synced. */
  persisted(): void {
    const core = this.#core;
    core.writeDone();
    ownVoteDurable(core);
    if (core.leading !== undefined) commitByCounting(core, core.leading);
  }

  get syncMayWait(): boolean {
    return syncMayWait(this.#core);
  }

  /** Drops entries up to `upTo` from memory: they are applied, and an image on disk covers them. */
  compact(upTo: Index): void {
    const { log, configurations, handedOut } = this.#core;
    if (upTo <= log.base.index) return;
    assert(upTo <= handedOut, 'S1: compaction of what is not applied');
    const term = log.term(upTo);
    assert(term !== undefined, 'S1: compaction beyond the log');
    log.compact({ index: upTo, term });
    configurations.compact(upTo);
  }

  /** The highest index followed by at most `entriesMax` entries with `bytesMax` payload bytes, at least the base. */
  indexBeforeTail(entriesMax: number, bytesMax: number): Index {
    return this.#core.log.indexBeforeBytes(bytesMax, entriesMax);
  }

  /**
   * Begins to install a verified, staged image. Returns the complete log to install with it, or undefined if it is refused (old term, not
   * newer than the commit index, or a write is outstanding). Blocks all other writes until `installed()`.
   */
  beginInstall(head: SnapshotHead): WriteGroup | undefined {
    return beginInstall(this.#core, head);
  }

  /** Image and log of `beginInstall` are on disk: the install is final. */
  installed(): void {
    installed(this.#core);
  }

  /** Another member could send us its state, or take over first. */
  get isStateElsewhere(): boolean {
    return isStateElsewhere(this.#core);
  }

  /** Our state is wrong: gives up leadership in this step, applies nothing more, and needs an image at least as new (D6). */
  loseState(): void {
    loseState(this.#core);
  }

  /** A stream requested in `snapshotsWanted` has ended; `index` is its image's. */
  snapshotSent(to: MemberId, index: Index, ok: boolean): void {
    snapshotSent(this.#core, to, index, ok);
  }

  /** Hands leadership to `target` (`NO_MEMBER`: the most advanced follower); false if the hand-over cannot begin. */
  transfer(target: MemberId): boolean {
    return beginTransfer(this.#core, target);
  }

  /** Tells a leader whether a follower is too slow to be a good successor. */
  markSlow(member: MemberId, isSlow: boolean): void {
    const progress = this.#core.leading?.followers.get(member);
    if (progress !== undefined) progress.isSlow = isSlow;
  }

  /** More committed entries wait than fit in a turn: the next `takeReady` returns them. */
  get hasCommitted(): boolean {
    return this.#core.hasCommitted;
  }

  /** All that is safe to do. Call once a turn. Without `mayApply` committed entries wait. */
  takeReady(due: Due = allDue, mayApply = true): Ready | undefined {
    const core = this.#core;
    const roundsLost = takeLost(core.tickets);
    beginRound(core);
    this.fed = core.leading === undefined ? nobodyFed : feedFollowers(core, core.leading, due);
    const rounds = core.tickets.answered;
    core.tickets.answered = undefined;
    const messages = core.takeMessages();
    const write = core.takeWrite();
    const committed = mayApply ? core.takeCommitted() : [];
    const snapshotsWanted = core.leading === undefined ? [] : takeSnapshotsWanted(core.leading);
    assertInvariants(core);
    const something = messages.length + committed.length + snapshotsWanted.length > 0;
    if (!something && write === undefined && rounds === undefined && !roundsLost) return undefined;
    return { messages, write, committed, rounds, roundsLost, snapshotsWanted };
  }

  describe(): RaftDescription {
    return describeCore(this.#core);
  }

  /** Enters newer terms, answers older ones with ours (Raft thesis §3.3). Returns true if the message is to be handled. */
  #meetsTerm(message: Message): boolean {
    const core = this.#core;
    // A pre-vote names a future term; neither the request nor a grant changes any member's term.
    if (message.type === 'preVote' || (message.type === 'preVoteReply' && message.granted)) return true;
    if (message.term > core.term) {
      if (message.type === 'vote' && !message.transfer && hearsLeader(core)) return false;
      core.becomeFollower(message.term, NO_MEMBER);
    } else if (message.term < core.term) {
      answerOldTerm(core, message);
      return false;
    }
    return true;
  }

  #dispatch(message: Message): void {
    const core = this.#core;
    const { leading } = core;
    switch (message.type) {
      case 'preVote':
        onPreVote(core, message);
        break;
      case 'preVoteReply':
        onPreVoteReply(core, message);
        break;
      case 'vote':
        onVote(core, message);
        break;
      case 'voteReply':
        onVoteReply(core, message);
        break;
      case 'append':
        onAppend(core, message);
        break;
      case 'appendReply':
        if (leading !== undefined) onAppendReply(core, leading, message);
        break;
      case 'heartbeat':
        onHeartbeat(core, message);
        break;
      case 'heartbeatReply':
        if (leading !== undefined) onHeartbeatReply(core, leading, message);
        break;
      case 'timeoutNow':
        onTimeoutNow(core, message);
        break;
      case 'roundRequest':
        onRoundRequest(core, message);
        break;
      case 'roundReply':
        onRoundReply(core, message);
        break;
      default:
        unreachable(message);
    }
  }
}
