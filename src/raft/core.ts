/**
 * The state shared by all rules, and the operations that touch every part of it: sending, stepping down, and the current write. The rules
 * themselves are functions over a `Core`, in election, follower, leader, read-index, transfer and install. Invariants: R1, R6, R7.
 */
import { assert } from '../base/assert.ts';
import {
  appendBytesMax,
  applyBytesPerTurnMax,
  heldMessagesMax,
  logWaitingBytesMax,
  logWaitingEntriesMax,
  walSegmentBytes,
  walWriteBytesMax,
} from '../base/limits.ts';
import type { Entry, HardState, Index, MemberId, Term, WriteGroup } from '../store/entry.ts';
import { NO_MEMBER } from '../store/entry.ts';
import type { Configuration } from '../store/membership.ts';
import { Configurations } from './configurations.ts';
import { RaftLog } from './log.ts';
import type { Message, SnapshotHead } from './message.ts';
import type { RaftOptions, RaftRestored } from './options.ts';
import { type Campaign, type Held, type Installing, type Leading, newTickets, type Tickets } from './parts.ts';
import { hasQuorum, isVoter } from './quorum.ts';
import type { Role } from './types.ts';

export class Core {
  readonly id: MemberId;
  readonly boot: number;
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  readonly appendBytesMax: number;
  readonly random: () => number;

  term: Term;
  vote: MemberId;
  role: Role = 'follower';
  leader: MemberId = NO_MEMBER;
  commit: Index;
  /** Last index given to the node for apply. */
  handedOut: Index;
  readonly log: RaftLog;
  readonly configurations: Configurations;
  needsSnapshot: boolean;
  installing: Installing | undefined = undefined;

  electionElapsed = 0;
  timeoutTicks = 0;
  /** Ticks of fast campaigning left: an election timeout from the loss of the connection to the leader. */
  hurryTicks = 0;
  campaign: Campaign | undefined = undefined;
  leading: Leading | undefined = undefined;
  readonly tickets: Tickets;

  /** Grows with every change of term or vote; `#hardDurable` is the version on disk. */
  #hardVersion = 0;
  #hardWritten = 0;
  #hardDurable = 0;
  #commitWritten: Index;
  #writing: { readonly hardVersion: number; readonly ticksMax: number } | undefined = undefined;
  /** Ticks since the current write began. */
  writeTicks = 0;

  #outbox: Held[] = [];
  /** Messages refused as impossible, and the last reason. */
  refused = 0;
  lastRefusal = '';

  constructor(options: RaftOptions, restored: RaftRestored) {
    assert(options.electionTicks > options.heartbeatTicks && options.heartbeatTicks >= 1, 'election > heartbeat >= 1');
    this.id = options.id;
    this.boot = options.boot;
    this.electionTicks = options.electionTicks;
    this.heartbeatTicks = options.heartbeatTicks;
    this.appendBytesMax = options.appendBytesMax ?? appendBytesMax;
    this.random = options.random;
    this.term = restored.hardState.term;
    this.vote = restored.hardState.vote;
    this.log = new RaftLog(restored.base, restored.entries);
    this.needsSnapshot = restored.needsSnapshot;
    this.commit = Math.max(restored.hardState.commit, restored.applied, restored.base.index);
    this.handedOut = restored.applied;
    this.#commitWritten = restored.hardState.commit;
    this.configurations = new Configurations(restored.configuration, restored.base.index, restored.entries);
    assert(this.commit <= this.log.lastIndex, 'R13: the log ends below what was committed');
    assert(this.log.lastTerm <= this.term, 'R13: the log is of a later term than the hard state');
    assert(this.needsSnapshot || this.handedOut >= this.log.base.index, 'R13: the log begins above the image');
    this.tickets = newTickets();
    this.resetElectionTimer();
    // A leader is heard within a heartbeat or two of startup, and pre-vote asks the others first. So half the timeout suffices when all
    // members start at once.
    this.timeoutTicks = Math.ceil(this.timeoutTicks / 2);
  }

