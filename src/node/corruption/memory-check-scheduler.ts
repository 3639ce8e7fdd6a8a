/**
 * Schedules the verification of the in-memory state against its running checksums (`MemoryCheck`). It runs in small steps, periodically and
 * whenever members report different checksums.
 */
import { memoryCheckEveryMs, memoryCheckVersionsMax } from '../../base/limits.ts';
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
  #dueMs: number;

  constructor(options: MemoryCheckOptions = { intervalMs: memoryCheckEveryMs, versionsMax: memoryCheckVersionsMax }) {
    this.#options = options;
    this.#dueMs = options.intervalMs;
  }

  /** Starts a check with the next step, or after the one that is running. */
  scheduleNow(): void {
    this.#dueMs = 0;
  }

  /** Abandons the running check, because the state was replaced. */
  cancel(): void {
    this.#running = undefined;
  }

  /** Call once per tick. Returns false if the memory is corrupt. */
  step(machine: StateMachine, nowMs: number): boolean {
    if (this.#running === undefined) {
      if (nowMs < this.#dueMs) return true;
      this.#dueMs = nowMs + this.#options.intervalMs;
      this.#running = machine.startMemoryCheck();
      if (this.#running === undefined) return false;
    }
    const isValid = this.#running.step(this.#options.versionsMax);
    if (isValid !== undefined) this.#running = undefined;
    return isValid ?? true;
  }
}
