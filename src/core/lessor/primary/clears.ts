/**
 * Batches `clear` commands, which remove the checkpoint of a lease so that its renewal can be acknowledged. Renewals
 * are not logged, so a new leader would otherwise continue from the old checkpoint and expire the renewed lease early.
 * The renewal may be acknowledged as soon as the clear is committed, because every later leader applies the clear
 * before setting deadlines.
 * Invariants: L6 (checkpoints never add lease time), L8 (outdated lease commands are ignored), L19 (unrelated entries
 * never delay renewals).
 */
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { Index, Term } from '../../raft/entry.ts';
import type { Clear } from '../../store/commands/command.ts';
import type { PendingDecisions } from './decisions.ts';
import type { LeaseTable } from './lease-table.ts';
import type { PrimaryLimits } from './limits.ts';

/** The clears of one term. */
export class ClearBatcher {
  readonly #table: LeaseTable;
  readonly #decisions: PendingDecisions;
  /** The slots that need a clear and are not yet part of a command. */
  readonly #requested = new Set<number>();
  /** Commands returned by `decide` and not yet applied. */
  #inFlight = 0;
  /** Commands in the log that are not yet applied, oldest first; the first `#committed` are known to be committed. */
  readonly #proposed: { readonly command: Clear; readonly index: Index }[] = [];
  #committed = 0;
  /** Whether the last `decide` could not propose everything, so that an immediate retry would be useless. */
  #isThrottled = false;

  constructor(table: LeaseTable, decisions: PendingDecisions) {
    this.#table = table;
    this.#decisions = decisions;
  }

  get commandsInFlight(): number {
    return this.#inFlight;
  }

  /** Whether `decide` should be called again without delay. */
  get hasRequests(): boolean {
    return this.#requested.size > 0 && !this.#isThrottled;
  }

  /** Requests a clear for a lease whose checkpoint blocks a renewal. */
  request(slot: number): void {
    this.#requested.add(slot);
  }

  remove(slot: number): void {
    this.#requested.delete(slot);
  }

  /** Records that a command was appended in the entry at `index`. */
  onProposed(command: Clear, index: Index): void {
    this.#proposed.push({ command, index });
  }

  /** Advances the commit index, and calls `unblock` for each lease whose clear is now committed. */
  commitTo(index: Index, unblock: (slot: number) => void): void {
    for (; ; this.#committed++) {
      const next = this.#proposed[this.#committed];
      if (next === undefined || next.index > index) return;
      for (const { id, stamp } of next.command.leases) {
        const slot = this.#table.slotOf(id);
        if (slot !== NO_SLOT && this.#decisions.commitClear(slot, stamp)) unblock(slot);
      }
    }
  }

  /** Records that the oldest command was applied. */
  onCommandApplied(): void {
    this.#inFlight--;
    this.#proposed.shift();
    if (this.#committed > 0) this.#committed--;
  }

  onProposalDropped(): void {
    this.#isThrottled = true;
    this.#inFlight--;
  }

  /** Returns the clear commands to propose, in request order. Skips leases for which no renewal waits any more. */
  decide(term: Term, limits: PrimaryLimits, isBlocked: (slot: number) => boolean): Clear[] {
    const commands: Clear[] = [];
    let leases: Clear['leases'][number][] = [];
    for (const slot of this.#requested) {
      if (leases.length === 0 && this.#inFlight - this.#committed >= limits.clearCommandsInFlightMax) break;
      this.#requested.delete(slot);
      if (!this.#decisions.mayClearOrExpire(slot) || !isBlocked(slot)) continue;
      const stamp = this.#table.stampAt(slot);
      this.#decisions.add(slot, 'clear', stamp);
      leases.push({ id: this.#table.idAt(slot), stamp });
      // A command is created with its first lease, and shares the array that receives the others.
      if (leases.length === 1) {
        this.#inFlight++;
        commands.push({ type: 'clear', term, leases });
      }
      if (leases.length >= limits.leasesPerCommandMax) leases = [];
    }
    this.#isThrottled = this.#requested.size > 0;
    return commands;
  }
}
