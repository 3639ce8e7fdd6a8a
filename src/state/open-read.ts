/**
 * A read from outside that takes many steps, while entries are applied in between. It shows one revision: versions never change, and before
 * a sweep removes some that it has still to look at, the sweep takes its steps. Invariants: K4, K6.
 */
import type { Steps } from '../base/steps.ts';
import type { Range, Txn } from './command.ts';

export class OpenRead<T> {
  /** The oldest revision that it reads. */
  readonly revision: number;
  readonly #all: Set<OpenRead<unknown>>;
  readonly #steps: Steps<T>;
  #result: { readonly value: T } | undefined;

  /** Does the first step, which fixes what is shown. `all`: the open reads of a store, which is at the revision `current`. */
  constructor(all: Set<OpenRead<unknown>>, read: Range | Txn, current: number, steps: Steps<T>) {
    this.revision = oldestOf(read, current);
    this.#all = all;
    this.#steps = steps;
    this.#step();
  }

  /** Undefined while steps are left. */
  get result(): { readonly value: T } | undefined {
    return this.#result;
  }

  /** Does one more step, if any is left. */
  step(): void {
    this.#step();
  }

  /** Reads what is left to read of the state, unless the read ends meanwhile. */
  *settling(): Steps<void> {
    while (this.#all.has(this) && this.#step()) yield true;
  }

  /** Ends the read, finished or not. */
  close(): void {
    this.#all.delete(this);
  }

  /** Returns whether the rest still reads the state. */
  #step(): boolean {
    if (this.#result !== undefined) return false;
    const step = this.#steps.next();
    if (step.done === true) {
      this.#result = { value: step.value };
      this.close();
      return false;
    }
    this.#all.add(this);
    return step.value;
  }
}

function oldestOf(read: Range | Txn, current: number): number {
  const ranges = read.type === 'range' ? [read] : [...read.success, ...read.failure];
  let oldest = current;
  for (const op of ranges) if (op.type === 'range' && op.revision > 0) oldest = Math.min(oldest, op.revision);
  return oldest;
}
