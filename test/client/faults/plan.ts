/**
 * Generates the plan of one round from its seed: the members, the contenders and the fault schedule. Everything else,
 * such as delays and tie-breaks, derives from the same seed.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { ResumeOrder, Way } from '../../../src/testing/test-cluster.ts';

/** What contenders compete for. `bare` is a key that is created under a lease if it is absent. */
export const kinds = ['bare', 'lock', 'election', 'semaphore', 'read-write'] as const;
export type Kind = (typeof kinds)[number];

/**
 * How a holder checks its hold before each write. `timer` uses a signal that it read once, which only a timer can
 * abort. `naive` measures the TTL from the receipt of the last response.
 */
export type CheckMethod = 'held' | 'guard' | 'signal' | 'timer' | 'naive';

export interface ContenderPlan {
  readonly ttlMs: number;
  readonly drift: number;
  readonly checkMethod: CheckMethod;
}

/** A contender's index, or the owner of the lock at the time of the fault. */
export type FaultTarget = number | 'owner';

export type Fault = { readonly atMs: number; readonly forMs: number } & (
  | { readonly kind: 'pause' | 'suspend'; readonly target: FaultTarget; readonly first: ResumeOrder }
  | { readonly kind: 'wall'; readonly target: FaultTarget; readonly byMs: number }
  | { readonly kind: 'cut'; readonly target: FaultTarget; readonly way: Way; readonly lost: boolean }
  | { readonly kind: 'slow'; readonly target: FaultTarget; readonly byMs: number }
  | { readonly kind: 'disconnect' | 'close' | 'kill'; readonly target: FaultTarget }
  | { readonly kind: 'leaderKilled' | 'leaderPaused' | 'leaderCut' }
);

export interface Plan {
  readonly seed: bigint;
  readonly kind: Kind;
  /** The limit, if the kind is `semaphore`. */
  readonly limit?: number;
  readonly members: 1 | 3;
  readonly memberDrifts: readonly number[];
  readonly contenders: readonly ContenderPlan[];
  readonly faults: readonly Fault[];
  /** The length of the fault injection phase. */
  readonly faultsMs: number;
}

/** Clock drifts: a typical value, and the maximum that the guarantees allow. */
const drifts = [0.001, 0.002] as const;

export interface PlanOptions {
  /** Only this kind. */
  readonly kind?: Kind | undefined;
  /** All holders are naive ones. */
  readonly naive?: boolean | undefined;
}

export function generatePlan(seed: bigint, { kind: only, naive = false }: PlanOptions = {}): Plan {
  const prng = new Prng(seed, 'mode');
  const sharedKind = prng.chance(0.4) ? prng.pick<Kind>(['semaphore', 'read-write']) : undefined;
  const kind = naive ? undefined : (only ?? sharedKind);
  const limit = prng.pick([1, 2, 2, 3]);
  if (kind === 'semaphore') return { ...generateRound(seed, { kind }, limit), limit };
  return generateRound(seed, { kind, naive }, kind === 'read-write' ? 2 : 0);
}

/** `extra` contenders keep a queue behind a lock that has several holders. */
function generateRound(seed: bigint, { kind, naive = false }: PlanOptions, extra: number): Plan {
  const prng = new Prng(seed, 'plan');
  if (!naive && prng.chance(0.08)) return generateBoundaryRound(seed, prng, kind);
  const members = prng.chance(0.2) ? 3 : 1;
  const drift = prng.pick(drifts);
  const randomDrift = (): number => drift * (prng.chance(0.5) ? prng.pick([-1, 1]) : 2 * prng.unit() - 1);
  const randomKind = prng.pick<Kind>(['lock', 'lock', 'bare', 'bare', 'election']);
  const checkMethods: readonly CheckMethod[] = naive ? ['naive'] : ['held', 'guard', 'signal', 'timer'];
  const contenders = Array.from({ length: prng.between(2, 4) + extra }, () => ({
    ttlMs: 1_000 * prng.pick([2, 2, 2, 2, 3, 3, 4, 6, 10]),
    drift: randomDrift(),
    checkMethod: prng.pick(checkMethods),
  }));
  // Only the wall clock reveals a suspension, so it is never set back on a contender that can be suspended.
  const canSuspend = contenders.map(() => prng.chance(0.5));
  const longestMs = Math.max(...contenders.map(({ ttlMs }) => ttlMs));
  const faultsMs = 8_000 + longestMs + prng.below(4_000);
  const faults: Fault[] = [];
  for (let atMs = 500 + prng.below(1_500); atMs < faultsMs; atMs += 300 + prng.below(2_500)) {
    faults.push(generateFault(prng, atMs, contenders, canSuspend));
  }
  const memberDrifts = Array.from({ length: members }, () => (drift === drifts[1] ? randomDrift() : 0));
  return { seed, kind: naive ? 'bare' : (kind ?? randomKind), members, memberDrifts, contenders, faults, faultsMs };
}

