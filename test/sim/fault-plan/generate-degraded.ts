/**
 * Generates the faults of the `degraded` profile. In each episode one member fails partly or completely, and all others
 * stay healthy.
 */
import type { Prng } from '../../../src/base/prng.ts';
import type { FaultKind } from '../faults/kinds.ts';
import type { Fault } from './fault-plan.ts';

/** Before the first episode, the cluster starts and the sessions begin. */
const firstEpisodeMs = 5_000;
/** An episode moves the leader, waits, runs its fault for up to `faultMsMax`, and leaves time to recover. */
const episodeMs = 15_000;
const faultMsMax = 9_000;

type Effect = Pick<Fault, 'kind' | 'target' | 'params'>;

export function generateDegradedFaults(prng: Prng, members: number, faultsMs: number): Fault[] {
  const faults: Fault[] = [];
  for (let startMs = firstEpisodeMs; startMs < faultsMs; startMs += episodeMs) {
    const member = prng.below(members);
    if (prng.chance(0.5)) {
      faults.push({ atMs: startMs, kind: 'transfer', target: { role: 'leader' }, forMs: 0, params: { to: member } });
    }
    const atMs = startMs + prng.between(500, 2_000);
    const forMs = prng.chance(0.7) ? faultMsMax : prng.between(300, 4_000);
    for (const effect of generateEffects(prng, member, members, forMs)) faults.push({ ...effect, atMs, forMs });
  }
  return faults;
}

function generateEffects(prng: Prng, member: number, members: number, forMs: number): Effect[] {
  const at = (index: number, kind: FaultKind, params = {}): Effect => ({ kind, target: { member: index }, params });
  const peers = Array.from({ length: members }, (_, index) => index).filter((index) => index !== member);
  const directions = peers.flatMap((peer) => [[member, peer] as const, [peer, member] as const]);
  const links = (chance: number, kind: FaultKind, params = {}): Effect[] =>
    directions.filter(() => prng.chance(chance)).map(([from, to]) => at(from, kind, { ...params, to }));
  const delayMs = prng.between(50, 2_000);
  const onMs = prng.between(50, 400);
  return prng.pick([
    [at(member, 'crash')],
    [at(member, 'peersCut')],
    [at(member, 'deaf')],
    [at(member, 'mute')],
    [at(member, 'cutPair', { to: prng.pick(peers) })],
    links(0.5, 'cutLink'),
    links(1, 'lossyLink', { loss: 10 }),
    links(prng.pick([0.5, 1]), 'slowLink', { delayMs }),
    [at(member, 'slowDisk', { upToMs: delayMs })],
    [at(member, 'slowDisk', { atLeastMs: delayMs, upToMs: 1 })],
    [at(member, 'diskStall')],
    [at(member, 'stutter', { onMs, times: Math.floor(forMs / (1.5 * onMs)) })],
  ]);
}
