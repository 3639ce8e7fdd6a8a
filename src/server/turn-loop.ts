/**
 * Drives the member's Raft loop from Node.js's event loop. An exception in a turn is fatal.
 *
 * libuv's poll phase collects input, and the turn runs in the following check phase. Clients that get responses in the
 * same turn send their next requests microseconds apart. While each poll brings more input, the turn therefore waits
 * for another poll, for up to a millisecond, so that those requests share one WAL write (docs/decisions/0026).
 *
 * There is one timer for ticks and one for the next deadline, never one per lease.
 */

import { turnGatherMsMax, turnPollsMax } from '../base/limits.ts';
import { stepsMsMax } from '../base/steps.ts';
import type { Node } from '../core/node/node.ts';
import type { Scheduler } from '../platform/scheduler.ts';

/**
 * With only one client, an extra poll only adds latency. After this many turns without a useful one, a single input no
 * longer waits.
 */
export const emptyPollTurnsMax = 16;
/** From then on, one turn in this many still waits for an extra poll, to detect new clients. */
export const probePeriodTurns = 16;

export class TurnLoop {
  readonly #tickMs: number;
  readonly #scheduler: Scheduler;
  readonly #fatal: (error: unknown) => void;
  readonly #afterTurn: (node: Node, startMs: number) => void;
  #node: Node | undefined;
  #ticks = 0;
  readonly #periodicTasks: { readonly periodTicks: number; readonly task: () => void }[] = [];
  #isScheduled = false;
  /** Polls that have brought input for the upcoming turn. */
  #polls = 0;
  #firstPollMs = 0;
  #queuedAtLastPoll = 0;
  /** Turns since an extra poll (any but a turn's first) last brought input. */
  #emptyPollTurns = 0;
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
    if (this.#recordPoll(nowMs) === 'pollAgain') {
      setImmediate(this.#turn);
      return;
    }
    this.#polls = 0;
    this.#queuedAtLastPoll = 0;
    this.#emptyPollTurns++;
    this.#isScheduled = false;
    const node = this.#node;
    if (node === undefined) return;
    this.#turnStartMs = nowMs;
    this.#wakeAtMs = Number.POSITIVE_INFINITY;
    this.#scheduler.startBudget();
    try {
      node.turn(nowMs);
      this.#afterTurn(node, nowMs);
    } catch (error) {
      this.stop();
      this.#fatal(error);
    }
  };

  /** Records a finished poll. The turn waits for another if this one brought input and the limits allow it. */
  #recordPoll(nowMs: number): 'pollAgain' | 'runTurn' {
    const queued = this.#node?.queued ?? 0;
    if (queued <= this.#queuedAtLastPoll) return 'runTurn';
    if (this.#polls === 0) {
      const hasOneClient = queued === 1 && this.#emptyPollTurns > emptyPollTurnsMax;
      if (hasOneClient && this.#emptyPollTurns % probePeriodTurns !== 0) return 'runTurn';
      this.#firstPollMs = nowMs;
    } else this.#emptyPollTurns = 0;
    this.#queuedAtLastPoll = queued;
    this.#polls++;
    return this.#polls < turnPollsMax && nowMs - this.#firstPollMs < turnGatherMsMax ? 'pollAgain' : 'runTurn';
  }
}