  get configuration(): Configuration {
    return this.configurations.latest;
  }
  get writeOutstanding(): boolean {
    return this.#writing !== undefined || this.installing !== undefined;
  }
  /** The current write has taken longer than an election timeout, or than its size explains. */
  get diskStuck(): boolean {
    return this.#writing !== undefined && this.writeTicks > this.#writing.ticksMax;
  }
  /** Our current vote and term are on disk. */
  get hardStateDurable(): boolean {
    return this.#hardDurable === this.#hardVersion;
  }
  /** Messages that wait for the disk or for the next `takeReady`. */
  get held(): number {
    return this.#outbox.length;
  }
  /** Whether this member may stand for election. */
  get promotable(): boolean {
    return (
      isVoter(this.configuration, this.id) && !this.needsSnapshot && this.installing === undefined && !this.diskStuck
    );
  }
  /** Without an image nothing is applied and the log cannot be trimmed: at this size it accepts no more entries until an image comes. */
  get logFull(): boolean {
    const { base, lastIndex, bytes } = this.log;
    return this.needsSnapshot && (bytes >= logWaitingBytesMax || lastIndex - base.index >= logWaitingEntriesMax);
  }
  /** Committed entries are ready for apply. */
  get hasCommitted(): boolean {
    const upTo = Math.min(this.commit, this.log.persisted);
    return this.handedOut < upTo && !this.needsSnapshot && this.installing === undefined;
  }
  get ownTermCommitted(): boolean {
    return this.leading !== undefined && this.commit >= this.leading.termStart;
  }

  /** All other members, voters and learners. */
  others(): MemberId[] {
    const { voters, learners } = this.configuration;
    return [...voters, ...learners].filter((member) => member !== this.id);
  }

  /** Counts a peer's message that no correct member can send, and changes nothing else. */
  refuse(why: string): void {
    this.refused++;
    this.lastRefusal = why;
  }

  /** Queues a message; it leaves once our current hard state and the log up to `vouchesFor` are on disk. */
  send(message: Message, vouchesFor: Index = 0): void {
    this.#outbox.push({ message, bornTerm: this.term, hardVersion: this.#hardVersion, vouchesFor });
  }

