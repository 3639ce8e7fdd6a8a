/**
 * Sends the waiting requests on, once per turn. A follower forwards its clients' commands and lease queries to the
 * leader. The leader packs commands into log entries and proposes them, from three sources in this order:
 *
 * 1. Its own, such as the expiry of leases (`LeaderTasks`).
 * 2. Those that followers have forwarded (`forwards`).
 * 3. Those of its own clients (`Proposals`).
 *
 * A command that is not proposed in this turn stays in its queue. A membership change is passed to `MembershipChanges`.
 * Invariants: L4 (timely expiry), L19 (unrelated entries never delay renewals).
 */

import { entryPayloadBytesMax, leaderEntryBytesMax } from '../../base/limits.ts';
import type { ActiveTime } from '../lessor/primary/time.ts';
import { type MemberId, NO_MEMBER, type Term } from '../raft/entry.ts';
import { isMember } from '../raft/quorum.ts';
import type { Raft } from '../raft/raft.ts';
import { putsLockKey, someLeasedPut } from '../state/lock/lock-leases.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { encodeCommand, packCommands } from '../store/commands/codec.ts';
import type { Command, Origin } from '../store/commands/command.ts';
import { FormatGate } from './leader/format-gate.ts';
import { ForwardQueue, type OutgoingCommand } from './leader/forward-queue.ts';
import { GroupCommit } from './leader/group-commit.ts';
import type { LeaderTasks } from './leader/leader-tasks.ts';
import { MemberLists } from './leader/member-lists.ts';
import { MembershipChanges } from './leader/membership-changes.ts';
import type { NodeOptions } from './options.ts';
import type { Ports } from './ports.ts';
import type { ClientRequests } from './requests/client-requests.ts';
import type { LeaseQueries } from './requests/lease-queries.ts';
import type { Proposal, Proposals } from './requests/proposals.ts';

/** The limit per turn, separately for forwarded and local commands, because each byte is copied several times. */
const packedBytesPerTurnMax = entryPayloadBytesMax / 2;
/**
 * A follower that applies faster than the leader answers its clients sooner, and they send more. The leader's backlog
 * of committed entries would grow without limit, and every expiry waits behind it (L4). So above this many entries, the
 * leader proposes no client's command.
 */
const applyBacklogEntriesMax = 4;
/**
 * A follower can commit an entry, and answer its client, before the leader knows (docs/internals/follower-commit.md).
 * That is allowed for these commands. Others, such as a change to an alarm or a permission, affect how the leader
 * treats the client's next request, so the leader must commit them first.
 */
const followerCommitTypes: ReadonlySet<Command['type']> = new Set([
  'put',
  'deleteRange',
  'txn',
  'grant',
  'revoke',
  'expire',
  'checkpoint',
  'clear',
  'sweep',
]);

