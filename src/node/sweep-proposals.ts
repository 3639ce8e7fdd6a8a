/**
 * Proposes sweeps after a compaction, one at a time and with pauses for other work, until every member has removed its invisible versions
 * (state/compaction.ts). Sweeps may be repeated, by any leader, so a new one continues at the position in the state. Pure: the node passes
 * the time.
 */
import { sweepBytesMax, sweepChangesMax, sweepEveryMs } from '../base/limits.ts';
import type { Sweep } from '../state/command.ts';
import type { Machine } from '../state/machine.ts';
import { isBefore } from '../state/revision.ts';
import type { Term } from '../store/entry.ts';

export class SweepProposals {
  readonly #machine: Machine;
  #term: Term = 0;
  /** The last sweep proposed in `#term`, possibly not yet applied. */
  #proposed: Sweep | undefined;
  #proposedAtMs = Number.NEGATIVE_INFINITY;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** The next sweep for a leader of `term`, if one is due. */
  decide(term: Term, nowMs: number): Sweep | undefined {
    const { position } = this.#machine.compaction;
    if (position === undefined) return undefined;
    if (term !== this.#term) this.undecided();
    if (nowMs - this.#proposedAtMs < sweepEveryMs) return undefined;
    if (this.#proposed !== undefined && isBefore(position, this.#proposed)) return undefined;
    const to = this.#machine.compaction.next(sweepChangesMax, sweepBytesMax);
    if (to === undefined) return undefined;
    this.#term = term;
    this.#proposedAtMs = nowMs;
    this.#proposed = { type: 'sweep', ...to };
    return this.#proposed;
  }

  /** Time until the next sweep is due; undefined if none is left, or the last one is not applied yet. */
  dueInMs(nowMs: number): number | undefined {
    if (this.#machine.compaction.position === undefined || this.#proposed !== undefined) return undefined;
    const leftMs = this.#proposedAtMs + sweepEveryMs - nowMs;
    // One that is overdue was held back, and waits for the tick.
    return leftMs > 0 ? leftMs : undefined;
  }

  /** A sweep was applied: forgets it, as the sweeps of the next compaction start at an earlier position. */
  applied(sweep: Sweep): void {
    if (this.#proposed !== undefined && !isBefore(sweep, this.#proposed)) this.undecided();
  }

  /** The last sweep was not proposed, or its term is over. */
  undecided(): void {
    this.#proposed = undefined;
  }
}
