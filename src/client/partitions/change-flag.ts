/** Lets a loop sleep until a view changes, without missing a change that comes while the loop is busy. */
import { withAnySignal } from '../abort.ts';
import { type Clock, sleep } from '../clock.ts';
import type { View } from '../watch/view.ts';

/** A flag that is set when the view changes or fails. */
export class ChangeFlag {
  /** Aborted while the flag is set. */
  #flag = new AbortController();

  constructor(view: View) {
    this.#follow(view).catch(() => this.#flag.abort(null));
  }

  /** Call before looking at the view. */
  reset(): void {
    this.#flag = new AbortController();
  }

  /** Resolves as soon as the flag is set, the monotonic time `untilMs` has come, or the signal aborts. */
  wait(clock: Clock, untilMs: number, signal: AbortSignal): Promise<void> {
    const delayMs = Math.ceil(untilMs - clock.monotonicMs());
    return withAnySignal([signal, this.#flag.signal], (either) => sleep(clock, delayMs, either));
  }

  async #follow(view: View): Promise<void> {
    for await (const _ of view.changes()) this.#flag.abort(null);
  }
}
