/**
 * Minimizes a failing fault plan. It removes fault kinds, single faults, clients, operations and members, and then
 * halves durations and removes noise. A step is kept only if the *same* invariant is violated. Random streams are
 * independent, so the rest of the fault plan behaves as before.
 */
import { minimalNoise } from '../scenarios/fault-free.ts';
import type { Fault, FaultPlan, Noise, Op, Target } from './fault-plan.ts';

/** How a fault plan fails: which invariant, and when. */
export interface FailureSummary {
  readonly invariant: string;
  readonly atMs: number;
}

/** Runs a fault plan. Returns undefined if it passes. */
export type FaultPlanRunner = (plan: FaultPlan) => FailureSummary | undefined;

export interface ShrinkResult {
  readonly plan: FaultPlan;
  readonly failure: FailureSummary;
  readonly tries: number;
  /** Whether time ran out before the fault plan was minimal. */
  readonly timedOut: boolean;
}

/** Shrinks until nothing more can be removed, or until `outOfTime` returns true. */
export function shrink(
  plan: FaultPlan,
  failure: FailureSummary,
  attempt: FaultPlanRunner,
  outOfTime: () => boolean,
): ShrinkResult {
  const shrinker = new Shrinker(plan, failure, attempt, outOfTime);
  shrinker.run();
  return { plan: shrinker.best, failure: shrinker.failure, tries: shrinker.tries, timedOut: outOfTime() };
}

class Shrinker {
  best: FaultPlan;
  failure: FailureSummary;
  tries = 0;
  readonly #attempt: FaultPlanRunner;
  readonly #outOfTime: () => boolean;

  constructor(plan: FaultPlan, failure: FailureSummary, attempt: FaultPlanRunner, outOfTime: () => boolean) {
    this.best = plan;
    this.failure = failure;
    this.#attempt = attempt;
    this.#outOfTime = outOfTime;
  }

  run(): void {
    for (let before = ''; before !== this.#size() && !this.#outOfTime();) {
      before = this.#size();
      this.#cutAfterFailure();
      this.#removeKinds();
      this.#removeItems('faults');
      this.#removeClients();
      this.#removeItems('ops');
      this.#removeMembers();
      this.#shortenFaults();
      this.#removeNoise();
    }
  }

  #size(): string {
    const { faults, ops, members, faultsMs, noise } = this.best;
    return JSON.stringify([faults.length, ops.length, members, faultsMs, noise, faults.map(({ forMs }) => forMs)]);
  }

  /** Keeps a candidate if it fails in the same way. */
  #tryChange(change: Partial<FaultPlan>): boolean {
    if (this.#outOfTime()) return false;
    this.tries++;
    const candidate = { ...this.best, ...change };
    const failure = this.#attempt(candidate);
    if (failure?.invariant !== this.failure.invariant) return false;
    this.best = candidate;
    this.failure = failure;
    return true;
  }

  /** Drops everything after the failure, and ends the safety phase there. */
  #cutAfterFailure(): void {
    const { atMs } = this.failure;
    const early = <T extends { readonly atMs: number }>(items: readonly T[]): T[] =>
      items.filter((item) => item.atMs <= atMs);
    const { faults, ops, faultsMs } = this.best;
    const change = { faults: early(faults), ops: early(ops) };
    if (atMs < faultsMs && this.#tryChange({ ...change, faultsMs: Math.ceil(atMs) + 1 })) return;
    if (change.faults.length < faults.length || change.ops.length < ops.length) this.#tryChange(change);
  }

  #removeKinds(): void {
    for (const kind of new Set(this.best.faults.map((fault) => fault.kind))) {
      this.#tryChange({ faults: this.best.faults.filter((fault) => fault.kind !== kind) });
    }
  }

  #removeClients(): void {
    for (const client of new Set(this.best.ops.map((op) => op.client))) {
      this.#tryChange({ ops: this.best.ops.filter((op) => op.client !== client) });
    }
  }

  /** Delta debugging (ddmin): removes ever smaller parts of the list while the fault plan still fails. */
  #removeItems(list: 'faults' | 'ops'): void {
    let pieces = 2;
    while (this.best[list].length > 0 && !this.#outOfTime()) {
      const items: readonly (Fault | Op)[] = this.best[list];
      const length = Math.ceil(items.length / pieces);
      let removed = false;
      for (let end = items.length; end > 0 && !removed; end -= length) {
        const rest = [...items.slice(0, Math.max(0, end - length)), ...items.slice(end)];
        removed = this.#tryChange({ [list]: rest });
      }
      if (removed) pieces = Math.max(2, pieces - 1);
      else if (length <= 1) return;
      else pieces = Math.min(items.length, pieces * 2);
    }
  }

  #removeMembers(): void {
    for (const members of [3, 1]) {
      if (members >= this.best.members) continue;
      const exists = (target: Target): boolean =>
        typeof target === 'string' || !('member' in target) || target.member < members;
      const core = this.best.core.filter((member) => member < members);
      this.#tryChange({
        members,
        core: core.length > members / 2 ? core : Array.from({ length: members }, (_, i) => i),
        faults: this.best.faults.filter(({ target }) => exists(target)),
        ops: this.best.ops.map((op) => ({ ...op, member: op.member % members })),
      });
    }
  }

  /** Repeatedly halves the duration of each fault. */
  #shortenFaults(): void {
    for (let i = 0; i < this.best.faults.length; i++) {
      for (let fault = this.best.faults[i] as Fault; fault.forMs > 20; fault = this.best.faults[i] as Fault) {
        const faults = [...this.best.faults];
        faults[i] = { ...fault, forMs: Math.floor(fault.forMs / 2) };
        if (!this.#tryChange({ faults })) break;
      }
    }
  }

  #removeNoise(): void {
    for (const key of Object.keys(minimalNoise) as (keyof Noise)[]) {
      if (this.best.noise[key] !== minimalNoise[key]) {
        this.#tryChange({ noise: { ...this.best.noise, [key]: minimalNoise[key] } });
      }
    }
  }
}
