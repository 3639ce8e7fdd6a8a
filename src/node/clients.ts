/**
 * All requests of this member's own clients: commands, read barriers, lease queries, and waits for a compaction. Decides which are
 * accepted; each kind has its own file. Every call ends (V3).
 */
import type { Raft } from '../raft/raft.ts';
import type { Command } from '../state/command.ts';
import type { Machine } from '../state/machine.ts';
import { type Index, NO_MEMBER, type Term } from '../store/entry.ts';
import type { Refusing } from './answer.ts';
import { CompactionWaits } from './compaction-waits.ts';
import type { Input } from './input.ts';
import type { LeaderDuties } from './leader-duties.ts';
import { LeaseQueries } from './lease-queries.ts';
import type { NodeOptions } from './options.ts';
import type { ForwardRefused, ForwardReplies } from './peer-message.ts';
import { Proposals } from './proposals.ts';
import { Reads } from './reads.ts';
import { keptBy, Space } from './space.ts';

/** A client's request. */
export type ClientInput = Extract<
  Input,
  { readonly type: 'propose' | 'barrier' | 'question' | 'leaseQueries' | 'swept' }
>;

export class Clients {
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly leaseQueries: LeaseQueries;
  readonly swept = new CompactionWaits();
  readonly space: Space;
  readonly #boot: number;
  #refusing: Refusing | undefined;
  #term: Term = 0;
  #leader = NO_MEMBER;

  /** `holdMs`: how long a request is held without a leader. */
  constructor(options: NodeOptions, holdMs: number) {
    this.#boot = options.boot;
    this.proposals = new Proposals(options.member, options.boot, holdMs);
    this.space = new Space(options, this.proposals, holdMs);
    this.reads = new Reads(holdMs);
    this.leaseQueries = new LeaseQueries(holdMs);
  }

  /** All clients are refused: this member is shutting down, or has no valid state. */
  get refusing(): boolean {
    return this.#refusing !== undefined;
  }

  /** Some request waits for the log or for other members. */
  get waiting(): boolean {
    return this.proposals.count + this.reads.count + this.leaseQueries.count > 0;
  }

  /** `current`: no member knows a newer state than `machine` (`LeaderDuties.isCurrent`). */
  take(input: ClientInput, machine: Machine, current: boolean, nowMs: number): void {
    if (input.type === 'leaseQueries') this.leaseQueries.take(input, this.#refusing, nowMs);
    else if (this.#refusing !== undefined) input.reply({ type: 'unavailable', why: this.#refusing });
    else if (input.type === 'barrier') this.reads.submit(input.timeoutMs, input.reply, nowMs);
    else if (input.type === 'question')
      this.leaseQueries.submit(input.kind, input.id, input.timeoutMs, input.reply, nowMs);
    else if (input.type === 'swept') this.swept.submit(input.revision, input.timeoutMs, input.reply, nowMs);
    else {
      const refuse = (): void => input.reply({ type: 'unavailable', why: 'noSpace' });
      if (this.space.lacksRoomFor(input.command, machine)) this.space.raise(machine, nowMs, refuse);
      else if (current && machine.alarms.refusalOf(input.command) === 'noSpace') refuse();
      else {
        const { command, timeoutMs, reply, caller } = input;
        const by = machine.permits.callerOf(caller);
        this.proposals.submit(command, timeoutMs, reply, nowMs, by, keptBy(command, machine));
      }
    }
  }

  /** Redirects lease queries if the leader has changed since the last call. Returns whether it has. */
  follow({ term, leader }: Raft, nowMs: number): boolean {
    if (term === this.#term && leader === this.#leader) return false;
    this.#term = term;
    this.#leader = leader;
    this.leaseQueries.reaim(leader === NO_MEMBER ? -1 : term, nowMs);
    return true;
  }

  /** Requests one round for all barriers and queries of a turn. */
  askRound(raft: Raft, duties: LeaderDuties, nowMs: number): void {
    if (duties.leading !== undefined)
      for (const question of this.leaseQueries.aim(duties.leading, nowMs)) duties.ask(raft.id, this.#boot, question);
    if (!this.reads.wantsTicket && !duties.wantsTicket) return;
    const ticket = raft.requestRound();
    if (ticket === undefined) return;
    if (this.reads.wantsTicket) this.reads.ticket(ticket);
    if (duties.wantsTicket) duties.ticket(ticket);
  }

  /** Handles the leader's reply to forwarded requests, if they are from this boot. */
  heard(message: ForwardRefused | ForwardReplies, nowMs: number): void {
    if (message.boot !== this.#boot) return;
    if (message.type === 'forwardRefused') this.proposals.refused(message.seqs, message.term, message.why);
    else for (const answer of message.answers) this.leaseQueries.answered(answer, nowMs);
  }

  /** Returns the check for followers' commands: the leader refuses the same as from its own clients, but does not wait for an alarm. */
  refusalOfForwarded(machine: Machine, current: boolean, nowMs: number): (command: Command) => boolean {
    return (command) => {
      const lacksRoom = this.space.lacksRoomFor(command, machine);
      if (lacksRoom) this.space.raise(machine, nowMs);
      return lacksRoom || (current && machine.alarms.refusalOf(command) === 'noSpace');
    };
  }

  /** Call after entries may have been applied or an image written. */
  applied(machine: Machine, imageIndex: Index): void {
    this.reads.applied(machine.appliedIndex);
    this.swept.look(machine, imageIndex);
  }

  /** Ends requests that waited too long. `led`: a leader is known; `lossy`: it is another member, so messages may be lost. */
  expire(nowMs: number, led: boolean, lossy: boolean, machine: Machine): void {
    this.proposals.expire(nowMs, led, machine.underWay);
    this.reads.expire(nowMs, led);
    this.leaseQueries.expire(nowMs, led, lossy);
    this.swept.expire(nowMs);
  }

  /** This member has been cut off for `cutOffMs`: fails the requests that clients can safely retry at another member. */
  abandon(cutOffMs: number, nowMs: number): void {
    this.reads.abandon(nowMs);
    this.leaseQueries.abandon(cutOffMs, nowMs);
  }

  /** A long command has held all requests for so long. That time does not count against them: they go on once it is applied. */
  postpone(ms: number): void {
    this.proposals.postpone(ms);
    this.reads.postpone(ms);
    this.leaseQueries.postpone(ms);
    this.swept.postpone(ms);
  }

  /** Ends all waiting requests and refuses new ones. A shutdown is final. */
  refuse(why: Refusing): void {
    if (this.#refusing !== 'stopped') this.#refusing = why;
    this.proposals.end(why);
    this.reads.end(why);
    this.leaseQueries.end(why);
    this.swept.end(why);
  }

  /** Accepts clients again. */
  admit(): void {
    if (this.#refusing !== 'stopped') this.#refusing = undefined;
  }
}
