/**
 * Decides which instance should own which partitions. Each plan is derived from the last, so that only those partitions
 * move that must. A wrong plan can leave a partition without an owner, but cannot give it two.
 * Invariants: V19 (all partitions are owned, in equal shares), V20 (a faulty instance costs at most its share).
 */
import { type InstanceState, latestFailures } from '../listing/partition-keys.ts';
import { parseJson } from '../values.ts';

export interface Plan {
  /** The shares of the instances that have any, by instance ID. */
  readonly shares: ReadonlyMap<string, readonly number[]>;
  /** How much of the delay each share has used up in recent gaps, by instance ID. See `Planner`. */
  readonly waitedMs: ReadonlyMap<string, number>;
}

export const noPlan: Plan = { shares: new Map(), waitedMs: new Map() };

/** An instance that may be given partitions. */
export interface Candidate extends Pick<InstanceState, 'host' | 'isAvoided' | 'failures'> {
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

/** An instance that has a share although it has left, or none although it is present. */
interface Mismatch {
  readonly id: string;
  /** The delay counts from this time. */
  readonly sinceMs: number;
  /** Its host, unless another instance was there too. A successor on that host is its *restart*. */
  readonly host?: string | undefined;
}

/**
 * A successor can leave again at once. If each departure had the whole delay, a loop of them would keep a share
 * unowned. So a share has only what its earlier gaps have left of the delay, until it has been owned for a whole delay.
 *
 * After a scale-down, a deploy's first new instance takes the unowned share, and the next one to stop has no successor.
 * The gap would pass from share to share throughout the deploy, and the keys do not tell that from a deploy that stops
 * each instance first. So a gap counts for all shares, unless a restart ends it.
 *
 * A deploy replaces the planner too, so the plan stores what was used.
 */
export class Planner {
  readonly #count: number;
  readonly #delayMs: number;
  #mismatches = new Map<string, Mismatch>();
  #lastCandidates: readonly Candidate[] = [];
  /** The entries of the last plan's `waitedMs`, with the time at which each was first seen with that value. */
  #waits = new Map<string, { readonly waitedMs: number; readonly seenMs: number }>();

  constructor(count: number, delayMs: number) {
    this.#count = count;
    this.#delayMs = delayMs;
  }

