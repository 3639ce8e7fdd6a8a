/**
 * Stores a 32-bit number for each revision. Revisions are consecutive, except for the *gaps* that `skip` commands
 * leave, which take no space. So the numbers are in one list, and each gap remembers its *place* in that list:
 *
 *     revision   2   3   900   901      the gap is { after: 3, before: 900, placeOfAfter: 1 }
 *     place      0   1   2     3
 *
 * A revision's place is counted back from the next gap, or else from the end of the list.
 */
import { assert } from '../../../base/assert.ts';
import { NumberQueue } from '../../../base/collections/number-queue.ts';
import { FIRST_REVISION } from './revision.ts';

/** The revisions strictly between `after` and `before` never existed in this history. */
export interface Gap {
  readonly after: number;
  readonly before: number;
  readonly placeOfAfter: number;
}

export class RevisionMap {
  /** Dropping old elements changes no place. */
  readonly #values = new NumberQueue();
  /** Ascending. */
  readonly #gaps: Gap[] = [];
  #lastRevision = FIRST_REVISION - 1;

  /** The revision before the one that `push` adds next. */
  get lastRevision(): number {
    return this.#lastRevision;
  }

  /** Lets an empty map begin at `revision`. */
  restart(revision: number): void {
    assert(this.#values.end === this.#values.start, 'D3: the history must be empty when it restarts');
    this.#lastRevision = revision - 1;
  }

  push(value: number): void {
    this.#values.push(value);
    this.#lastRevision++;
  }

  /** Leaves a gap, so that `push` adds the revision `before` next. */
  skipTo(before: number): void {
    const after = this.#lastRevision;
    if (before === after + 1) return;
    this.#gaps.push({ after, before, placeOfAfter: this.#values.end - 1 });
    this.#lastRevision = before - 1;
  }

  /** A revision inside a gap stands for the one after the gap. */
  get(revision: number): number {
    return this.#values.at(this.#placeOf(revision));
  }

  dropBelow(revision: number): void {
    this.#values.dropBelow(this.#placeOf(revision));
    while (this.#gaps[0] !== undefined && this.#gaps[0].before <= revision) this.#gaps.shift();
  }

  #placeOf(revision: number): number {
    const gap = this.gapFrom(revision);
    if (gap === undefined) return this.#values.end - 1 - (this.#lastRevision - revision);
    return revision <= gap.after ? gap.placeOfAfter - (gap.after - revision) : gap.placeOfAfter + 1;
  }

  /** Returns the first gap that contains `revision` or lies above it. */
  gapFrom(revision: number): Gap | undefined {
    const gaps = this.#gaps;
    const newest = gaps.at(-1);
    if (newest === undefined || newest.before <= revision) return undefined;
    let [low, high] = [0, gaps.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((gaps[middle] as Gap).before <= revision) low = middle + 1;
      else high = middle;
    }
    return gaps[low];
  }

  /** Goes back by `count` revisions, and further by the length of each gap that this crosses, from the newest on. */
  subtract(revision: number, count: number): number {
    let result = revision - count;
    for (const { after, before } of this.#gaps.toReversed()) {
      if (before <= revision && result < before) result -= before - after - 1;
    }
    return result;
  }
}