export class Proposer {
  readonly #member: MemberId;
  readonly #boot: number;
  readonly #raft: Raft;
  readonly #ports: Ports;
  /** The last batch number. It increases within a boot, so the leader can detect duplicates. */
  #batch = 0;
  /** Clients' commands applied in this turn. */
  #appliedCommands = 0;
  readonly #groupCommit: GroupCommit;
  readonly #memberLists: MemberLists;
  readonly #formatGate: FormatGate;
  readonly membershipChanges: MembershipChanges;
  readonly #proposals: Proposals;
  readonly #leaseQueries: LeaseQueries;
  /** The commands that followers have forwarded to this leader. */
  readonly forwards = new ForwardQueue((member) => isMember(this.#raft.configuration, member));

  constructor(options: NodeOptions, raft: Raft, ports: Ports, { proposals, leaseQueries }: ClientRequests) {
    this.#member = options.member;
    this.#boot = options.boot;
    this.#raft = raft;
    this.#ports = ports;
    this.#proposals = proposals;
    this.#leaseQueries = leaseQueries;
    this.#groupCommit = new GroupCommit(ports);
    this.#memberLists = new MemberLists(raft, ports.peers);
    this.#formatGate = new FormatGate(raft, ports.peers, proposals, this.#memberLists);
    this.membershipChanges = new MembershipChanges(raft, ports.peers, proposals, this.#memberLists, options);
  }

  /** The number of client commands that have yet to be proposed or forwarded. */
  get waiting(): number {
    return this.forwards.queued().length + this.#proposals.unsent().length;
  }

  /** Whether one of those commands puts a lock's key. `leader/skips.ts` may then raise the revision first. */
  readonly isLockWaiting = (): boolean => {
    const isLock = ({ command }: OutgoingCommand): boolean => someLeasedPut(command, putsLockKey);
    return this.forwards.queued().some(isLock) || this.#proposals.unsent().some(isLock);
  };

  /**
   * Proposes the waiting commands. Clients' commands enter the log only here, and only after all of the leader's own.
   * So none can get ahead of an expiry that is due, or take the room in Raft that an expiry is waiting for (L4).
   */
  propose(leaderTerm: Term, leaderTasks: LeaderTasks, nowMs: ActiveTime): void {
    if (!this.#proposeLeaderCommands(leaderTasks.decide(), leaderTasks)) return;
    if (leaderTasks.primary.term === leaderTerm && this.#raft.applyBacklog > applyBacklogEntriesMax) return;
    // Clients also wait while they write faster than compaction removes the history.
    if (leaderTasks.awaitsCompaction) return;
    const { forwards, waiting } = this;
    // `GroupCommit` may wait a moment for further commands, so that they share an entry and its sync.
    if (waiting > 0 && this.#groupCommit.shouldPropose(waiting, nowMs)) {
      forwards.dequeue(this.#proposeAll(forwards.queued(), leaderTasks));
      this.#proposals.markSent(this.#proposeAll(this.#proposals.unsent(), leaderTasks), leaderTerm);
    }
  }

  /**
   * While a long command is being applied, this replaces `propose` and `forward`. It sends only what renewals wait for:
   * on a follower the queries, and on the leader the commands that clear checkpoints (L19).
   */
  submitForRenewals(leaderTasks: LeaderTasks, nowMs: ActiveTime): void {
    if (leaderTasks.leaderTerm === undefined) this.#forwardQueries(nowMs);
    else this.#proposeLeaderCommands(leaderTasks.primary.decideClears(), leaderTasks);
  }

  /** Returns whether all were proposed. */
  #proposeLeaderCommands(commands: readonly Command[], leaderTasks: LeaderTasks): boolean {
    const origin = { member: this.#member, boot: this.#boot, seq: 0 };
    const items = commands.map((command) => ({
      command,
      encoded: encodeCommand({ origin, command, caller: leaderTasks.callerOf(command) }),
    }));
    const proposed = this.#proposeAll(items, leaderTasks, leaderEntryBytesMax);
    for (const { command } of items.slice(proposed)) leaderTasks.onProposalDropped(command);
    return proposed === items.length;
  }

  /** Does the work that depends on the member list. Call it once per turn, after `propose` or `forward`. */
  advanceMembership(machine: StateMachine): void {
    this.#memberLists.readApplied(machine);
    this.#formatGate.advance(machine);
    if (this.#raft.role === 'leader') this.membershipChanges.advance(machine);
    this.#memberLists.updateTransport();
  }

  /** Counts an applied client command for `GroupCommit`. The leader's own commands have sequence number 0. */
  onCommandApplied({ seq }: Origin): void {
    if (seq !== 0) this.#appliedCommands++;
  }

  finishTurn(nowMs: ActiveTime): void {
    if (this.#appliedCommands === 0) return;
    this.#groupCommit.onResponded(this.#appliedCommands, this.waiting, nowMs);
    this.#appliedCommands = 0;
  }

  /** Forwards a follower's requests: the turn's commands in as few messages as possible, all queries in another. */
  forward(nowMs: ActiveTime): void {
    const to = this.#raft.leader;
    if (to === NO_MEMBER) return;
    const envelope = { from: this.#member, to, term: this.#raft.term, boot: this.#boot };
    while (this.#proposals.unsent().length > 0) {
      const batch = this.#nextBatch(this.#proposals.unsent(), 0, entryPayloadBytesMax);
      const commands = batch.map(({ encoded }) => encoded);
      this.#ports.peers.send(to, { type: 'forwardCommands', ...envelope, batch: ++this.#batch, commands });
      this.#proposals.markSent(batch.length, envelope.term);
      this.#formatGate.onForwarded(batch[0] as Proposal, to);
    }
    this.#forwardQueries(nowMs);
  }

  #forwardQueries(nowMs: ActiveTime): void {
    const { leader: to, term } = this.#raft;
    if (to === NO_MEMBER || this.#leaseQueries.unsentCount === 0) return;
    const queries = this.#leaseQueries.takeUnsent(term, nowMs);
    if (queries.length === 0) return;
    this.#ports.peers.send(to, { type: 'forwardQueries', from: this.#member, to, term, boot: this.#boot, queries });
  }

  /** Proposes commands up to the turn's limit, in entries of at most `bytesMax`. Returns how many it consumed. */
  #proposeAll(items: readonly OutgoingCommand[], leaderTasks: LeaderTasks, bytesMax = entryPayloadBytesMax): number {
    let consumed = 0;
    for (let packedBytes = 0; consumed < items.length;) {
      if (packedBytes >= packedBytesPerTurnMax) {
        this.#ports.wakeIn(0);
        break;
      }
      const { command: first, encoded } = items[consumed] as OutgoingCommand;
      if (first.type === 'changeMember') {
        this.membershipChanges.enqueue(first, encoded);
        consumed++;
        continue;
      }
      if (this.#formatGate.rejectIfUnsupported(first, encoded)) {
        consumed++;
        continue;
      }
      const batch = this.#nextBatch(items, consumed, bytesMax);
      const payload = packCommands(batch.map((item) => item.encoded));
      if (this.#raft.propose('commands', payload).type !== 'accepted') break;
      packedBytes += payload.length;
      for (const { command } of batch) {
        leaderTasks.onProposed(command);
        if (!followerCommitTypes.has(command.type)) this.#raft.requireLeaderCommit();
      }
      consumed += batch.length;
    }
    return consumed;
  }

  /**
   * Returns as many items from `start` on as fit in one entry or message, and at least one. Callers check only the
   * first item for whether it is a membership change and whether every member can decode it. So an item that needs
   * either check begins a new batch.
   */
  #nextBatch<T extends OutgoingCommand>(items: readonly T[], start: number, bytesMax: number): readonly T[] {
    let bytes = 0;
    let end = start;
    while (end < items.length) {
      const { command, encoded } = items[end] as T;
      bytes += encoded.length;
      const mustBeginBatch = command.type === 'changeMember' || this.#formatGate.needsCheck(command);
      if (end > start && (bytes > bytesMax || mustBeginBatch)) break;
      end++;
    }
    return items.slice(start, end);
  }
}
