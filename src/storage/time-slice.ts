/** Splits long loops into time slices, so that they do not block the event loop. */
import { stepsMsMax } from '../base/steps.ts';

const itemsPerClockCheck = 64;

export class TimeSlice {
  #items = 0;
  /** When the current slice began. It is used up `stepsMsMax` later. */
  #startMs = performance.now();

  /** Counts processed items, and returns whether the slice is used up. */
  isOver(items = 1): boolean {
    this.#items += items;
    if (this.#items < itemsPerClockCheck) return false;
    this.#items = 0;
    return performance.now() - this.#startMs > stepsMsMax;
  }

  async next(): Promise<void> {
    await new Promise(setImmediate);
    this.#startMs = performance.now();
  }
}

/** Runs a generator to completion. Each step yields the number of items it processed, or undefined to force a clock check. */
export async function runInSlices<T>(steps: Generator<number | undefined, T>, slice = new TimeSlice()): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (slice.isOver(step.value ?? itemsPerClockCheck)) await slice.next();
  }
}
