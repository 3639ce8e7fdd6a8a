/**
 * The host's loop. libuv's poll phase collects input, and the check phase runs one turn on all of it. Clients answered in one turn send
 * their next requests microseconds apart: while each poll brings more, the turn waits for the next one, at most a millisecond (decision
 * 0026). While the member catches up, turns are spaced out (`catching-up.ts`). One timer ticks and another fires at the next deadline;
 * there is never a timer per lease. A bug inside the node ends the process: the log replays.
 */
import { turnGatherMsMax, turnLooksMax } from '../base/limits.ts';
import { stepsMsMax } from '../base/steps.ts';
import type { Node } from '../node/node.ts';
import { noteWork } from '../socket/long-turn.ts';

/** After so many turns whose further polls brought nothing, a lone input waits for one only in one turn of as many. */
export const vainLooksMax = 16;

export class TurnLoop {
  readonly #tickMs: number;
  readonly #fatal: (error: Error) => void;
  readonly #restMs: (node: Node, beganMs: number) => number;
  #node: Node | undefined;
  #scheduled = false;
  /** Polls since the first input of the coming turn; the time of the first one; the input queued at the last one. */
  #looks = 0;
  #firstLookMs = 0;
  #seen = 0;
  /** Turns since a further poll has brought input. */
  #vainTurns = 0;
  /** Start of the latest turn. */
  #beganMs = 0;
  /** Earliest time of the next turn. */
  #restsUntilMs = 0;
  #ticker: NodeJS.Timeout | undefined;
  #alarm: NodeJS.Timeout | undefined;
  /** Due time of `#alarm`. */
  #alarmAtMs = Number.POSITIVE_INFINITY;
  /** When the latest turn wants the next one. Under load most wishes are outdated before their alarm. */
  #wantedAtMs = Number.POSITIVE_INFINITY;

  /** `restMs`: the pause after a turn that began at `beganMs`. */
  constructor(
    tickMs: number,
    fatal: (error: Error) => void,
    restMs: (node: Node, beganMs: number) => number = () => 0,
  ) {
    this.#tickMs = tickMs;
    this.#fatal = fatal;
    this.#restMs = restMs;
  }

  /** Starts the turns of `node`. */
  start(node: Node): void {
    this.#node = node;
    this.#ticker = setInterval(() => node.enqueue({ type: 'tick' }), this.#tickMs);
    if (this.#scheduled) setImmediate(this.#turn);
  }

  /** The node's wake port. */
  wake(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    if (this.#node !== undefined) setImmediate(this.#turn);
  }

  /** The node's timed wake port. The delay counts from the start of the turn, when the node has read the clock. */
  wakeIn(delayMs: number): void {
    this.#wantedAtMs = Math.min(this.#wantedAtMs, this.#beganMs + delayMs);
    this.#setAlarm();
  }

  #setAlarm(): void {
    // Timers have whole milliseconds, so one that is so near will do.
    if (this.#wantedAtMs >= this.#alarmAtMs - 1) return;
    clearTimeout(this.#alarm);
    this.#alarmAtMs = this.#wantedAtMs;
    this.#alarm = setTimeout(this.#ring, Math.max(1, Math.ceil(this.#wantedAtMs - performance.now())));
  }

  readonly #ring = (): void => {
    this.#alarmAtMs = Number.POSITIVE_INFINITY;
    if (this.#wantedAtMs <= performance.now()) this.wake();
    else this.#setAlarm();
  };

  /** The node's port. */
  turnIsLong(): boolean {
    return performance.now() - this.#beganMs > stepsMsMax;
  }

  stop(): void {
    clearInterval(this.#ticker);
    clearTimeout(this.#alarm);
    this.#node = undefined;
  }

  readonly #turn = (): void => {
    const nowMs = performance.now();
    if (nowMs < this.#restsUntilMs) {
      setTimeout(this.#turn, Math.ceil(this.#restsUntilMs - nowMs));
      return;
    }
    if (this.#gathers(nowMs)) {
      setImmediate(this.#turn);
      return;
    }
    this.#looks = 0;
    this.#seen = 0;
    this.#vainTurns++;
    this.#scheduled = false;
    const node = this.#node;
    if (node === undefined) return;
    this.#beganMs = nowMs;
    this.#wantedAtMs = Number.POSITIVE_INFINITY;
    try {
      node.turn(nowMs);
      noteWork(nowMs);
      const restMs = this.#restMs(node, nowMs);
      if (restMs > 0) this.#restsUntilMs = performance.now() + restMs;
    } catch (error) {
      this.stop();
      this.#fatal(error instanceof Error ? error : new Error(String(error)));
    }
  };

  /** Whether the last poll brought input, and there is time for another one. */
  #gathers(nowMs: number): boolean {
    const queued = this.#node?.queued ?? 0;
    if (queued <= this.#seen) return false;
    if (this.#looks > 0) this.#vainTurns = 0;
    else if (queued === 1 && this.#vainTurns > vainLooksMax && this.#vainTurns % vainLooksMax !== 0) return false;
    else this.#firstLookMs = nowMs;
    this.#seen = queued;
    this.#looks++;
    return this.#looks < turnLooksMax && nowMs - this.#firstLookMs < turnGatherMsMax;
  }
}
