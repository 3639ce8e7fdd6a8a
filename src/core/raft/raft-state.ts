/**
 * The state of one Raft member (`raft` in etcd-io/raft), and the operations that all roles share. The rules are
 * functions over it in the other files of this folder, and `raft.ts` is the interface.
 *
 * A member that restarts must not contradict what it has sent. So its term, its vote (together the *hard state*) and
 * its entries are on disk before any message that depends on them leaves:
 *
 * 1. A rule changes the state in memory, and `send` queues a message with what must be durable first.
 * 2. `takeWrite` gives the node the changes for the WAL. Only one write is in flight, and `finishWrite` ends it.
 * 3. `takeMessages` releases the messages whose conditions are met.
 *
 * Each change of the hard state gets a *version*, and the log has the same three stages. For example, a vote:
 *
 *                      in memory        given to the WAL   synced           the vote's reply
 *     for the log      log.lastIndex    log.written        log.persisted
 *     for hard state   #hardVersion     #hardWritten       #hardDurable
 *     setTermAndVote   8                7                  7                is queued, and needs version 8
 *     takeWrite        8                8                  7                waits
 *     finishWrite      8                8                  8                leaves with the next `takeMessages`
 *
 * Among two or three voters, the leader and one follower are a quorum. So the leader *announces* how much of its log is
 * on its own disk, and a follower commits what is on both disks, even before the leader does (`follower-commit.ts`).
 * Invariants: R1 (one leader per term), R6 (persist before sending), R7 (committed entries are durable).
 */
import { assert } from '../../base/assert.ts';
import {
  appendBytesMax,
  applyBytesPerTurnMax,
  heldMessagesMax,
  logWaitingBytesMax,
  logWaitingEntriesMax,
  walSegmentBytes,
  walWriteBytesMax,
} from '../../base/limits.ts';
import { Configurations } from './confchange/configurations.ts';
import type { Configuration } from './confchange/membership.ts';
import {
  type Entry,
  type HardState,
  type Index,
  type MemberId,
  NO_MEMBER,
  type Term,
  type WriteGroup,
} from './entry.ts';
import { RaftLog } from './log.ts';
import type { Message, RoundRequest, SnapshotHeader } from './message.ts';
import type { Progress } from './progress.ts';
import { hasQuorum, isVoter } from './quorum.ts';
import type { InvalidKind, InvalidMessage, RaftInitialState, RaftOptions, ReadState, Role } from './types.ts';

/** A follower's request for a read index. `context` numbers the requests within a boot. */
type ReadIndexRequest = Pick<RoundRequest, 'boot' | 'context'>;

export interface RoundInFlight {
  /** Replies that echo this number or a later one were sent after the round began. */
  readonly number: number;
  /** The read index when the round began. */
  readonly index: Index;
  /** This member's last ticket that the round confirms, or 0. */
  readonly upTo: number;
  /** The followers' requests that the round confirms. */
  readonly requests: ReadonlyMap<MemberId, ReadIndexRequest>;
  readonly acks: Set<MemberId>;
}

/** State of a leader; dropped when it steps down. */
export interface Leadership {
  /** Invariant: contains exactly the other members of the latest configuration (R15). */
  readonly followers: Map<MemberId, Progress>;
  /** The index of the first entry of this term. No round begins until it is committed (R12). */
  readonly termStart: Index;
  /**
   * The leader announces nothing until it has committed this entry itself, so no
   * follower commits it first. It is the first entry of the term, a configuration, or a command that the leader must
   * know to be committed before any client does.
   */
  followerCommitBarrier: Index;
  /** The highest index that this leader has announced. A follower may have committed up to it. */
  announced: Index;
  /** Ticks since the election. */
  ticks: number;
  /**
   * Under load, no follower ever has the newest entry. So a follower is *in sync* if it has what the leader had one to
   * two election timeouts ago. The leader notes its last index once per timeout, and compares with the older note.
   */
  syncGoals: readonly [older: Index, newer: Index];
  /** Ticks since the last periodic heartbeat. */
  heartbeatElapsed: number;
  /** The payload bytes of the entries after the commit index. */
  uncommittedBytes: number;
  /** The target of a leadership transfer, or `NO_MEMBER`. Invariant: no proposal is accepted while it is set (R14). */
  leadTransferee: MemberId;
  /** Ticks since the transfer began. */
  transferElapsed: number;
  /** How often a follower has returned from a silence long enough for a restart. `LeaderTasks` watches it (L7). */
  rejoinCount: number;
  /** The newest round number. Every heartbeat and append carries it. */
  newestRound: number;
  round: RoundInFlight | undefined;
  /** The followers' requests that wait for the next round. */
  pendingRequests: Map<MemberId, ReadIndexRequest>;
}

