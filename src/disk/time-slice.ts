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

/** Takes all steps. Each yields its work in items, or nothing if it is long enough for a look at the clock. */
export async function inSlices<T>(steps: Generator<number | undefined, T>, slice = new TimeSlice()): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (slice.isOver(step.value ?? itemsPerLook)) await slice.next();
  }
}
