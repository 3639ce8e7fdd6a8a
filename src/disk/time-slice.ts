/** Cuts a long loop over small items into steps of the event loop, so that the node takes its turns in between. */
import { stepsMsMax } from '../base/steps.ts';

/** Items between two looks at the clock. */
const itemsPerLook = 64;

export class TimeSlice {
  #items = 0;
  #beganMs = performance.now();

  /** Call it after each item, or after so many. */
  isOver(items = 1): boolean {
    this.#items += items;
    if (this.#items < itemsPerLook) return false;
    this.#items = 0;
    return performance.now() - this.#beganMs > stepsMsMax;
  }

  async next(): Promise<void> {
    await new Promise(setImmediate);
    this.#beganMs = performance.now();
  }
}
