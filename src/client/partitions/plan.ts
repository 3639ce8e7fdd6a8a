/**
 * Decides which instance should own which partitions. Each plan is derived from the last, so that only those partitions
 * move that must. A wrong plan can leave a partition without an owner, but cannot give it two.
 * Invariants: V19 (all partitions are owned, in equal shares).
 */
import { parseJson, toBytes } from '../values.ts';

/** The shares of the instances that have any, by instance ID. Their sizes differ by at most one. */
export type Plan = ReadonlyMap<string, readonly number[]>;

export class Planner {
  readonly #count: number;
  readonly #delayMs: number;
  /** Since when each instance has had a share although it has left, or none although it is present. */
  #mismatchedSinceMs = new Map<string, number>();

  constructor(count: number, delayMs: number) {
    this.#count = count;
    this.#delayMs = delayMs;
  }

  /**
   * Returns the plan for these instances, which are listed oldest first, and the time at which the delay ends. The plan
   * is `last` itself if nothing is to change yet. Every instance calls this after each change, so that the delay does
   * not start again when another one takes over the planning.
   */
  next(last: Plan, instances: readonly string[], nowMs: number): { readonly plan: Plan; readonly dueMs: number } {
    const present = new Set(instances);
    const sinceMs = (id: string): number => this.#mismatchedSinceMs.get(id) ?? nowMs;
    const departed = [...last.keys()].filter((id) => !present.has(id)).sort((a, b) => sinceMs(a) - sinceMs(b));
    const idle = instances.filter((id) => !last.has(id));
    this.#mismatchedSinceMs = new Map([...departed, ...idle].map((id) => [id, sinceMs(id)]));
    // If every share is a single partition, an idle instance has nothing to take.
    const unpaired = departed[idle.length] ?? (last.size < this.#count ? idle[departed.length] : undefined);
    const dueMs = unpaired === undefined ? Number.POSITIVE_INFINITY : sinceMs(unpaired) + this.#delayMs;
    if (last.size > 0 && dueMs > nowMs) return { plan: replace(last, departed, idle), dueMs };
    return { plan: balance(last, instances, this.#count), dueMs: Number.POSITIVE_INFINITY };
  }
}

/** Gives the shares of departed instances to idle ones, as far as there are both. */
function replace(last: Plan, departed: readonly string[], idle: readonly string[]): Plan {
  if (departed.length === 0 || idle.length === 0) return last;
  return new Map([...last].map(([id, share]) => [idle[departed.indexOf(id)] ?? id, share]));
}

/** Makes the shares equal. The instances that have the most keep the remainder, which minimizes the moves. */
function balance(last: Plan, instances: readonly string[], count: number): Plan {
  const shareOf = (id: string): readonly number[] => last.get(id) ?? [];
  const sizeAt = (rank: number): number =>
    Math.floor(count / instances.length) + Number(rank < count % instances.length);
  const ranked = instances.toSorted((a, b) => shareOf(b).length - shareOf(a).length).slice(0, count);
  const kept = ranked.map((id, rank) => shareOf(id).slice(0, sizeAt(rank)));
  const taken = new Set(kept.flat());
  const free = Array.from({ length: count }, (_, partition) => partition).filter((each) => !taken.has(each));
  for (const [rank, share] of kept.entries()) share.push(...free.splice(0, sizeAt(rank) - share.length));
  return new Map(ranked.map((id, rank) => [id, kept[rank] as number[]]));
}

export function encodePlan(plan: Plan): Uint8Array {
  return toBytes(JSON.stringify({ shares: Object.fromEntries(plan) }));
}

/** Returns undefined unless the value is a plan that lists each partition once. */
export function decodePlan(value: Uint8Array, count: number): Plan | undefined {
  try {
    const { shares } = parseJson(value) as { readonly shares: Record<string, number[]> };
    const listed = Object.values(shares).flatMap((share) => [...share]);
    const isComplete = listed.length === count && listed.sort((a, b) => a - b).every((each, index) => each === index);
    return isComplete ? new Map(Object.entries(shares)) : undefined;
  } catch {
    return undefined;
  }
}