/**
 * This member's requests for a round, in which a quorum confirms the leader (`read-index.ts`). Each request gets the
 * next number, its *ticket*. Confirming a ticket confirms all lower ones, so only the highest of each stage is kept.
 */
export class ReadTickets {
  /** The last ticket issued in this boot. */
  last = 0;
  /** Highest ticket that waits for a round to begin; 0 for none. */
  waiting = 0;
  /** Highest ticket of the current round; 0 for none. */
  inFlight = 0;
  confirmed: ReadState | undefined;
  /** A leader change has invalidated tickets, and no `Ready` has reported that yet. */
  lost = false;
  /**
   * A follower asks the leader for the round, and numbers these messages. Each retry gets a new number, so a reply with
   * any from `firstContext` to `context` answers the request in flight.
   */
  context = 0;
  firstContext = 0;
  /** This follower's commit index when it first sent the request in flight. The read index cannot be lower. */
  commitAtRequest: Index = 0;
  /** Ticks since this follower last sent its request. */
  requestElapsed = 0;
}

/** A snapshot that is being written to disk. */
interface PendingInstall {
  readonly header: SnapshotHeader;
  readonly hardVersion: number;
  readonly commit: Index;
}

/** A message that may have to wait for the disk. */
interface PendingMessage {
  readonly message: Message;
  /** The sender's term; the message is dropped once that term is over. */
  readonly term: Term;
  /** The version of the term and vote that must be durable first. */
  readonly hardVersion: number;
  /** The highest log index that must be on disk first; 0 for none. */
  readonly requiredIndex: Index;
}

export class RaftState {
  readonly id: MemberId;
  readonly boot: number;
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  readonly appendBytesMax: number;
  readonly random: () => number;

  /** Invariant: never decreases, and term >= log.lastTerm (R3). */
  term: Term;
  /** The vote in `term`, or `NO_MEMBER`. Invariant: set at most once per term (R1). */
  vote: MemberId;
  role: Role = 'follower';
  /** The known leader of `term`. Invariant: equals `id` exactly if the role is leader (R1). */
  leader: MemberId = NO_MEMBER;
  /** Invariant: never decreases, and commit <= log.lastIndex (R7). Entries up to it are never truncated (R5). */
  commit: Index;
  /** The highest index that `leader` has announced to be on its own disk, or 0. */
  leaderDurable: Index = 0;
  /** The last index given to the node to apply. Invariant: applying <= min(commit, log.persisted) (R7, S1). */
  applying: Index;
  readonly log: RaftLog;
  configurations: Configurations;
  /** Set while the applied state is lost or corrupt. Invariant: the member neither leads nor applies entries (R10). */
  needsSnapshot: boolean;
  installing: PendingInstall | undefined = undefined;
  /** Set once our history has diverged. Invariant: it then takes no part in Raft, and its log is fixed (R17). */
  isHalted = false;
  /** The last term whose election a leadership transfer started. It is used only in log messages. */
  transferTerm = 0;
  /** The members that lack space. Whenever this member leads, they get heartbeats, but no entries or snapshots. */
  pausedFollowers: readonly MemberId[] = [];

