/**
 * Applies committed entries, a bounded number of steps a turn: a command may change a million keys, and heartbeats must go on meanwhile.
 * Until the last entry is whole, the node only talks to other members and renews leases (L19); other requests wait.
 */
import { applyStepsPerTurnMax, changesPerColdStep, changesPerStep, type Steps } from '../base/steps.ts';
import type { Machine } from '../state/machine.ts';
import type { Entry } from '../store/entry.ts';
import type { NodeOptions, StepSizes } from './options.ts';
import type { Ports } from './ports.ts';

export class Applier {
  readonly #applying: (entry: Entry) => Steps<void>;
  readonly #sizes: StepSizes | undefined;
  #coldStepsLeft: number;
  #machine: Machine | undefined;
  #entries: readonly Entry[] = [];
  #next = 0;
  #steps: Steps<void> | undefined;
  /** The entry that was applied in part at the last tick, and when that was. */
  #stepsAtTick: Steps<void> | undefined;
  #tickMs = 0;

  /** `applying` applies one entry with all that follows from it. */
  constructor(applying: (entry: Entry) => Steps<void>, options: Pick<NodeOptions, 'steps' | 'coldSteps'> = {}) {
    this.#applying = applying;
    this.#sizes = options.steps;
    this.#coldStepsLeft = options.steps === undefined ? (options.coldSteps ?? 0) : 0;
  }

  /** Makes the machine use the sizes of this node's steps. */
  fit(machine: Machine): Machine {
    if (this.#sizes !== undefined) machine.stepSize = this.#sizes.size;
    if (this.#coldStepsLeft > 0) machine.changesPerStep = changesPerColdStep;
    this.#machine = machine;
    return machine;
  }

  /** Some entry is not applied, or only in part. */
  get busy(): boolean {
    return this.#next < this.#entries.length;
  }

  /** Call at each tick. Returns the time since the one before if a single entry has taken all of it, else 0. */
  tick(nowMs: number): number {
    const longMs = this.#steps !== undefined && this.#steps === this.#stepsAtTick ? nowMs - this.#tickMs : 0;
    this.#stepsAtTick = this.#steps;
    this.#tickMs = nowMs;
    return longMs;
  }

  /** Adds entries once all earlier ones are applied. */
  add(entries: readonly Entry[]): void {
    this.#entries = entries;
    this.#next = 0;
  }

  /** Applies the turn's share: at least one step. */
  run(host: Pick<Ports, 'turnIsLong'>): void {
    let left = this.#sizes?.perTurn() ?? applyStepsPerTurnMax;
    while (this.busy && left > 0) {
      this.#steps ??= this.#applying(this.#entries[this.#next] as Entry);
      if (this.#steps.next().done === true) {
        this.#steps = undefined;
        this.#next++;
      } else {
        left = host.turnIsLong?.() === true ? 0 : left - 1;
        if (this.#coldStepsLeft > 0) this.#warmed();
      }
    }
  }

  /** Does a tick's share of the work that a load leaves for later. A host without a clock takes one step. */
  settle(host: Pick<Ports, 'turnIsLong'>): void {
    while (this.#machine?.hashMoreKeys() === true) if (host.turnIsLong?.() !== false) return;
  }

  /** Only steps that pause count: short entries warm little of the code that long ones run. */
  #warmed(): void {
    if (--this.#coldStepsLeft === 0 && this.#machine !== undefined) this.#machine.changesPerStep = changesPerStep;
  }
}
