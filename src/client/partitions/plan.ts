/**
 * Decides which instance should own which partitions. Each plan is derived from the last, so that only those partitions
 * move that must. A wrong plan can leave a partition without an owner, but cannot give it two.
 * Invariants: V19 (all partitions are owned, in equal shares), V20 (a faulty instance costs at most its share).
 */
import { type InstanceState, latestFailures } from '../listing/partition-keys.ts';
import { parseJson } from '../values.ts';

/** The shares of the instances that have any, by instance ID. */
export type Plan = ReadonlyMap<string, readonly number[]>;

/** An instance that may be given partitions. */
export interface Candidate extends Pick<InstanceState, 'isAvoided' | 'failures'> {
  readonly id: string;
}

export interface NextPlan {
  /** After a join or a departure, the shares are not balanced before this monotonic time. Otherwise it is infinite. */
  readonly dueMs: number;
  /** Before `dueMs`, the plan only replaces departed instances and moves failing partitions. */
  derive(): Plan;
}

type Shares = Map<string, number[]>;
type Failures = InstanceState['failures'];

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
   * The candidates are listed oldest first. Every instance calls this after each change, so that the delay does not
   * start again when another one takes over the planning.
   */
  observe(last: Plan, candidates: readonly Candidate[], nowMs: number): NextPlan {
    const present = new Set(candidates.map(({ id }) => id));
    const sinceMs = (id: string): number => this.#mismatchedSinceMs.get(id) ?? nowMs;
    const departed = [...last.keys()].filter((id) => !present.has(id)).sort((a, b) => sinceMs(a) - sinceMs(b));
    const idle = candidates.filter(({ id, isAvoided }) => !last.has(id) && !isAvoided).map(({ id }) => id);
    this.#mismatchedSinceMs = new Map([...departed, ...idle].map((id) => [id, sinceMs(id)]));
    // If every share is a single partition, an idle instance has nothing to take.
    const unpaired = departed[idle.length] ?? (last.size < this.#count ? idle[departed.length] : undefined);
    const dueMs = unpaired === undefined ? nowMs : sinceMs(unpaired) + this.#delayMs;
    const isDelayed = last.size > 0 && dueMs > nowMs;
    const derive = (): Plan => {
      const failing = latestFailures(candidates);
      // If more have left than joined, or the reverse, to balance without replacing can save a move.
      const shares = replace(last, departed, isDelayed || unpaired === undefined ? idle : []);
      if (!isDelayed) balance(shares, candidates, failing, this.#count);
      passOnFailing(shares, candidates, failing);
      return new Map([...shares].filter(([, share]) => share.length > 0));
    };
    return { dueMs: isDelayed ? dueMs : Number.POSITIVE_INFINITY, derive };
  }
}

/** Gives the shares of departed instances to idle ones, as far as there are both. */
function replace(last: Plan, departed: readonly string[], idle: readonly string[]): Shares {
  return new Map([...last].map(([id, share]) => [idle[departed.indexOf(id)] ?? id, [...share]]));
}

/**
 * Makes the shares equal. The instances that have the most keep the remainder, which minimizes the moves. An avoided
 * instance gets nothing more, unless all are avoided. Failing partitions stay where they are and do not count, or this
 * would undo the moves of `passOnFailing`, and the plan would change without end.
 */
function balance(shares: Shares, candidates: readonly Candidate[], failing: Failures, count: number): void {
  const groups = new Map(
    candidates.map(({ id }) => [id, Map.groupBy(shares.get(id) ?? [], (each) => failing.has(each))]),
  );
  const shareOf = (id: string, isFailing = false): number[] => groups.get(id)?.get(isFailing) ?? [];
  const preferred = candidates.filter(({ isAvoided }) => !isAvoided);
  const takers = new Set((preferred.length > 0 ? preferred : candidates).map(({ id }) => id));
  const workingCount = count - candidates.flatMap(({ id }) => shareOf(id, true)).length;
  const keptMax = Math.ceil(workingCount / candidates.length);
  const kept = new Map(candidates.map(({ id }) => [id, takers.has(id) ? [] : shareOf(id).slice(0, keptMax)]));
  const total = workingCount - [...kept.values()].flat().length;
  const ranked = [...takers].sort((a, b) => shareOf(b).length - shareOf(a).length);
  const sizeAt = (rank: number): number => Math.floor(total / ranked.length) + Number(rank < total % ranked.length);
  for (const [rank, id] of ranked.entries()) kept.set(id, shareOf(id).slice(0, sizeAt(rank)));
  const taken = new Set([...kept].flatMap(([id, share]) => [...share, ...shareOf(id, true)]));
  const free = Array.from({ length: count }, (_, partition) => partition).filter((each) => !taken.has(each));
  for (const [rank, id] of ranked.entries()) kept.get(id)?.push(...free.splice(0, sizeAt(rank) - shareOf(id).length));
  shares.clear();
  for (const [id, share] of kept) shares.set(id, [...share, ...shareOf(id, true)]);
}

/**
 * Moves each partition whose latest failure was in its owner. It goes to the instance in which it has not failed, or
 * failed longest ago. Ties go to one that is not avoided, then to the smallest share, and then to the next after the
 * owner, so that every instance gets its turn.
 */
function passOnFailing(shares: Shares, candidates: readonly Candidate[], failing: Failures): void {
  const sizeOf = ({ id }: Candidate): number => shares.get(id)?.length ?? 0;
  for (const [index, owner] of candidates.entries()) {
    if (owner.failures.size === 0) continue;
    const others = [...candidates.slice(index + 1), ...candidates.slice(0, index)];
    const staying: number[] = [];
    for (const partition of shares.get(owner.id) ?? []) {
      const failuresIn = ({ failures }: Candidate): number => failures.get(partition) ?? 0;
      const compare = (a: Candidate, b: Candidate): number =>
        failuresIn(a) - failuresIn(b) || Number(a.isAvoided) - Number(b.isAvoided) || sizeOf(a) - sizeOf(b);
      const [next] = failuresIn(owner) === failing.get(partition) ? others.toSorted(compare) : [];
      if (next === undefined || failuresIn(next) === failuresIn(owner)) staying.push(partition);
      else shares.getOrInsert(next.id, []).push(partition);
    }
    shares.set(owner.id, staying);
  }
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
