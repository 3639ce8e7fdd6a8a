/**
 * Creates a simulation for scripted tests, with all checks enabled and no random faults. A test acts through
 * `sim.faults.inject` and `sim.clients.call`, and advances time with `sim.run`.
 */

import { appendBytesMax } from '../../../src/base/limits.ts';
import type { FaultPlan, Noise } from '../fault-plan/fault-plan.ts';
import { allChecks } from '../run.ts';
import { Simulation } from '../simulation.ts';

export const minimalNoise: Noise = {
  loss: 0,
  duplicate: 0,
  delayMsMin: 0.2,
  delayMsMax: 1,
  inOrder: false,
  diskMsMin: 0.1,
  diskMsMax: 1,
  diskSlowChance: 0,
  diskSlowMsMax: 0,
  clockRateOff: 1 / 500,
  clockDrift: 0,
  logTailEntriesMax: 10_000,
  segmentBytes: 64 * 1024,
  appendBytesMax,
};

export function emptyFaultPlan(seed: bigint, members: number, noise: Partial<Noise> = {}): FaultPlan {
  return {
    format: 1,
    seed,
    profile: 'script',
    members,
    clients: 2,
    faultsMs: 0,
    noise: { ...minimalNoise, ...noise },
    faults: [],
    ops: [],
    core: Array.from({ length: members }, (_, i) => i),
  };
}

/** Returns a simulation at time 0, whose members have just started. */
export function createFaultFreeSim(seed: bigint, members: number, noise: Partial<Noise> = {}): Simulation {
  return new Simulation(emptyFaultPlan(seed, members, noise), { observe: allChecks });
}
