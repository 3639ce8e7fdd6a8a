/**
 * A table in memory that bounds the time at which each revision was committed (docs/decisions/0079). Its entries are
 * facts that stay true, so a late, repeated or missing one only makes the bounds wider. Times are monotonic.
 */
import { bisect } from './bisect.ts';

/** What is known about one revision. */
export interface RevisionSample {
  readonly revision: number;
  /** It had been committed by this time. */
  readonly reachedMs: number;
  /** No later revision had been committed at this time. Negative infinity if no such time is known. */
  readonly currentMs: number;
}

/** Thinning may widen the bounds of a revision to this share of its age. */
export const thinningShare = 0.02;
/** A year of continuous writes needs about 1,400. */
export const samplesMax = 2_048;

export class RevisionTimes {
  /** Ascending by revision. Neither time decreases. */
  #samples: readonly RevisionSample[] = [];

  get samples(): readonly RevisionSample[] {
    return this.#samples;
  }

  /** A time by which `revision` had been committed; infinity if none is known. */
  committedByMs(revision: number): number {
    return this.#samples[this.#indexOf(revision)]?.reachedMs ?? Number.POSITIVE_INFINITY;
  }

  /** A time at which `revision` had not been committed yet; negative infinity if none is known. */
  committedAfterMs(revision: number): number {
    return this.#samples[this.#indexOf(revision) - 1]?.currentMs ?? Number.NEGATIVE_INFINITY;
  }

  add(added: readonly RevisionSample[], nowMs: number): void {
    const merged = merge([...this.#samples, ...added]);
    const kept: RevisionSample[] = [];
    for (const [index, sample] of merged.entries()) {
      const [previous, next] = [kept.at(-1), merged[index + 1]];
      if (previous === undefined || next === undefined || !isRedundant(previous, sample, next, nowMs)) {
        kept.push(sample);
      }
    }
    this.#samples = kept.slice(-samplesMax);
  }

  #indexOf(revision: number): number {
    return bisect(0, this.#samples.length, (index) => (this.#samples[index] as RevisionSample).revision >= revision);
  }
}

/** Sorts the samples, and gives each revision the best times that any of them implies. */
function merge(samples: RevisionSample[]): readonly RevisionSample[] {
  samples.sort((a, b) => a.revision - b.revision);
  const merged: { revision: number; reachedMs: number; currentMs: number }[] = [];
  for (const { revision, reachedMs, currentMs } of samples) {
    const last = merged.at(-1);
    const same = last?.revision === revision ? merged.pop() : undefined;
    merged.push({
      revision,
      reachedMs: Math.min(reachedMs, same?.reachedMs ?? reachedMs),
      currentMs: Math.max(currentMs, last?.currentMs ?? currentMs),
    });
  }
  let reachedMs = Number.POSITIVE_INFINITY;
  for (const sample of merged.toReversed()) {
    reachedMs = Math.min(reachedMs, sample.reachedMs);
    sample.reachedMs = reachedMs;
  }
  return merged;
}

/** Whether the bounds stay narrow enough without `sample`, or it adds nothing to its neighbors. */
function isRedundant(previous: RevisionSample, sample: RevisionSample, next: RevisionSample, nowMs: number): boolean {
  if (sample.reachedMs === next.reachedMs && sample.currentMs === previous.currentMs) return true;
  return next.reachedMs - previous.currentMs <= thinningShare * (nowMs - next.reachedMs);
}
