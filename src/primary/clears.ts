/**
 * Batches clears: commands that remove a checkpoint, so that a renewal may be acknowledged. A clear counts once it is committed, because
 * every later leader applies it before it sets a deadline. The renewal is then examined again (`primary.ts`). Keeps L6, L8, L19.
 */
import type { Clear } from '../state/command.ts';
import type { Index, Term } from '../store/entry.ts';
import type { Decisions } from './decisions.ts';
import type { LeaseTable } from './lease-table.ts';
import type { DutyLimits } from './limits.ts';

/** The clears of one term. */
export class Clears {
  readonly #table: LeaseTable;
  readonly #decisions: Decisions;
  /** Slots that need a clear not yet decided. */
  readonly #wanted = new Set<number>();
  #inFlight = 0;
  /** Commands in the log that are not yet applied, oldest first; the first `#committed` are known to be committed. */
  readonly #proposed: { readonly command: Clear; readonly index: Index }[] = [];
  #committed = 0;

  constructor(table: LeaseTable, decisions: Decisions) {
    this.#table = table;
    this.#decisions = decisions;
  }

  /** Commands decided and not yet applied. */
  get commandsInFlight(): number {
    return this.#inFlight;
  }

  /** A renewal waits until the lease in this slot has no recorded time. */
  want(slot: number): void {
    this.#wanted.add(slot);
  }

  /** The lease ended. */
  forget(slot: number): void {
    this.#wanted.delete(slot);
  }

  /** A command was appended in the entry at `index`. */
  proposed(command: Clear, index: Index): void {
    this.#proposed.push({ command, index });
  }

  /** All entries up to `index` are committed: calls `freed` with the slot of each lease whose checkpoint is now void. */
  committed(index: Index, freed: (slot: number) => void): void {
    for (; ; this.#committed++) {
      const next = this.#proposed[this.#committed];
      if (next === undefined || next.index > index) return;
      for (const { id, stamp } of next.command.leases) {
        const slot = this.#table.slotOf(id);
        if (slot >= 0 && this.#decisions.commitClear(slot, stamp)) freed(slot);
      }
    }
  }

  /** The oldest command was applied. */
  commandSettled(): void {
    this.#inFlight--;
    this.#proposed.shift();
    if (this.#committed > 0) this.#committed--;
  }

  /** A command could not be proposed. */
  commandUndecided(): void {
    this.#inFlight--;
  }

  /** Decides the clears still needed, in the order of requests; `isAside` says whether a renewal still waits for the slot. */
  decide(term: Term, limits: DutyLimits, isAside: (slot: number) => boolean): Clear[] {
    const commands: Clear[] = [];
    let leases: Clear['leases'][number][] = [];
    for (const slot of this.#wanted) {
      if (leases.length === 0 && this.#inFlight - this.#committed >= limits.clearCommandsInFlightMax) break;
      this.#wanted.delete(slot);
      if (!this.#decisions.mayClear(slot) || !isAside(slot)) continue;
      const stamp = this.#table.stampAt(slot);
      this.#decisions.make(slot, 'clear', stamp);
      leases.push({ id: this.#table.idAt(slot), stamp });
      if (leases.length === 1) {
        this.#inFlight++;
        commands.push({ type: 'clear', term, leases });
      }
      if (leases.length >= limits.leasesPerCommandMax) leases = [];
    }
    return commands;
  }
}
