/**
 * Generates lock clients. Each queue is used for a few seconds, so it has enough candidates for contention, but few
 * enough for the linearizability search.
 */
import type { Prng } from '../../../src/base/prng.ts';
import type { Op } from './fault-plan.ts';
import type { Profile } from './profiles.ts';

const everyMs = 1_200;
const queueMs = 7_000;

export function generateLockOps(prng: Prng, profile: Profile, members: number, untilMs: number): Op[] {
  const ops: Op[] = [];
  for (let atMs = 1_000; atMs < untilMs; atMs += 2 * everyMs * prng.unit()) {
    const isFaulty = prng.chance(0.4);
    // A faulty client stops renewing while it waits or holds the lock, and keeps acting as the holder.
    const ttlMs = isFaulty ? prng.between(800, 2_000) : prng.between(800, 4_000);
    const holdMs = isFaulty ? prng.between(2_000, 9_000) : prng.between(100, 2_000);
    ops.push({
      atMs: Math.round(atMs * 1_000) / 1_000,
      client: prng.below(profile.clients),
      member: prng.below(members),
      op: {
        type: 'lock',
        session: ops.length,
        queue: Math.floor(atMs / queueMs),
        ttlMs,
        renewals: isFaulty ? prng.below(5) : 40,
        waitMs: prng.pick([1_500, 4_000, 8_000]),
        holdMs,
        writes: isFaulty ? prng.between(4, 12) : prng.between(0, 6),
        leaves: prng.pick(['leaves', 'leaves', 'early', 'revokes', 'forgets'] as const),
      },
    });
  }
  return ops;
}
