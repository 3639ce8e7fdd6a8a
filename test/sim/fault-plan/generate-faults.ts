/**
 * Generates the faults of a run: the enabled kinds, their frequency, and each fault's target, duration and parameters.
 */
import type { Prng } from '../../../src/base/prng.ts';
import { joiningSteps } from '../cluster/join.ts';
import type { FaultKind } from '../faults/kinds.ts';
import type { Fault, Target } from './fault-plan.ts';
import type { Profile } from './profiles.ts';

/** The interval between faults is capped so that a run has about this many or more. */
const faultsMin = 40;
/** The Unix time in microseconds at which a run starts. */
export const startUnixUs = 1.8e15;

export function generateFaults(prng: Prng, profile: Profile, members: number): Fault[] {
  if (profile.faults.length === 0) return [];
  // Runs with few kinds test each in depth, and runs with many test their interactions.
  const kindChance = profile.kindChance * prng.pick([0.2, 0.5, 1, 1]);
  const chosen = profile.faults.filter(() => prng.chance(kindChance));
  const kinds = chosen.length === 0 ? profile.faults : chosen;
  // Half of the faults are of kinds without preconditions, so that enough take effect in every run.
  const unconditional = kinds.filter(isUnconditional);
  const reliable = unconditional.length > 0 ? unconditional : profile.faults.filter(isUnconditional);
  const everyMs = Math.min(prng.pick(profile.faultEveryMs), profile.faultsMs / faultsMin);
  // The typical duration of a fault in this run.
  const durationMs = prng.pick([300, 800, 2_000, 4_000]);
  const faults: Fault[] = [];
  for (let atMs = 500; atMs < profile.faultsMs; atMs += prng.between(1, 2 * everyMs - 1)) {
    faults.push(
      generateFault(
        prng,
        prng.pick(prng.chance(0.5) && reliable.length > 0 ? reliable : kinds),
        atMs,
        durationMs,
        members,
      ),
    );
  }
  return faults;
}

/** Generates user and role changes, independently of the other faults. */
export function generateAuthChanges(prng: Prng, { authChangeEveryMs, faultsMs }: Profile, members: number): Fault[] {
  const changes: Fault[] = [];
  if (authChangeEveryMs === undefined) return changes;
  for (let atMs = 500; atMs < faultsMs; atMs += prng.between(1, 2 * authChangeEveryMs)) {
    changes.push(generateFault(prng, 'authChange', atMs, 1, members));
  }
  return changes;
}

/**
 * Generates revision bumps, independently of the other faults. All members propose the first one as they start. It goes
 * to the Unix time in microseconds, or to just below a limit of 32-bit integers, which the run then crosses. Single
 * members propose the later ones.
 */
export function generateBumps(prng: Prng, { bumpEveryMs, faultsMs }: Profile, members: number): Fault[] {
  if (bumpEveryMs === undefined) return [];
  const bump = (atMs: number, target: Target, revision: number): Fault => ({
    atMs,
    kind: 'bump',
    target,
    forMs: 0,
    params: { revision },
  });
  const bumps = [bump(1, 'all', prng.pick([2 ** 31 - 50, 2 ** 32 - 50, startUnixUs, startUnixUs]))];
  for (let atMs = bumpEveryMs; atMs < faultsMs; atMs += prng.between(1, 2 * bumpEveryMs)) {
    bumps.push(bump(atMs, generateTarget(prng, 'bump', members), startUnixUs + atMs * 1_000));
  }
  return bumps;
}

function isUnconditional(kind: FaultKind): boolean {
  return !/^(wal|image|dir|crash.|diskError|streamCut)/.test(kind);
}

function generateFault(prng: Prng, kind: FaultKind, atMs: number, durationMs: number, members: number): Fault {
  return {
    atMs,
    kind,
    target: generateTarget(prng, kind, members),
    forMs: generateDuration(prng, kind, durationMs),
    params: generateParams(prng, kind, members),
  };
}

function generateTarget(prng: Prng, kind: FaultKind, members: number): Target {
  if (kind === 'transfer') return { role: 'leader' };
  const roll = prng.below(10);
  if (roll < 4) return { role: 'leader' };
  if (roll < 6) return { role: 'follower', nth: prng.below(members) };
  return { member: prng.below(members) };
}

function generateDuration(prng: Prng, kind: FaultKind, durationMs: number): number {
  switch (kind) {
    case 'diskStall':
      return prng.chance(0.1) ? prng.between(5_000, 30_000) : prng.between(200, 2 * durationMs);
    case 'rolling':
    case 'powerLoss':
      return prng.between(50, 1_500);
    case 'suspend':
    case 'stall':
    case 'stutter':
      return prng.between(50, 2 * durationMs);
    default:
      return prng.between(20, 2 * durationMs);
  }
}

function generateParams(prng: Prng, kind: FaultKind, members: number): Record<string, number> {
  const to = prng.below(members);
  switch (kind) {
    case 'cutLink':
    case 'cutPair':
    case 'reset':
    case 'halfOpen':
      return { to };
    case 'halves':
    case 'bridge':
      return { mask: prng.between(1, 2 ** members - 2) };
    case 'clientCut':
      return { client: prng.below(16) };
    case 'joinerCrash':
      return { step: prng.below(joiningSteps.length) };
    case 'lossy':
      return { loss: prng.between(0, 30), duplicate: prng.between(0, 50), delayMs: prng.pick([2, 50, 400]) };
    case 'lossyLink':
      return { to, loss: prng.between(5, 90), duplicate: prng.between(0, 50) };
    case 'slow':
      return { delayMs: prng.pick([20, 100, 600]) };
    case 'slowLink':
      return { to, delayMs: prng.pick([50, 300, 1_500]) };
    case 'swizzle':
      return { order: prng.below(120) };
    case 'lateData':
      return { to, delayMs: prng.pick([50, 500, 3_000]) };
    case 'suspend':
    case 'stall':
      return { order: prng.below(3) };
    case 'stutter':
      return { times: prng.between(2, 20), onMs: prng.between(20, 400) };
    case 'wallJump':
      return { byMs: prng.between(-36_000, 36_000) * 1_000 };
    case 'rateStep':
      return { off: prng.pick([-100, 0, 100]) };
    case 'crashBeforeTurn':
    case 'crashInTurn':
    case 'crashAfterTurn':
    case 'crashInWrite':
    case 'crashAfterSync':
      return { n: prng.between(1, 40) };
    case 'crashInImage':
    case 'crashAtRollover':
    case 'imageError':
      return { n: prng.between(1, 2) };
    case 'diskError':
      return { n: prng.between(1, 60) };
    case 'crashTwice':
      return { againMs: prng.pick([0, 5, 50, 400]) };
    case 'rolling':
      return { gapMs: prng.pick([0, 300, 2_000]) };
    case 'transfer':
      return { to: prng.between(-1, members - 1) };
    case 'slowDisk':
      return { upToMs: prng.pick([20, 100, 500]) };
    case 'addMember':
    case 'replaceMember':
    case 'changeTwice':
      return { to, learner: Number(prng.chance(0.2)) };
    case 'removeMember':
      return { to };
    case 'walFlip':
      return { latent: prng.below(2) };
    case 'imageLostSuffix':
      return { delayMs: prng.pick([0, 5, 500]) };
    case 'imageOld':
    case 'dirOld':
      return { ageMs: prng.pick([500, 3_000, 10_000]) };
    case 'slowApply':
      return { stepMs: prng.pick([10, 50, 500]) };
    case 'freeze':
      return { ms: prng.pick([0, 500, 3_000, 15_000]) };
    default:
      return {};
  }
}
