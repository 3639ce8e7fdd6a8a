/**
 * A client read that runs in steps while entries are being applied. It sees a single revision, because versions are
 * immutable and only a sweep removes them. A sweep first calls `drain` on every open read below the compacted revision.
 * Invariants: K4 (partly applied commands are invisible), K6 (exact reads at retained revisions).
 */
import type { Steps } from '../../../base/steps.ts';
import type { Range, Txn } from '../commands/command.ts';

export class OpenRead<T> {
  /** The oldest revision that the read needs. */
  readonly revision: number;
  readonly #openReads: Set<OpenRead<unknown>>;
  readonly #steps: Steps<T>;
  #result: { readonly value: T } | undefined;

  /** Runs the first step, which fixes the revision. `openReads` and the revision `current` are the store's. */
  constructor(openReads: Set<OpenRead<unknown>>, read: Range | Txn, current: number, steps: Steps<T>) {
    this.revision = oldestRevision(read, current);
    this.#openReads = openReads;
    this.#steps = steps;
    this.step();
  }

  /** Undefined until the read has finished. */
  get result(): { readonly value: T } | undefined {
    return this.#result;
  }

  /** Runs the read until it no longer needs the store or is closed. */
  *drain(): Steps<void> {
    while (this.#openReads.has(this) && this.step()) yield;
  }

  /** Ends the read, finished or not. */
  close(): void {
    this.#openReads.delete(this);
  }

  /** Runs one step. Returns whether the remaining steps still read the store. */
  step(): boolean {
    if (this.#result !== undefined) return false;
    const step = this.#steps.next();
    if (step.done === true) {
      this.#result = { value: step.value };
      this.close();
      return false;
    }
    this.#openReads.add(this);
    return step.value !== 'storeNotNeeded';
  }
}

function oldestRevision(read: Range | Txn, current: number): number {
  const ranges = read.type === 'range' ? [read] : [...read.success, ...read.failure];
  let oldest = current;
  for (const op of ranges) if (op.type === 'range' && op.revision > 0) oldest = Math.min(oldest, op.revision);
  return oldest;
}

/** Runs a part of a read that other parts follow. Sweeps keep waiting, even if that part yields `storeNotNeeded`. */
export function* blockingSweeps<T>(steps: Steps<T>): Steps<T> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    yield;
  }
}
