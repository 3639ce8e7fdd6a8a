/**
 * Schedules the verification of the in-memory state against its running checksums (`MemoryCheck`). It runs in small
 * steps, periodically and whenever members report different checksums.
 */

import { memoryCheckEveryMs, memoryCheckVersionsMax } from '../../../base/limits.ts';
import { type ActiveTime, addMs, TIME_ZERO } from '../../lessor/primary/time.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { MemoryCheck } from '../../store/mvcc/memory-check.ts';

export interface MemoryCheckOptions {
  readonly intervalMs: number;
  /** The number of key versions checked in one step. A large one counts as several. */
  readonly versionsMax: number;
}

export class MemoryCheckScheduler {
  readonly #options: MemoryCheckOptions;
  #running: MemoryCheck | undefined;
  #nextCheckMs: ActiveTime;

  constructor(options: MemoryCheckOptions = { intervalMs: memoryCheckEveryMs, versionsMax: memoryCheckVersionsMax }) {
    this.#options = options;
    this.#nextCheckMs = addMs(TIME_ZERO, options.intervalMs);
  }

  /** Starts a check with the next step, or after the one that is running. */
  scheduleNow(): void {
    this.#nextCheckMs = TIME_ZERO;
  }

  /** Abandons the running check, because the state was replaced. */
  cancel(): void {
    this.#running = undefined;
  }

  /** Call once per tick. Returns false if the memory is corrupt. */
  step(machine: StateMachine, nowMs: ActiveTime): boolean {
    if (this.#running === undefined) {
      if (nowMs < this.#nextCheckMs) return true;
      this.#nextCheckMs = addMs(nowMs, this.#options.intervalMs);
      this.#running = machine.startMemoryCheck();
      if (this.#running === undefined) return false;
    }
    const isValid = this.#running.step(this.#options.versionsMax);
    if (isValid !== undefined) this.#running = undefined;
    return isValid ?? true;
  }
}
