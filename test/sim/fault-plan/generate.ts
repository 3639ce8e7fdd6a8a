/**
 * Generates a fault plan from a seed and a profile. Each part uses its own random stream, so changing one generator
 * does not affect the others.
 */
import { appendBytesMax } from '../../../src/base/limits.ts';
import { Prng } from '../../../src/base/prng.ts';
import type { FaultPlan, Noise } from './fault-plan.ts';
import { generateDegradedFaults } from './generate-degraded.ts';
import { generateAuthChanges, generateBumps, generateFaults } from './generate-faults.ts';
import { generateLeasedOps } from './generate-leased-txns.ts';
import { generateLockOps } from './generate-locks.ts';
import { generateOps } from './generate-ops.ts';
import { getProfile, type Profile } from './profiles.ts';

/** How long the load continues after the faults. */
const loadMs = 10_000;
/** The last lock client starts this long before the load ends. */
const locksEndMs = 4_000;

export function generateFaultPlan(seed: bigint, profileName = 'usual'): FaultPlan {
  const profile = getProfile(profileName);
  const stream = (label: string): Prng => new Prng(seed, `draw ${label}`);
  const topology = stream('world');
  const members = topology.pick(profile.members);
  const { clients, faultsMs } = profile;
  const keyOps = generateOps(stream('ops'), profile, members, faultsMs + loadMs);
  const lockOps = generateLockOps(stream('locks'), profile, members, faultsMs + loadMs - locksEndMs);
  const leasedOps = generateLeasedOps(stream('leased'), profile, members, faultsMs + loadMs);
  const faults = [
    ...generateFaults(stream('faults'), profile, members),
    ...generateAuthChanges(stream('users'), profile, members),
    ...generateBumps(stream('bumps'), profile, members),
  ];
  const plan: FaultPlan = {
    format: 1,
    seed,
    profile: profileName,
    members,
    ...(profile.voters === undefined ? {} : { voters: topology.pick(profile.voters) }),
    clients,
    faultsMs,
    noise: generateNoise(stream('noise'), profile),
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    ops: [...keyOps, ...lockOps, ...leasedOps].sort((a, b) => a.atMs - b.atMs),
    core: generateCore(stream('core'), members),
  };
  return profile.sessions === undefined ? plan : withSessions(plan, profile.sessions, stream('degraded'));
}

/** A third of these runs have no other clients, because a slow disk goes unnoticed until something is written. */
function withSessions(plan: FaultPlan, sessions: number, prng: Prng): FaultPlan {
  const { members, faultsMs, noise, ops } = plan;
  return {
    ...plan,
    sessions,
    ops: prng.chance(1 / 3) ? [] : ops,
    faults: generateDegradedFaults(prng, members, faultsMs),
    noise: { ...noise, inOrder: true },
    core: Array.from({ length: members }, (_, index) => index),
  };
}

function generateNoise(prng: Prng, profile: Profile): Noise {
  const isNoisy = profile.noise > 0;
  const pickScaled = (values: readonly number[]): number => (isNoisy ? prng.pick(values) * profile.noise : 0);
  return {
    loss: pickScaled([0, 0, 0.005, 0.02, 0.1]),
    duplicate: pickScaled([0, 0, 0.02, 0.1, 0.3]),
    delayMsMin: 0.2,
    delayMsMax: isNoisy ? prng.pick([1, 1, 3, 10, 40]) : 1,
    inOrder: prng.chance(0.4),
    diskMsMin: 0.1,
    diskMsMax: isNoisy ? prng.pick([0.5, 1, 3, 10]) : 1,
    diskSlowChance: pickScaled([0, 0.005, 0.02]),
    diskSlowMsMax: 200,
    clockRateOff: profile.clockRateOff,
    clockDrift: prng.pick([0, 1, 2] as const),
    logTailEntriesMax: prng.pick(profile.logTails ?? [20, 100, 400, 10_000]),
    segmentBytes: prng.pick([16, 32, 64]) * 1024,
    appendBytesMax: prng.pick([200, 600, 4_000, appendBytesMax]),
    ...(profile.hasUnequalDelays === true && {
      memberDelays: Array.from({ length: Math.max(...profile.members) }, () => ({
        linkMs: prng.pick([0, 2, 10, 25]),
        diskMs: prng.pick([0, 0, 5, 30]),
      })),
    }),
  };
}

/** Picks a random set of members that is at least a quorum. */
function generateCore(prng: Prng, members: number): number[] {
  const core = Array.from({ length: members }, (_, i) => i);
  const quorum = Math.floor(members / 2) + 1;
  const size = prng.between(quorum, members);
  while (core.length > size) core.splice(prng.below(core.length), 1);
  return core;
}