  /** Takes the messages that are safe to send. Drops those of an older term or an abandoned campaign. */
  takeMessages(): Message[] {
    if (this.#outbox.length === 0) return [];
    const safe: Message[] = [];
    const waiting: Held[] = [];
    for (const held of this.#outbox) {
      if (held.bornTerm !== this.term) continue;
      if (held.message.type === 'vote' && this.role !== 'candidate') continue;
      if (held.hardVersion > this.#hardDurable || held.vouchesFor > this.log.persisted) waiting.push(held);
      else safe.push(held.message);
    }
    this.#outbox = waiting.length > heldMessagesMax ? waiting.slice(waiting.length - heldMessagesMax) : waiting;
    return safe;
  }

  /** Starts a random election timeout in [electionTicks, 2 · electionTicks). A sole voter waits for one tick only. */
  resetElectionTimer(): void {
    this.electionElapsed = 0;
    const alone = hasQuorum(this.configuration, (voter) => voter === this.id);
    this.timeoutTicks = alone ? 1 : this.electionTicks + Math.floor(this.random() * this.electionTicks);
  }

  /** Enters `term`, voting for `vote`; both go to disk as one record. */
  enterTerm(term: Term, vote: MemberId): void {
    assert(term > this.term || (term === this.term && this.vote === NO_MEMBER), 'R1: a vote is given once in a term');
    this.term = term;
    this.vote = vote;
    this.#hardVersion++;
  }

  /**
   * Becomes a follower, in a newer term or the current one. `leader` may be unknown. A follower without a known leader keeps its running
   * timer.
   */
  becomeFollower(term: Term, leader: MemberId): void {
    const wasFollower = this.role === 'follower';
    if (term > this.term) {
      this.setLeader(NO_MEMBER);
      this.enterTerm(term, NO_MEMBER);
    }
    this.role = 'follower';
    this.campaign = undefined;
    this.leading = undefined;
    this.setLeader(leader);
    if (!wasFollower || leader !== NO_MEMBER) this.resetElectionTimer();
  }

  /** A change of leader voids every question to the old one. */
  setLeader(leader: MemberId): void {
    if (leader === this.leader) return;
    this.leader = leader;
    const { tickets } = this;
    if (tickets.waiting > 0 || tickets.inFlight > 0) tickets.lost = true;
    tickets.waiting = 0;
    tickets.inFlight = 0;
  }

  /** Appends an empty entry: it opens a term, or voids a failed hand-over. */
  appendEmpty(): void {
    this.append([{ index: this.log.lastIndex + 1, term: this.term, kind: 'empty', payload: new Uint8Array(0) }]);
  }

  /** Appends entries; a follower first cuts off a conflicting suffix from `entries[0].index` on. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    if (first.index <= this.log.lastIndex) {
      assert(this.leading === undefined, 'R2: a leader keeps its log');
      assert(first.index > this.commit, 'R5: a committed entry would be overwritten');
      this.log.cutFrom(first.index);
      this.configurations.cutFrom(first.index);
    }
    this.log.append(entries);
    this.configurations.appended(entries);
  }

  /** Raises the commit index; never lowers it. */
  commitTo(index: Index): void {
    if (index <= this.commit) return;
    assert(index <= this.log.lastIndex, 'R7: commit beyond the log');
    if (this.leading !== undefined) this.leading.uncommittedBytes -= this.log.payloadBytes(this.commit + 1, index);
    this.commit = index;
  }

  /** The next write, unless one is outstanding or only the commit index changed: that is saved with other changes. */
  takeWrite(): WriteGroup | undefined {
    if (this.writeOutstanding) return undefined;
    const hardChanged = this.#hardVersion > this.#hardWritten;
    if (!hardChanged && this.log.written === this.log.lastIndex) return undefined;
    const entries = this.log.takeUnwritten(walWriteBytesMax);
    const commit = Math.min(this.commit, this.log.written);
    const hardState: HardState | undefined =
      hardChanged || commit > this.#commitWritten ? { term: this.term, vote: this.vote, commit } : undefined;
    this.#commitWritten = Math.max(this.#commitWritten, commit);
    // A large entry goes into a new segment, which is filled with zeros first: twice its bytes.
    const writesMax = Math.max(1, (2 * (entries[0]?.payload.length ?? 0)) / walSegmentBytes);
    this.#hardWritten = this.#hardVersion;
    this.#writing = { hardVersion: this.#hardVersion, ticksMax: writesMax * this.electionTicks };
    this.writeTicks = 0;
    return { hardState, entries };
  }

  /** The current write is synced. */
  writeDone(): void {
    assert(this.#writing !== undefined, 'persisted without a write');
    this.#hardDurable = this.#writing.hardVersion;
    this.#writing = undefined;
    this.writeTicks = 0;
    this.log.writeDone();
  }

  /** The log of a snapshot goes to disk: blocks other writes until `installDone`. */
  installBegins(head: SnapshotHead, commit: Index): HardState {
    assert(!this.writeOutstanding, 'an install beside a write');
    this.installing = { head, hardVersion: this.#hardVersion, commit };
    return { term: this.term, vote: this.vote, commit };
  }

  /** The snapshot's log is on disk, hard state included. install.ts then changes the log in memory. */
  installDone(): Installing {
    const { installing } = this;
    assert(installing !== undefined, 'installed without an install');
    this.installing = undefined;
    this.#hardDurable = installing.hardVersion;
    this.#hardWritten = Math.max(this.#hardWritten, installing.hardVersion);
    this.#commitWritten = installing.commit;
    return installing;
  }

  /**
   * The next committed entries to apply, within a turn's budget. Only entries on our own disk, so that the image, which follows the applied
   * state, never runs ahead of the log. None while the image is missing.
   */
  takeCommitted(): readonly Entry[] {
    if (!this.hasCommitted) return [];
    const upTo = Math.min(this.commit, this.log.persisted);
    const entries = this.log.slice(this.handedOut + 1, upTo, applyBytesPerTurnMax);
    this.handedOut += entries.length;
    return entries;
  }
}
