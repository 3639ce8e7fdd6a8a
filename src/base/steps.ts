/**
 * Long work in short steps: a generator that pauses about once a millisecond, so that its caller may do other things in between. Work that
 * is short never pauses. Pure: the caller decides when the next step comes.
 */

import { type GrowingList, Pages, type Sequence } from './pages.ts';

/** Keys that a read looks at between two pauses, and comparisons of a sort. */
export const keysPerStep = 256;
const comparesPerStep = 2_048;
/** Changes that a command makes between two pauses, and the steps of commands in one turn. */
export const changesPerStep = 48;
export const applyStepsPerTurnMax = 8;
/** The first steps of a process make fewer changes, as V8 still interprets their code. */
export const coldSteps = 64;
export const changesPerColdStep = 8;
/** A turn of the event loop begins no further step after this long, as counts do not bound code that V8 has yet to optimize. */
export const stepsMsMax = 1.5;

/** The work of copying, summing or comparing a value, where that of a small one is 1. */
export function workOfValue(bytes: number): number {
  return 1 + (bytes >>> 11);
}

/** Yields at each pause whether the rest still reads the state. */
export type Steps<T> = Generator<boolean, T, void>;

/** Does all the work at once. */
export function finish<T>(steps: Generator<unknown, T, void>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Decides when work of many small parts pauses. */
export class Pauses {
  readonly #every: number;
  #left: number;

  /** Pauses after `every` units of work. */
  constructor(every: number) {
    this.#every = every;
    this.#left = every;
  }

  /** Counts work after which no pause is possible. */
  count(): void {
    this.#left -= 1;
  }

  /** Counts work that was done. Returns whether to pause. */
  due(units = 1): boolean {
    this.#left -= units;
    if (this.#left > 0) return false;
    this.#left = this.#every;
    return true;
  }
}

/**
 * A sorted copy, with equal items in their order. Long ones are made with `newList`. `weight`: how many times the usual work a comparison
 * may be.
 */
export function* sorting<T>(
  items: Sequence<T>,
  compare: (a: T, b: T) => number,
  newList: () => GrowingList<T> = () => new Pages<T>(),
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
    yield false;
  }
  const pauses = new Pauses(compares);
  let room = newList();
  for (let width = run; width < length; width *= 2) {
    for (let from = 0; from < length; from += 2 * width) yield* merging(sorted, room, from, width, compare, pauses);
    [sorted, room] = [room, sorted];
  }
  return sorted;
}

/** Merges two sorted runs of `from`, each of at most `width` items, into `to`. */
function* merging<T>(
  from: Sequence<T>,
  to: GrowingList<T>,
  start: number,
  width: number,
  compare: (a: T, b: T) => number,
  pauses: Pauses,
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
    if (pauses.due()) yield false;
  }
}
