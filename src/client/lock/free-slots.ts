/** A note of a semaphore's free slots, which each holder leaves in its value for the next. */
import { parseJson } from '../values.ts';

/** From the first slot up to, but not including, the second. */
type Interval = readonly [number, number];

/** No key claimed any of these slots at the revision. Other slots may be free too. */
export interface FreeSlots {
  readonly revision: bigint;
  /** Ascending. */
  readonly intervals: readonly Interval[];
}

/** Bounds the size of a value. */
const intervalsMax = 32;

/** Returns what is free at `revision`, given all claims that were written since the note's. */
export function withoutClaims({ intervals }: FreeSlots, claims: readonly number[], revision: bigint): FreeSlots {
  const ascending = claims.toSorted((a, b) => a - b);
  const pieces = intervals.flatMap(([from, to]) => {
    const inside = ascending.filter((slot) => slot >= from && slot < to);
    return [from - 1, ...inside].map((before, index): Interval => [before + 1, inside[index] ?? to]);
  });
  const longest = pieces.filter(([from, to]) => from < to).sort((a, b) => b[1] - b[0] - (a[1] - a[0]));
  return { revision, intervals: longest.slice(0, intervalsMax).sort((a, b) => a[0] - b[0]) };
}

/** Picks one of the lowest `spread` slots. Returns undefined if the note has none. `random` is in [0, 1). */
export function pickSlot({ intervals }: FreeSlots, spread: number, random: number): number | undefined {
  const total = intervals.reduce((sum, [from, to]) => sum + to - from, 0);
  let index = Math.floor(random * Math.min(spread, total));
  for (const [from, to] of intervals) {
    if (index < to - from) return from + index;
    index -= to - from;
  }
  return undefined;
}

/** The fields of the holder's value. */
export function toFields({ revision, intervals }: FreeSlots): object {
  return { free: intervals, freeAt: String(revision) };
}

/** Returns undefined unless the key's value has a valid note. */
export function decodeFreeSlots(
  { value, modRevision }: { readonly value: Uint8Array; readonly modRevision: bigint },
  limit: number,
): FreeSlots | undefined {
  try {
    const { free, freeAt } = parseJson(value) as { readonly free: readonly Interval[]; readonly freeAt: string };
    const revision = BigInt(freeAt);
    const isValid = free.every(
      ([from, to]) => Number.isInteger(from) && Number.isInteger(to) && from >= 0 && to <= limit,
    );
    return isValid && revision < modRevision ? { revision, intervals: free } : undefined;
  } catch {
    return undefined;
  }
}
