/**
 * Schedules sweeps. They are proposed one at a time, with pauses for other work. Sweeps are idempotent, and a new
 * leader continues from the replicated position of the last one.
 */

import { sweepBytesMax, sweepChangesMax, sweepEveryMs } from '../../../base/limits.ts';
import { type ActiveTime, DISTANT_PAST } from '../../lessor/primary/time.ts';
import type { Term } from '../../raft/entry.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Sweep } from '../../store/commands/command.ts';
import { isBefore } from '../../store/mvcc/revision.ts';

export class SweepScheduler {
  readonly #machine: StateMachine;
  #term: Term = 0;
  /** The last sweep proposed in `#term`, possibly not yet applied. */
  #proposed: Sweep | undefined;
  #proposedAtMs: ActiveTime = DISTANT_PAST;

  constructor(machine: StateMachine) {
    this.#machine = machine;
  }

  /** Returns the command to propose, if one is due. */
  decide(term: Term, nowMs: ActiveTime): Sweep | undefined {
    const { position } = this.#machine.compaction;
    if (position === undefined) return undefined;
    if (term !== this.#term) this.reset();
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
  dueInMs(nowMs: ActiveTime): number | undefined {
    if (this.#machine.compaction.position === undefined || this.#proposed !== undefined) return undefined;
    const remainingMs = this.#proposedAtMs + sweepEveryMs - nowMs;
    // An overdue sweep could not be proposed, and waits for the next tick.
    return remainingMs > 0 ? remainingMs : undefined;
  }

  /** Forgets an applied sweep, because the next compaction starts at an earlier position. */
  onApplied(sweep: Sweep): void {
    if (this.#proposed !== undefined && !isBefore(sweep, this.#proposed)) this.reset();
  }

  /** Forgets the last sweep, so that another can be proposed. */
  reset(): void {
    this.#proposed = undefined;
  }
}
