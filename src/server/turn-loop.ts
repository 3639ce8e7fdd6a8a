/**
 * Drives the member's Raft loop from Node.js's event loop. An exception in a turn is fatal.
 *
 * libuv's poll phase collects input, and the turn runs in the following check phase.
 *
 * There is one timer for ticks and one for the next deadline, never one per lease.
 */

import { stepsMsMax } from '../base/steps.ts';
import type { Node } from '../core/node/node.ts';
import type { Scheduler } from '../platform/scheduler.ts';

/** A shorter turn starts no budget of the scheduler, which would need another iteration of the event loop to end. */
const uncountedTurnMsMax = stepsMsMax / 3;

export class TurnLoop {
  readonly #tickMs: number;
  readonly #scheduler: Scheduler;
  readonly #fatal: (error: unknown) => void;
  readonly #afterTurn: (node: Node, startMs: number) => void;
  #node: Node | undefined;
  #ticks = 0;
  readonly #periodicTasks: { readonly periodTicks: number; readonly task: () => void }[] = [];
  #isScheduled = false;
  #turnStartMs = 0;
  #ticker: NodeJS.Timeout | undefined;
  #timer: NodeJS.Timeout | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;
  /** Wake-up time requested by the latest turn. Under load, a later turn usually replaces it before the timer fires. */
  #wakeAtMs = Number.POSITIVE_INFINITY;

  /** `afterTurn` is called after each turn with its start time. */
  constructor(
    tickMs: number,
    scheduler: Scheduler,
    fatal: (error: unknown) => void,
    afterTurn: (node: Node, startMs: number) => void = () => {},
  ) {
    this.#tickMs = tickMs;
    this.#scheduler = scheduler;
    this.#fatal = fatal;
    this.#afterTurn = afterTurn;
  }

  start(node: Node): void {
    this.#node = node;
    this.#ticker = setInterval(() => this.#tick(node), this.#tickMs);
    if (this.#isScheduled) setImmediate(this.#turn);
  }

  /** Runs `task` between turns, about every `periodMs`. It shares the tick's timer to save an idle member a wake-up. */
  every(periodMs: number, task: () => void): void {
    this.#periodicTasks.push({ periodTicks: Math.max(1, Math.round(periodMs / this.#tickMs)), task });
  }

  #tick(node: Node): void {
    node.enqueue({ type: 'tick' });
    this.#ticks++;
    for (const { periodTicks, task } of this.#periodicTasks) if (this.#ticks % periodTicks === 0) task();
  }

  /** Schedules a turn. */
  wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    if (this.#node !== undefined) setImmediate(this.#turn);
  }

  /** Schedules a turn after `delayMs`, measured from the start of the current turn, when the node read the clock. */
  wakeIn(delayMs: number): void {
    this.#wakeAtMs = Math.min(this.#wakeAtMs, this.#turnStartMs + delayMs);
    this.#armTimer();
  }

  #armTimer(): void {
    // Timers have millisecond resolution, so keep one that is at most a millisecond late.
    if (this.#wakeAtMs >= this.#timerAtMs - 1) return;
    clearTimeout(this.#timer);
    this.#timerAtMs = this.#wakeAtMs;
    this.#timer = setTimeout(this.#onTimer, Math.max(1, Math.ceil(this.#wakeAtMs - performance.now())));
  }

  readonly #onTimer = (): void => {
    this.#timerAtMs = Number.POSITIVE_INFINITY;
    if (this.#wakeAtMs <= performance.now()) this.wake();
    else this.#armTimer();
  };

  /** Whether the current turn has used up its time budget. */
  turnIsLong(): boolean {
    return performance.now() - this.#turnStartMs > stepsMsMax;
  }

  stop(): void {
    clearInterval(this.#ticker);
    clearTimeout(this.#timer);
    this.#node = undefined;
  }

  readonly #turn = (): void => {
    const nowMs = performance.now();
    this.#isScheduled = false;
    const node = this.#node;
    if (node === undefined) return;
    this.#turnStartMs = nowMs;
    this.#wakeAtMs = Number.POSITIVE_INFINITY;
    try {
      node.turn(nowMs);
      this.#afterTurn(node, nowMs);
      const spentMs = performance.now() - nowMs;
      if (spentMs > uncountedTurnMsMax) this.#scheduler.startBudget(spentMs);
    } catch (error) {
      this.stop();
      this.#fatal(error);
    }
  };
}
