/**
 * A member's failpoints. Each runs an action, usually a crash, at the n-th occurrence of an event such as a turn,
 * write, sync or snapshot install. Fault handlers arm them, and the member and its ports report the events.
 */
import type { FaultKind } from '../faults/kinds.ts';

interface Failpoint {
  readonly point: FaultKind;
  remaining: number;
  readonly untilMs: number;
  readonly action: () => void;
}

export class Failpoints {
  #armed: Failpoint[] = [];

  /** Calls `action` at the `nth` matching event from now, unless that is after `untilMs`. */
  arm(point: FaultKind, nth: number, untilMs: number, action: () => void): void {
    this.#armed.push({ point, remaining: nth, untilMs, action });
  }

  clear(): void {
    this.#armed = [];
  }

  /** Reports an event. Returns whether it triggered a failpoint, whose action has then run. */
  hit(point: FaultKind, nowMs: number): boolean {
    if (!this.shouldFire(point, nowMs)) return false;
    this.fire(point);
    return true;
  }

  /** Like `hit`, but defers the action. If it returns true, the caller must call `fire`. */
  shouldFire(point: FaultKind, nowMs: number): boolean {
    if (this.#armed.length === 0) return false;
    const failpoint = this.#armed.find((each) => each.point === point);
    if (failpoint === undefined || --failpoint.remaining > 0) return false;
    if (failpoint.untilMs >= nowMs) return true;
    this.#armed.splice(this.#armed.indexOf(failpoint), 1);
    return false;
  }

  fire(point: FaultKind): void {
    const index = this.#armed.findIndex((each) => each.point === point);
    const [failpoint] = this.#armed.splice(index, 1);
    failpoint?.action();
  }
}