/**
 * Tests the safety margin and the start of the TTL: maximum drift, optionally slow responses, and then a partitioned
 * owner.
 */
function generateBoundaryRound(seed: bigint, prng: Prng, kind: Kind = prng.pick<Kind>(['lock', 'bare'])): Plan {
  const driftMax = drifts[1];
  const hasSlowResponses = prng.chance(0.6);
  const ttlMs = 1_000 * (hasSlowResponses ? prng.between(3, 6) : prng.between(10, 15));
  const checkMethods: readonly CheckMethod[] = ['held', 'guard', 'signal', 'timer'];
  const contenders = Array.from({ length: 2 }, () => ({
    ttlMs,
    drift: -driftMax,
    checkMethod: prng.pick(checkMethods),
  }));
  const cut = { kind: 'cut', target: 'owner', way: 'both', lost: true, forMs: Math.round(1.2 * ttlMs) } as const;
  const slow = { kind: 'slow', atMs: 1, forMs: 60_000, byMs: prng.between(150, 400) } as const;
  const faults: Fault[] = [{ ...cut, atMs: prng.between(1_000, 4_000) }];
  if (hasSlowResponses) faults.unshift({ ...slow, target: 0 }, { ...slow, target: 1 });
  return {
    seed,
    kind,
    members: 1,
    memberDrifts: [driftMax],
    contenders,
    faults,
    faultsMs: 4_000 + Math.round(1.3 * ttlMs),
  };
}

/** The relative frequency of each fault. */
const weights: readonly (readonly [Fault['kind'], number])[] = [
  ['pause', 8],
  ['suspend', 4],
  ['wall', 3],
  ['cut', 6],
  ['slow', 3],
  ['disconnect', 2],
  ['close', 1],
  ['kill', 0.5],
  ['leaderKilled', 2],
  ['leaderPaused', 1],
  ['leaderCut', 1],
];

function generateFault(
  prng: Prng,
  atMs: number,
  contenders: readonly ContenderPlan[],
  canSuspend: readonly boolean[],
): Fault {
  const target: FaultTarget = prng.chance(0.6) ? 'owner' : prng.below(contenders.length);
  const { ttlMs } = prng.pick(contenders);
  // The fault lasts a fraction of a TTL, about one TTL, or longer.
  const ttlFactor = prng.pick([0.05 + 0.6 * prng.unit(), 0.9 + 0.25 * prng.unit(), 1.1 + 1.2 * prng.unit()]);
  const forMs = Math.round(ttlMs * ttlFactor);
  const first = prng.pick<ResumeOrder>(['timers', 'messages']);
  const kind = pickFaultKind(prng);
  const base = { atMs, forMs };
  switch (kind) {
    case 'pause':
      return { ...base, kind, target, first };
    case 'suspend': {
      const suspendable = contenders.map((_, i) => i).filter((i) => canSuspend[i]);
      return suspendable.length === 0
        ? { ...base, kind: 'pause', target, first }
        : { ...base, kind, target: prng.pick(suspendable), first };
    }
    case 'wall': {
      const index = prng.below(contenders.length);
      const back = canSuspend[index] !== true && prng.chance(0.4);
      return { ...base, kind, target: index, byMs: back ? -forMs : forMs };
    }
    case 'cut':
      return {
        ...base,
        kind,
        target,
        way: prng.pick(['both', 'requests', 'answers'] as const),
        lost: prng.chance(0.3),
      };
    case 'slow':
      return { ...base, kind, target, byMs: prng.between(5, Math.round(ttlMs / 2)) };
    case 'disconnect':
    case 'close':
    case 'kill':
      return { ...base, kind, target };
    default:
      return { atMs, forMs: Math.min(forMs, 3_000), kind };
  }
}

function pickFaultKind(prng: Prng): Fault['kind'] {
  let remainingWeight = prng.unit() * weights.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [kind, weight] of weights) {
    remainingWeight -= weight;
    if (remainingWeight < 0) return kind;
  }
  return 'pause';
}
