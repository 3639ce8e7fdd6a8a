/**
 * Drives the member's *Raft loop* from Node.js's event loop. A turn is one iteration of the Raft loop: a call of `Node.turn`, which handles
 * the queued input as a batch. libuv's poll phase collects input, and the check phase processes all of it in one turn. Clients that get
 * responses in the same turn send their next requests microseconds apart, so a turn is delayed by up to a millisecond while each poll
 * brings more input, and those requests share one WAL write (docs/decisions/0026). `CatchUpThrottle` (`catch-up-throttle.ts`) may add
 * pauses. There is one timer for ticks and one for the next deadline, never one per lease. An exception in the node is fatal.
 */
import { turnGatherMsMax, turnPollsMax } from '../base/limits.ts';
import { stepsMsMax } from '../base/steps.ts';
import type { Node } from '../node/node.ts';
import { recordWork } from '../transport/socket/long-turn.ts';

/**
 * With only one client, delaying a turn for another poll only adds latency. After this many turns in a row whose extra poll brought no
 * input, a turn with a single queued input starts immediately. One turn in this many still polls again, to detect new clients.
 */
export const emptyPollsMax = 16;

export class TurnLoop {
  readonly #tickMs: number;
  readonly #fatal: (error: unknown) => void;
  readonly #afterTurn: (node: Node, startMs: number) => number;
  #node: Node | undefined;
  #ticks = 0;
  readonly #periodicTasks: { readonly periodTicks: number; readonly task: () => void }[] = [];
  #scheduled = false;
  /** For the upcoming turn: the number of polls, the time of the first, and the queue length at the last. */
  #polls = 0;
  #firstPollMs = 0;
  #lastQueued = 0;
  /** Turns since an extra poll last brought input. */
  #emptyPollTurns = 0;
  #turnStartMs = 0;
  /** Earliest time of the next turn. */
  #pausedUntilMs = 0;
  #ticker: NodeJS.Timeout | undefined;
  #timer: NodeJS.Timeout | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;
  /** Wake-up time requested by the latest turn. Under load, a later turn usually replaces it before the timer fires. */
  #wakeAtMs = Number.POSITIVE_INFINITY;

  /** `afterTurn` is called after each turn with its start time, and returns the milliseconds to pause before the next. */
  constructor(
    tickMs: number,
    fatal: (error: unknown) => void,
    afterTurn: (node: Node, startMs: number) => number = () => 0,
  ) {
    this.#tickMs = tickMs;
    this.#fatal = fatal;
    this.#afterTurn = afterTurn;
  }

  start(node: Node): void {
    this.#node = node;
    this.#ticker = setInterval(() => this.#tick(node), this.#tickMs);
    if (this.#scheduled) setImmediate(this.#turn);
  }

  /** Runs `task` between turns, about every `periodMs`. It shares the tick's timer, which saves an idle member a wake-up. */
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
    if (this.#scheduled) return;
    this.#scheduled = true;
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
    if (nowMs < this.#pausedUntilMs) {
      setTimeout(this.#turn, Math.ceil(this.#pausedUntilMs - nowMs));
      return;
    }
    if (this.#shouldPollAgain(nowMs)) {
      setImmediate(this.#turn);
      return;
    }
    this.#polls = 0;
    this.#lastQueued = 0;
    this.#emptyPollTurns++;
    this.#scheduled = false;
    const node = this.#node;
    if (node === undefined) return;
    this.#turnStartMs = nowMs;
    this.#wakeAtMs = Number.POSITIVE_INFINITY;
    try {
      node.turn(nowMs);
      recordWork(nowMs);
      const pauseMs = this.#afterTurn(node, nowMs);
      if (pauseMs > 0) this.#pausedUntilMs = performance.now() + pauseMs;
    } catch (error) {
      this.stop();
      this.#fatal(error);
    }
  };

  /** Whether the last poll brought input, and there is time for another one. */
  #shouldPollAgain(nowMs: number): boolean {
    const queued = this.#node?.queued ?? 0;
    if (queued <= this.#lastQueued) return false;
    if (this.#polls > 0) this.#emptyPollTurns = 0;
    else if (queued === 1 && this.#emptyPollTurns > emptyPollsMax && this.#emptyPollTurns % emptyPollsMax !== 0)
      return false;
    else this.#firstPollMs = nowMs;
    this.#lastQueued = queued;
    this.#polls++;
    return this.#polls < turnPollsMax && nowMs - this.#firstPollMs < turnGatherMsMax;
  }
}
