/**
 * Applies committed entries in a bounded number of steps per turn, because heartbeats must continue while a command
 * changes a million keys. While an entry is partly applied, the node only exchanges peer messages and renews leases.
 *
 * Invariants: L19 (unrelated entries never delay renewals).
 */

import { applyStepsPerTurnMax, changesPerColdStep, changesPerStep, type Steps } from '../../base/steps.ts';
import { type ActiveTime, TIME_ZERO } from '../lessor/primary/time.ts';
import type { Entry } from '../raft/entry.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { NodeOptions, StepSizes } from './options.ts';
import type { Ports } from './ports.ts';

export class Applier {
  readonly #applyEntry: (entry: Entry) => Steps<void>;
  readonly #sizes: StepSizes | undefined;
  /** How many more steps are kept small, because they run slowly until V8 has compiled the code. */
  #coldStepsLeft: number;
  #machine: StateMachine | undefined;
  #entries: readonly Entry[] = [];
  #next = 0;
  /** The remaining work of the entry that is partly applied. */
  #steps: Steps<void> | undefined;
  /** The value of `#steps` at the last tick, and the time of that tick. */
  #stepsAtTick: Steps<void> | undefined;
  #tickMs: ActiveTime = TIME_ZERO;

  /** `applyEntry` applies one entry and notifies everything that waits for it. */
  constructor(applyEntry: (entry: Entry) => Steps<void>, options: Pick<NodeOptions, 'steps' | 'coldSteps'> = {}) {
    this.#applyEntry = applyEntry;
    this.#sizes = options.steps;
    this.#coldStepsLeft = options.steps === undefined ? (options.coldSteps ?? 0) : 0;
  }

  /** Configures the state machine with this node's step sizes, and returns it. */
  attach(machine: StateMachine): StateMachine {
    if (this.#sizes !== undefined) machine.stepSize = this.#sizes.size;
    if (this.#coldStepsLeft > 0) machine.changesPerStep = changesPerColdStep;
    this.#machine = machine;
    return machine;
  }

  /** Whether an entry is unapplied or partly applied. */
  get busy(): boolean {
    return this.#next < this.#entries.length;
  }

  /** Call at each tick. Returns the time since the previous tick if a single entry took all of it, and otherwise 0. */
  tick(nowMs: ActiveTime): number {
    const blockedMs = this.#steps !== undefined && this.#steps === this.#stepsAtTick ? nowMs - this.#tickMs : 0;
    this.#stepsAtTick = this.#steps;
    this.#tickMs = nowMs;
    return blockedMs;
  }

  /** Sets the next entries to apply. All earlier ones must be applied. */
  add(entries: readonly Entry[]): void {
    this.#entries = entries;
    this.#next = 0;
  }

  /** Applies entries until the turn's budget is used, but for at least one step. */
  run(host: Pick<Ports, 'turnIsLong'>): void {
    let budget = this.#sizes?.perTurn() ?? applyStepsPerTurnMax;
    while (this.busy && budget > 0) {
      this.#steps ??= this.#applyEntry(this.#entries[this.#next] as Entry);
      if (this.#steps.next().done === true) {
        this.#steps = undefined;
        this.#next++;
      } else {
        budget = host.turnIsLong?.() === true ? 0 : budget - 1;
        if (this.#coldStepsLeft > 0) this.#countColdStep();
      }
    }
  }

  /** Restores the step size after the cold steps. Short entries, which never yield, run other code and do not count. */
  #countColdStep(): void {
    if (--this.#coldStepsLeft === 0 && this.#machine !== undefined) this.#machine.changesPerStep = changesPerStep;
  }
}
