/**
 * Schedules checks of this member's own memory, in small steps (`state/recount.ts`): from time to time, and at once when members' states
 * differ. `agreement.ts` acts on the result.
 */
import { recountEveryMs, recountVersionsMax } from '../base/limits.ts';
import type { Machine } from '../state/machine.ts';
import type { Recount } from '../state/recount.ts';

export interface RecountPace {
  readonly everyMs: number;
  /** Small versions of keys checked in one step. */
  readonly versionsMax: number;
}

export class Soundness {
  readonly #pace: RecountPace;
  #recount: Recount | undefined;
  #dueMs: number;

  constructor(pace: RecountPace = { everyMs: recountEveryMs, versionsMax: recountVersionsMax }) {
    this.#pace = pace;
    this.#dueMs = pace.everyMs;
  }

  /** Starts a check with the next step, or after the one that is running. */
  hurry(): void {
    this.#dueMs = 0;
  }

  /** Another state replaced the one being checked. */
  replaced(): void {
    this.#recount = undefined;
  }

  /** Call once a tick. Returns false if memory differs from what was written. */
  step(machine: Machine, nowMs: number): boolean {
    if (this.#recount === undefined) {
      if (nowMs < this.#dueMs) return true;
      this.#dueMs = nowMs + this.#pace.everyMs;
      this.#recount = machine.recount();
      if (this.#recount === undefined) return false;
    }
    const sound = this.#recount.step(this.#pace.versionsMax);
    if (sound !== undefined) this.#recount = undefined;
    return sound ?? true;
  }
}