  electionElapsed = 0;
  randomizedElectionTimeout = 0;
  /**
   * The remaining ticks during which pre-votes repeat quickly. Set to an election timeout when the connection to the
   * leader breaks.
   */
  fastCampaignTicks = 0;
  /** The votes received in this member's pre-vote or election, if one is in progress. */
  votes: Map<MemberId, boolean> | undefined = undefined;
  /** Invariant: defined exactly if the role is leader. */
  leadership: Leadership | undefined = undefined;
  readonly tickets = new ReadTickets();

  /** The versions of the term and vote, as in the header. */
  #hardVersion = 0;
  #hardWritten = 0;
  #hardDurable = 0;

  /** The commit index that was last given to the WAL. */
  #commitWritten: Index;
  /** The write in flight: the version that it stores, and the ticks after which the disk counts as stuck. */
  #writing: { readonly hardVersion: number; readonly ticksMax: number } | undefined = undefined;
  /** Ticks since the current write began. */
  writeTicks = 0;

  #outbox: PendingMessage[] = [];
  invalidMessages = 0;
  lastInvalidReason = '';
  /** The dropped messages that the node has yet to take, at most one per kind and sender. */
  readonly invalid: InvalidMessage[] = [];

  constructor(options: RaftOptions, restored: RaftInitialState) {
    assert(
      options.electionTicks > options.heartbeatTicks && options.heartbeatTicks >= 1,
      'the election timeout must exceed the heartbeat interval, which must be at least one tick',
    );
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
    this.applying = restored.applied;
    this.#commitWritten = restored.hardState.commit;
    this.configurations = new Configurations(restored.configuration, restored.base.index, restored.entries);
    assert(this.commit <= this.log.lastIndex, 'R13: the restored log must reach the commit index');
    assert(this.log.lastTerm <= this.term, 'R13: the restored log must not be of a later term than the hard state');
    assert(
      this.needsSnapshot || this.applying >= this.log.base.index,
      'R13: the restored log must hold all unapplied entries',
    );
    this.resetElectionTimer();
    // Halve the first timeout, so that members that start together elect a leader sooner. An existing leader is not
    // disrupted: its heartbeats arrive well before that, and pre-vote protects it.
    this.randomizedElectionTimeout = Math.ceil(this.randomizedElectionTimeout / 2);
  }

  get configuration(): Configuration {
    return this.configurations.latest;
  }
  get writeOutstanding(): boolean {
    return this.#writing !== undefined || this.installing !== undefined;
  }
  /** Whether the current write has taken longer than an election timeout. Very large writes are allowed more time. */
  get diskStuck(): boolean {
    return this.#writing !== undefined && this.writeTicks > this.#writing.ticksMax;
  }
  /** Whether the current term and vote are on disk. */
  get hardStateDurable(): boolean {
    return this.#hardDurable === this.#hardVersion;
  }
  /** The number of messages that wait for the disk or for the next `takeReady`. */
  get pendingMessageCount(): number {
    return this.#outbox.length;
  }
  /** Whether this member may stand for election. */
  get promotable(): boolean {
    if (this.isHalted) return false;
    return (
      isVoter(this.configuration, this.id) && !this.needsSnapshot && this.installing === undefined && !this.diskStuck
    );
  }
  /** Whether the log has reached its size limit while this member waits for a snapshot and so cannot compact it. */
  get logFull(): boolean {
    const { base, lastIndex, bytes } = this.log;
    return this.needsSnapshot && (bytes >= logWaitingBytesMax || lastIndex - base.index >= logWaitingEntriesMax);
  }
  /** Whether committed entries are ready to be applied. */
  get hasCommitted(): boolean {
    const upTo = Math.min(this.commit, this.log.persisted);
    return this.applying < upTo && !this.needsSnapshot && this.installing === undefined;
  }
  get ownTermCommitted(): boolean {
    return this.leadership !== undefined && this.commit >= this.leadership.termStart;
  }

