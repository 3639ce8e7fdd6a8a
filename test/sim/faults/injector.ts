/**
 * Injects the faults of a fault plan: resolves their targets, starts and ends them, and heals the cluster for the
 * liveness phase. The other files in this folder implement the fault kinds.
 */
import { Prng } from '../../../src/base/prng.ts';
import type { SimMember } from '../cluster/member.ts';
import type { Fault } from '../fault-plan/fault-plan.ts';
import type { Simulation } from '../simulation.ts';
import { authFaults } from './auth.ts';
import { diskFaults } from './disk.ts';
import { hostFaults } from './host.ts';
import type { FaultKind } from './kinds.ts';
import { leaseFaults } from './leases.ts';
import { memberFaults } from './membership.ts';
import { stateFaults } from './memory.ts';
import { networkFaults } from './network.ts';
import { recoveryFaults } from './recovery.ts';

/** The context in which one fault is applied to one member. */
export interface FaultContext {
  readonly sim: Simulation;
  readonly fault: Fault;
  readonly member: SimMember;
  /** A random stream for this fault only. */
  readonly prng: Prng;
  param(name: string, defaultValue: number): number;
  /** The member that `params.to` selects, or the next one if that is the target. */
  readonly other: SimMember;
  /** Records that the fault took effect. */
  markInjected(): void;
  /** Runs `action` after `delayMs`, unless the cluster is healed first. */
  later(delayMs: number, action: () => void): void;
  /** Runs `undo` after `forMs`, unless the cluster is healed first. */
  finally(undo: () => void): void;
}

/** Handlers by fault kind. Each calls `markInjected` when its fault takes effect. */
export type FaultHandlers<Kind extends FaultKind> = Readonly<Record<Kind, (context: FaultContext) => void>>;

const handlers: Readonly<Record<FaultKind, (context: FaultContext) => void>> = {
  ...networkFaults,
  ...hostFaults,
  ...diskFaults,
  ...stateFaults,
  ...memberFaults,
  ...authFaults,
  ...leaseFaults,
  ...recoveryFaults,
};

export class FaultInjector {
  readonly counts = new Map<FaultKind, number>();
  count = 0;
  readonly #sim: Simulation;
  #next = 0;
  #healed = false;

  constructor(sim: Simulation) {
    this.#sim = sim;
    this.#scheduleNext();
  }

  /** Injects the fault now, regardless of `atMs`. */
  inject(fault: Fault): void {
    const sim = this.#sim;
    if (this.#healed) return;
    const prng = new Prng(sim.plan.seed, `fault ${fault.kind} ${fault.atMs}`);
    for (const member of this.#targets(fault)) this.#injectInto(fault, member, prng);
  }

  /** Ends the safety phase. Members outside the core stay down or partitioned. */
  heal(core: readonly SimMember[]): void {
    const sim = this.#sim;
    this.#healed = true;
    sim.healed = true;
    sim.network.heal();
    for (const member of sim.members) {
      member.diskStalledUntilMs = 0;
      member.diskSlowMs = 0;
      member.applyStepMs = 0;
      member.failpoints.clear();
      if (core.includes(member)) {
        member.resume();
        member.enqueue({ type: 'diskSpace', freeBytes: 2 ** 40, reserveBytes: 1 });
        member.start();
      } else if (member.prng.chance(0.5)) {
        member.staysDown = true;
        member.crash();
      } else sim.network.cutOff(member.index);
    }
  }

  #scheduleNext(): void {
    const { plan, timeline } = this.#sim;
    const fault = plan.faults[this.#next];
    if (fault === undefined) return;
    timeline.after(fault.atMs - timeline.nowMs, () => {
      this.#next++;
      this.inject(fault);
      this.#scheduleNext();
    });
  }

  #targets({ target }: Fault): readonly SimMember[] {
    const { members, leader } = this.#sim;
    if (target === 'all') return members;
    if ('member' in target) return [members[target.member % members.length] as SimMember];
    const lead = leader ?? (members[0] as SimMember);
    if (target.role === 'leader') return [lead];
    return [members[(lead.index + 1 + (target.nth % Math.max(1, members.length - 1))) % members.length] as SimMember];
  }

  #injectInto(fault: Fault, member: SimMember, prng: Prng): void {
    const sim = this.#sim;
    const { members, observer, timeline } = sim;
    const to = (fault.params['to'] ?? 0) % members.length;
    const other = members[to === member.index ? (to + 1) % members.length : to] as SimMember;
    handlers[fault.kind]({
      sim,
      fault,
      member,
      prng,
      other,
      param: (name, defaultValue) => fault.params[name] ?? defaultValue,
      markInjected: () => {
        this.count++;
        this.counts.set(fault.kind, (this.counts.get(fault.kind) ?? 0) + 1);
        timeline.mix(fault.kind.length * 131 + member.index);
        sim.trace?.(member.index, `FAULT ${fault.kind} for ${fault.forMs} ms ${JSON.stringify(fault.params)}`);
        observer.fault(fault, false, timeline.nowMs);
      },
      later: (delayMs, action) =>
        timeline.after(delayMs, () => {
          if (!this.#healed) action();
        }),
      finally: (undo) =>
        timeline.after(fault.forMs, () => {
          if (this.#healed) return;
          undo();
          sim.trace?.(member.index, `over: ${fault.kind}`);
          observer.fault(fault, true, timeline.nowMs);
        }),
    });
  }
}
