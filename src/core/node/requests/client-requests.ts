/**
 * Holds the pending requests of this member's clients in four queues: proposals, read barriers, lease queries and waits
 * for a compaction. It passes on the events that concern several queues, such as timeouts, leader changes and shutdown.
 * Every request gets a response.
 * Invariants: V3 (every call ends).
 */

import type { ActiveTime } from '../../lessor/primary/time.ts';
import { type Index, NO_MEMBER, type Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Input } from '../input.ts';
import type { LeaderTasks } from '../leader/leader-tasks.ts';
import type { NodeOptions } from '../options.ts';
import type { ForwardRejection, ForwardReplies } from '../peer-message.ts';
import { CompactionWaits } from './compaction-waits.ts';
import { LeaseQueries } from './lease-queries.ts';
import { Proposals } from './proposals.ts';
import { ReadBarriers } from './read-barriers.ts';
import type { RejectReason } from './response.ts';

type NonCommandInput = Extract<Input, { readonly type: 'barrier' | 'leaseQuery' | 'awaitCompaction' }>;

export class ClientRequests {
  readonly proposals: Proposals;
  readonly reads: ReadBarriers;
  readonly leaseQueries: LeaseQueries;
  readonly compactionWaits = new CompactionWaits();
  readonly #boot: number;
  #rejectReason: RejectReason | undefined;
  #term: Term = 0;
  #leader = NO_MEMBER;

  /** A request waits up to `electionTimeoutMs` for a leader. */
  constructor(options: NodeOptions, electionTimeoutMs: number) {
    this.#boot = options.boot;
    this.proposals = new Proposals(options.member, options.boot, electionTimeoutMs);
    this.reads = new ReadBarriers(electionTimeoutMs);
    this.leaseQueries = new LeaseQueries(electionTimeoutMs);
  }

  /** Set while all requests are rejected, because this member is shutting down or has no valid state. */
  get rejectReason(): RejectReason | undefined {
    return this.#rejectReason;
  }

  /** Queues or rejects a request other than a command. */
  submit(input: NonCommandInput, nowMs: ActiveTime): void {
    if (this.#rejectReason !== undefined) {
      input.reply({ type: 'unavailable', reason: this.#rejectReason });
    } else if (input.type === 'barrier') {
      this.reads.submit(input.timeoutMs, input.reply, nowMs);
    } else if (input.type === 'leaseQuery') {
      this.leaseQueries.submit(input, nowMs);
    } else {
      this.compactionWaits.submit(input.revision, input.timeoutMs, input.reply, nowMs);
    }
  }

  /** Redirects lease queries if the leader has changed since the last call. Returns whether it has. */
  redirectIfLeaderChanged({ term, leader }: Raft, nowMs: ActiveTime): boolean {
    if (term === this.#term && leader === this.#leader) return false;
    this.#term = term;
    this.#leader = leader;
    this.leaseQueries.onLeaderChanged(leader === NO_MEMBER ? undefined : term, nowMs);
    return true;
  }

  /** Makes one ReadIndex request for all new read barriers and lease queries, and gives them its ticket. */
  requestRound(raft: Raft, leaderTasks: LeaderTasks, nowMs: ActiveTime): void {
    const { leaderTerm } = leaderTasks;
    if (leaderTerm !== undefined) {
      for (const query of this.leaseQueries.takeUnsent(leaderTerm, nowMs)) {
        leaderTasks.submitQuery(raft.id, this.#boot, query);
      }
    }
    if (!this.reads.needsTicket && !leaderTasks.needsTicket) return;
    const ticket = raft.readIndex();
    if (ticket === undefined) return;
    if (this.reads.needsTicket) this.reads.assignTicket(ticket);
    if (leaderTasks.needsTicket) leaderTasks.assignTicket(ticket);
  }

  /** Handles the leader's reply to forwarded requests, unless they were sent before this process started. */
  handleLeaderResponse(message: ForwardRejection | ForwardReplies, nowMs: ActiveTime): void {
    if (message.boot !== this.#boot) return;
    if (message.type === 'forwardRejection') this.proposals.reject(message.seqs, message.term, message.reason);
    else for (const response of message.responses) this.leaseQueries.onResponse(response, nowMs);
  }

  /** Completes the requests that waited for entries to be applied or for the backend to be written. */
  onApplied(machine: StateMachine, backendIndex: Index): void {
    // Until its first skip, a recovered state has a revision that is below those which clients have seen (S15).
    if (machine.scalars.get('recovery') === 0) this.reads.appliedTo(machine.appliedIndex, machine.appliedTerm);
    this.compactionWaits.poll(machine, backendIndex);
  }

  /** Fails requests that have timed out. */
  expire(nowMs: ActiveTime, { leader, role }: Raft, machine: StateMachine): void {
    const hasLeader = leader !== NO_MEMBER;
    this.proposals.expire(nowMs, hasLeader, machine.commandsInProgress);
    this.reads.expire(nowMs, hasLeader);
    this.leaseQueries.expire(nowMs, hasLeader, role !== 'leader');
    this.compactionWaits.expire(nowMs);
  }

  /** Fails the requests that clients can safely retry elsewhere, because this member could not serve for `cutOffMs`. */
  failWhileCutOff(cutOffMs: number, nowMs: ActiveTime): void {
    this.reads.failWhileCutOff(nowMs);
    this.leaseQueries.failWhileCutOff(cutOffMs, nowMs);
  }

  /** Extends all timeouts by the time for which applying one large command has blocked requests. */
  extendDeadlines(ms: number): void {
    this.proposals.extendDeadlines(ms);
    this.reads.extendDeadlines(ms);
    this.leaseQueries.extendDeadlines(ms);
    this.compactionWaits.extendDeadlines(ms);
  }

  /** Fails all pending requests and rejects new ones. `stopped` is permanent. */
  rejectAll(reason: RejectReason): void {
    if (this.#rejectReason !== 'stopped') this.#rejectReason = reason;
    this.proposals.failAll(reason);
    this.reads.failAll(reason);
    this.leaseQueries.failAll(reason);
    this.compactionWaits.failAll(reason);
  }

  resume(): void {
    if (this.#rejectReason !== 'stopped') this.#rejectReason = undefined;
  }
}
