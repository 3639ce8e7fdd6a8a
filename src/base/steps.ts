/**
 * Long computations are written as generators (`Steps`) that yield about once per millisecond, so that the caller can
 * do other work. A *step* is the work between two yields. Short computations never yield. The caller decides when to
 * resume.
 */

import { type GrowingList, PagedList, type Sequence } from './collections/paged-list.ts';

/** Keys that a read visits in one step. */
export const keysPerStep = 256;
const comparesPerStep = 2_048;
/** Keys or leases that a command changes in one step. */
export const changesPerStep = 48;
export const applyStepsPerTurnMax = 8;
/** The first steps after startup are smaller, because V8 has not yet compiled their code. */
export const coldSteps = 64;
export const changesPerColdStep = 8;
/** The time budget of a turn's steps, and of the scheduler. Counts do not bound the time of unoptimized code. */
export const stepsMsMax = 1.5;

/** Returns the cost of copying, hashing or comparing a value, relative to a value of less than 2 KiB. */
export function valueCost(bytes: number): number {
  return 1 + (bytes >>> 11);
}

/**
 * A resumable computation, in which `yield` lets other work run. A read may yield `storeNotNeeded` once its remaining
 * steps only process what it has collected, so that a sweep need not wait for it (`core/store/mvcc/open-read.ts`).
 */
export type Steps<T> = Generator<'storeNotNeeded' | undefined, T, void>;

export function runToCompletion<T>(steps: Generator<unknown, T, void>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Counts units of work to decide when a generator should yield. */
export class PauseCounter {
  readonly #interval: number;
  #remaining: number;

  /** The caller should yield after each `interval` units of work. */
  constructor(interval: number) {
    this.#interval = interval;
    this.#remaining = interval;
  }

  /** Counts one unit at a point where the caller cannot yield. */
  count(): void {
    this.#remaining -= 1;
  }

  /** Counts completed work, and returns whether the caller should yield. */
  due(units = 1): boolean {
    this.#remaining -= units;
    if (this.#remaining > 0) return false;
    this.#remaining = this.#interval;
    return true;
  }
}

/** Returns a stably sorted copy. `newList` stores long results. `weight` is the relative cost of a comparison. */
export function* sortInSteps<T>(
  items: Sequence<T>,
  compare: (a: T, b: T) => number,
  newList: () => GrowingList<T> = () => new PagedList<T>(),
  weight = 1,
): Steps<Sequence<T>> {
  const { length } = items;
  const compares = Math.max(1, Math.floor(comparesPerStep / weight));
  const run = Math.max(1, compares >>> 3);
  if (length <= run) return [...items].sort(compare);
  let sorted = newList();
  for (let from = 0; from < length; from += run) {
    const part: T[] = [];
    for (let at = from; at < Math.min(from + run, length); at++) part.push(items.at(at) as T);
    for (const item of part.sort(compare)) sorted.push(item);
    yield 'storeNotNeeded';
  }
  const pauses = new PauseCounter(compares);
  let scratch = newList();
  for (let width = run; width < length; width *= 2) {
    for (let from = 0; from < length; from += 2 * width) {
      yield* mergeRuns(sorted, scratch, from, width, compare, pauses);
    }
    [sorted, scratch] = [scratch, sorted];
  }
  return sorted;
}

/** Merges two sorted runs of `from`, each of at most `width` items, into `to`. */
function* mergeRuns<T>(
  from: Sequence<T>,
  to: GrowingList<T>,
  start: number,
  width: number,
  compare: (a: T, b: T) => number,
  pauses: PauseCounter,
): Steps<void> {
  const middle = Math.min(start + width, from.length);
  const end = Math.min(middle + width, from.length);
  let [left, right] = [start, middle];
  let [a, b] = [from.at(left), right < end ? from.at(right) : undefined];
  for (let at = start; at < end; at++) {
    if (a !== undefined && (b === undefined || compare(a, b) <= 0)) {
      to.put(at, a);
      left++;
      a = left < middle ? from.at(left) : undefined;
    } else {
      to.put(at, b as T);
      right++;
      b = right < end ? from.at(right) : undefined;
    }
    if (pauses.due()) yield 'storeNotNeeded';
  }
}
