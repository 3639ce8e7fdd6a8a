/**
 * The order in which a member's watch streams send: in turns, with a limited number of pulls before other work. So neither thousands of
 * streams nor thousands of watchers hold up a heartbeat or an apply (W12).
 */
import { watchPullsPerTurnMax } from '../base/limits.ts';
import { type Linked, LinkedQueue } from '../base/linked-queue.ts';

/** A stream that may have something to send. */
export interface Sender extends Linked<Sender> {
  /** Sends with at most `pullsMax` pulls and returns how many it used. Asks for further turns itself. */
  send(pullsMax: number): number;
}

export class WatchTurns {
  readonly #waiting = new LinkedQueue<Sender>();
  #due = false;

  /** May be called inside a turn of the node: sending starts after it. */
  add(sender: Sender): void {
    this.#waiting.add(sender);
    if (this.#due) return;
    this.#due = true;
    queueMicrotask(() => this.#run());
  }

  remove(sender: Sender): void {
    this.#waiting.remove(sender);
  }

  #run(): void {
    let pullsLeft = watchPullsPerTurnMax;
    // A sender added again during this loop comes last in it.
    for (let sender = this.#waiting.take(); sender !== undefined; sender = this.#waiting.take()) {
      // Even a sender with nothing to pull costs some time.
      pullsLeft -= Math.max(1, sender.send(pullsLeft));
      if (pullsLeft <= 0) break;
    }
    this.#due = !this.#waiting.isEmpty;
    if (this.#due) setImmediate(() => this.#run());
  }
}