  /**
   * The candidates are listed oldest first. Every instance calls this after each change, so that the delay does not
   * start again when another one takes over the planning.
   */
  observe(last: Plan, candidates: readonly Candidate[], nowMs: number): NextPlan {
    const carriedMs = this.#updateWaits(last, nowMs);
    const { departed, idle } = this.#updateMismatches(last, candidates, nowMs, carriedMs);
    const pairs = pair(departed, idle);
    const paired = new Set([...pairs].flat());
    const isUnpaired = (each: Mismatch): boolean => !paired.has(each);
    // If every share is a single partition, an idle instance has nothing to take.
    const unpaired = departed.find(isUnpaired) ?? (last.shares.size < this.#count ? idle.find(isUnpaired) : undefined);
    const dueMs = unpaired === undefined ? nowMs : unpaired.sinceMs + this.#delayMs;
    const isDelayed = last.shares.size > 0 && dueMs > nowMs;
    const derive = (): Plan => {
      const failing = latestFailures(candidates);
      // If more have left than joined, or the reverse, to balance without replacing can save a move.
      const isReplacing = isDelayed || unpaired === undefined;
      const successors = new Map(isReplacing ? [...pairs].map(([left, joined]) => [left.id, joined.id]) : []);
      const shares = new Map([...last.shares].map(([id, share]) => [successors.get(id) ?? id, [...share]]));
      if (!isDelayed) balance(shares, candidates, failing, this.#count);
      passOnFailing(shares, candidates, failing);
      for (const [id, share] of shares) if (share.length === 0) shares.delete(id);
      // The waits grow with the time, so the plan would change without end. They are noted only when a share passes on.
      const waits = pairs.size === 0 ? carriedMs : addGaps(carriedMs, departed, pairs, shares, nowMs);
      return { shares, waitedMs: new Map([...waits].filter(([id, ms]) => shares.has(id) && ms > 0)) };
    };
    return { dueMs: isDelayed ? dueMs : Number.POSITIVE_INFINITY, derive };
  }

  /** Returns the waits that still count: those that have changed within the delay. */
  #updateWaits(last: Plan, nowMs: number): Plan['waitedMs'] {
    const known = this.#waits;
    this.#waits = new Map();
    for (const [id, waitedMs] of last.waitedMs) {
      const wait = known.get(id);
      this.#waits.set(id, wait?.waitedMs === waitedMs ? wait : { waitedMs, seenMs: nowMs });
    }
    const recent = [...this.#waits].filter(([, { seenMs }]) => nowMs - seenMs < this.#delayMs);
    return new Map(recent.map(([id, { waitedMs }]) => [id, waitedMs]));
  }

  /** In both lists, the one that has waited longest comes first. */
  #updateMismatches(
    { shares }: Plan,
    candidates: readonly Candidate[],
    nowMs: number,
    carriedMs: Plan['waitedMs'],
  ): Record<'departed' | 'idle', readonly Mismatch[]> {
    const present = new Set(candidates.map(({ id }) => id));
    const toMismatch = (id: string, sinceMs: number, among: readonly Candidate[]): Mismatch =>
      this.#mismatches.get(id) ?? { id, sinceMs, host: findOwnHost(id, among) };
    const departed = [...shares.keys()]
      .filter((id) => !present.has(id))
      .map((id) => toMismatch(id, nowMs - (carriedMs.get(id) ?? 0), this.#lastCandidates))
      .sort((a, b) => a.sinceMs - b.sinceMs);
    const idle = candidates
      .filter(({ id, isAvoided }) => !shares.has(id) && !isAvoided)
      .map(({ id }) => toMismatch(id, nowMs, candidates));
    this.#mismatches = new Map([...departed, ...idle].map((each) => [each.id, each]));
    this.#lastCandidates = candidates;
    return { departed, idle };
  }
}

function findOwnHost(id: string, candidates: readonly Candidate[]): string | undefined {
  const host = candidates.find((each) => each.id === id)?.host;
  return candidates.some((each) => each.host === host && each.id !== id) ? undefined : host;
}

function isRestart(left: Mismatch, joined: Mismatch): boolean {
  return left.host !== undefined && left.host === joined.host;
}

/**
 * Chooses a successor for as many departed instances as possible: its restart, or else any idle one. Those that left
 * last go first, so that the delay of a share without a successor ends even while others are replaced.
 */
function pair(departed: readonly Mismatch[], idle: readonly Mismatch[]): ReadonlyMap<Mismatch, Mismatch> {
  const pairs = new Map<Mismatch, Mismatch>();
  const free = [...idle];
  for (const fits of [isRestart, () => true]) {
    for (const left of departed.toReversed()) {
      const index = pairs.has(left) ? -1 : free.findIndex((joined) => fits(left, joined));
      if (index >= 0) pairs.set(left, free.splice(index, 1)[0] as Mismatch);
    }
  }
  return pairs;
}

/** Each gap counts for its own share. One that ends with a successor other than a restart counts for all shares. */
function addGaps(
  carriedMs: Plan['waitedMs'],
  departed: readonly Mismatch[],
  pairs: ReadonlyMap<Mismatch, Mismatch>,
  shares: Shares,
  nowMs: number,
): Plan['waitedMs'] {
  const gapMs = ({ sinceMs }: Mismatch): number => Math.round(nowMs - sinceMs);
  const ownMs = new Map(departed.map((left) => [(pairs.get(left) ?? left).id, gapMs(left)]));
  const commonMs = Math.max(...[...pairs].map(([left, joined]) => (isRestart(left, joined) ? 0 : gapMs(left))));
  return new Map(shares.keys().map((id) => [id, Math.max(commonMs, ownMs.get(id) ?? carriedMs.get(id) ?? 0)]));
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
    const { shares, waitedMs } = parseJson(value) as { shares: Record<string, number[]>; waitedMs?: object };
    const listed = Object.values(shares).flatMap((share) => [...share]);
    const isComplete = listed.length === count && listed.sort((a, b) => a - b).every((each, index) => each === index);
    if (!isComplete) return undefined;
    return {
      shares: new Map(Object.entries(shares)),
      waitedMs: new Map(Object.entries(waitedMs ?? {}).filter(([, ms]) => Number.isSafeInteger(ms) && ms > 0)),
    };
  } catch {
    return undefined;
  }
}