  /** All other members, voters and learners. */
  peerIds(): MemberId[] {
    const { voters, learners } = this.configuration;
    return [...voters, ...learners].filter((member) => member !== this.id);
  }

  /** Counts a message that no correct peer could have sent, and keeps it for the node to report. Does nothing else. */
  dropInvalid(kind: InvalidKind, from: MemberId, reason: string): void {
    this.invalidMessages++;
    this.lastInvalidReason = reason;
    if (!this.invalid.some((each) => each.kind === kind && each.from === from)) {
      this.invalid.push({ kind, from, reason });
    }
  }

  /** Queues a message. It is sent once the current hard state and the log up to `requiredIndex` are durable (R6). */
  send(message: Message, requiredIndex: Index = 0): void {
    this.#outbox.push({ message, term: this.term, hardVersion: this.#hardVersion, requiredIndex });
  }

  /**
   * Takes the messages that are safe to send. Drops those of an older term or an abandoned campaign. If too many wait
   * for the disk, it also drops the oldest, which Raft tolerates like any loss in the network.
   */
  takeMessages(): Message[] {
    if (this.#outbox.length === 0) return [];
    const safe: Message[] = [];
    const waiting: PendingMessage[] = [];
    for (const pending of this.#outbox) {
      if (pending.term !== this.term) continue;
      if (pending.message.type === 'vote' && this.role !== 'candidate') continue;
      if (pending.hardVersion > this.#hardDurable || pending.requiredIndex > this.log.persisted) waiting.push(pending);
      else safe.push(pending.message);
    }
    this.#outbox = waiting.length > heldMessagesMax ? waiting.slice(waiting.length - heldMessagesMax) : waiting;
    return safe;
  }

  /** Starts a random election timeout in [electionTicks, 2 · electionTicks). A sole voter waits for one tick only. */
  resetElectionTimer(): void {
    this.electionElapsed = 0;
    const isSoleVoter = hasQuorum(this.configuration, (voter) => voter === this.id);
    this.randomizedElectionTimeout = isSoleVoter
      ? 1
      : this.electionTicks + Math.floor(this.random() * this.electionTicks);
  }

  /** Enters a newer term, or casts the vote of the current one. Both values go to disk as one record. */
  setTermAndVote(term: Term, vote: MemberId): void {
    assert(
      term > this.term || (term === this.term && this.vote === NO_MEMBER),
      'R1: a member must not vote twice in a term',
    );
    this.term = term;
    this.vote = vote;
    this.#hardVersion++;
  }

  /**
   * Becomes a follower, in a newer term or the current one. A follower that only learns of a newer term keeps its timer
   * running. Otherwise a candidate that cannot win would, with each attempt, delay the members that can.
   */
  becomeFollower(term: Term, leader: MemberId): void {
    const wasFollower = this.role === 'follower';
    if (term > this.term) {
      // The same member may lead the new term, but the tickets and announcements of the old term must still end.
      this.setLeader(NO_MEMBER);
      this.setTermAndVote(term, NO_MEMBER);
    }
    this.role = 'follower';
    this.votes = undefined;
    this.leadership = undefined;
    this.setLeader(leader);
    if (!wasFollower || leader !== NO_MEMBER) this.resetElectionTimer();
  }

  /** Sets the known leader. A change invalidates all outstanding tickets. */
  setLeader(leader: MemberId): void {
    if (leader === this.leader) return;
    this.leader = leader;
    this.leaderDurable = 0;
    const { tickets } = this;
    if (tickets.waiting > 0 || tickets.inFlight > 0) tickets.lost = true;
    tickets.waiting = 0;
    tickets.inFlight = 0;
  }

  /** Appends an empty entry, at the start of a term or after an aborted leadership transfer (see `tickTransfer`). */
  appendEmpty(): void {
    this.append([{ index: this.log.lastIndex + 1, term: this.term, kind: 'empty', payload: new Uint8Array(0) }]);
  }

  /** Appends entries. A follower first truncates its log at `entries[0].index`. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    if (first.index <= this.log.lastIndex) {
      assert(this.leadership === undefined, 'R2: a leader must not truncate its log');
      assert(first.index > this.commit, 'R5: a committed entry must not be overwritten');
      this.log.truncateFrom(first.index);
      this.configurations.truncateFrom(first.index);
    }
    this.log.append(entries);
    this.configurations.append(entries);
  }

  /** Raises the commit index; never lowers it. */
  commitTo(index: Index): void {
    if (index <= this.commit) return;
    assert(index <= this.log.lastIndex, 'R7: the commit index must be within the log');
    if (this.leadership !== undefined) {
      this.leadership.uncommittedBytes -= this.log.payloadBytes(this.commit + 1, index);
    }
    this.commit = index;
  }

  /** Returns the next WAL write, unless one is outstanding. A new commit index alone is saved with the next write. */
  takeWrite(): WriteGroup | undefined {
    if (this.writeOutstanding) return undefined;
    const hardChanged = this.#hardVersion > this.#hardWritten;
    if (!hardChanged && this.log.written === this.log.lastIndex) return undefined;
    const entries = this.log.takeUnwritten(walWriteBytesMax);
    // The stored commit index must not exceed the stored log, or a restart would find committed entries missing.
    const commit = Math.min(this.commit, this.log.written);
    const hardState: HardState | undefined =
      hardChanged || commit > this.#commitWritten ? { term: this.term, vote: this.vote, commit } : undefined;
    this.#commitWritten = Math.max(this.#commitWritten, commit);
    // A write may take one election timeout, or one per WAL segment if it is larger. Only a huge entry makes it so, and
    // that is written alone. Its size counts twice, because its new segment is zero-filled first.
    const timeoutsMax = Math.max(1, (2 * (entries[0]?.payload.length ?? 0)) / walSegmentBytes);
    this.#hardWritten = this.#hardVersion;
    this.#writing = { hardVersion: this.#hardVersion, ticksMax: timeoutsMax * this.electionTicks };
    this.writeTicks = 0;
    return { hardState, entries };
  }

  /** Records that the outstanding write has been synced. */
  finishWrite(): void {
    assert(this.#writing !== undefined, 'a WAL write must be in flight when one is reported as persisted');
    this.#hardDurable = this.#writing.hardVersion;
    this.#writing = undefined;
    this.writeTicks = 0;
    this.log.finishWrite();
  }

  /** Blocks WAL writes until `finishInstall`, and returns the hard state to store with the snapshot. */
  beginInstall(header: SnapshotHeader, commit: Index): HardState {
    assert(!this.writeOutstanding, 'a snapshot installation must not begin during a write');
    this.installing = { header, hardVersion: this.#hardVersion, commit };
    return { term: this.term, vote: this.vote, commit };
  }

  /** Records that the snapshot's log and hard state are durable. The caller updates the log in memory. */
  finishInstall(): PendingInstall {
    const { installing } = this;
    assert(installing !== undefined, 'a snapshot installation must be in progress');
    this.installing = undefined;
    this.#hardDurable = installing.hardVersion;
    this.#hardWritten = installing.hardVersion;
    this.#commitWritten = installing.commit;
    return installing;
  }

  /**
   * Returns the next committed entries, up to the byte limit of one `Ready`. They are all durable locally, so the
   * backend never runs ahead of the log. Returns none while a snapshot is needed.
   */
  takeCommitted(): readonly Entry[] {
    if (!this.hasCommitted) return [];
    const upTo = Math.min(this.commit, this.log.persisted);
    const entries = this.log.slice(this.applying + 1, upTo, applyBytesPerTurnMax);
    this.applying += entries.length;
    return entries;
  }
}
