/** Generates client operations: a dense mix on a few keys and lease slots, so that they conflict. */
import type { Prng } from '../../../src/base/prng.ts';
import { keyCount } from '../clients/workload.ts';
import type { ClientOp, KeyRange, Op, Renewal } from './fault-plan.ts';
import { generatePut, generateTxn, leaseSlots } from './generate-writes.ts';
import type { Profile } from './profiles.ts';

export function generateOps(prng: Prng, profile: Profile, members: number, untilMs: number): Op[] {
  const ops: Op[] = [];
  const everyMs = 1_000 / profile.opsPerSecond;
  // Each client has a preferred member.
  const preferred = Array.from({ length: profile.clients }, () => prng.below(members));
  for (let atMs = 100; atMs < untilMs; atMs += 2 * everyMs * prng.unit()) {
    const client = prng.below(profile.clients);
    const member = prng.chance(0.5) ? (preferred[client] as number) : prng.below(members);
    const op = prng.chance(profile.leaseShare) ? generateLeaseOp(prng, profile) : generateKeyOp(prng);
    ops.push({ atMs: Math.round(atMs * 1_000) / 1_000, client, member, op });
  }
  return ops;
}

function generateLeaseOp(prng: Prng, profile: Profile): ClientOp {
  const lease = prng.below(leaseSlots);
  const roll = prng.below(100);
  if (roll < 45) {
    const ttlMs = generateTtl(prng, profile);
    return { type: 'grant', lease, ttlMs, serverId: prng.chance(0.3), renewal: generateRenewal(prng, ttlMs) };
  }
  if (roll < 65) return { type: 'keepAlive', lease };
  if (roll < 80) return { type: 'timeToLive', lease };
  return { type: 'revoke', lease };
}

/** TTLs range from 300 ms to more than 2^31 ms. */
export function generateTtl(prng: Prng, profile: Profile): number {
  const roll = prng.below(100);
  if (roll < 4) return prng.pick([2_147_483_647, 2_147_483_648, 2_500_000_000, 9_000_000_000_000]);
  if (profile.ttls === 'long') return roll < 80 ? prng.between(8_000, 60_000) : prng.between(60_000, 300_000);
  if (roll < 12) return prng.between(300, 999);
  if (roll < 20) return prng.between(12_000, 60_000);
  return prng.between(1_000, 12_000);
}

/** Healthy holders renew after a third of the TTL. Faulty ones stop, pause or send duplicates. */
export function generateRenewal(prng: Prng, ttlMs: number): Renewal {
  const everyMs = Math.max(100, Math.min(ttlMs / 3, 20_000));
  const roll = prng.below(100);
  if (roll < 35) return { everyMs: 0, times: 0, pauseAfter: 0, pauseMs: 0, twice: false };
  const times = prng.between(1, Math.min(30, Math.ceil(15_000 / everyMs)));
  if (roll < 75) return { everyMs, times, pauseAfter: 0, pauseMs: 0, twice: prng.chance(0.15) };
  // The pause is close to the remaining TTL, so some renewals are too late.
  const pauseMs = everyMs * prng.pick([1.5, 1.9, 2, 2.1, 4]);
  return { everyMs, times, pauseAfter: prng.between(1, 4), pauseMs, twice: prng.chance(0.15) };
}

function generateKeyOp(prng: Prng): ClientOp {
  const roll = prng.below(100);
  if (roll < 42) return { type: 'put', ...generatePut(prng, prng.below(keyCount)) };
  if (roll < 54) return { type: 'delete', ...generateKeys(prng), prevKv: prng.chance(0.3) };
  if (roll < 80) return { type: 'range', ...generateRange(prng), serializable: prng.chance(0.35) };
  if (roll < 96) return generateTxn(prng);
  if (roll < 97) return { type: 'compact', back: prng.pick([0, 1, 3, 10, 30, 100, 300, -2]) };
  return {
    type: 'watch',
    ...generateKeys(prng),
    back: prng.pick([0, 0, 1, 5, 50, 500, -3]),
    prevKv: prng.chance(0.5),
    noPut: prng.chance(0.1),
    noDelete: prng.chance(0.1),
    slowMs: prng.pick([0, 1, 20, 500, 4_000]),
    moveMs: prng.pick([0, 0, 700, 3_000]),
    forMs: prng.between(2_000, 20_000),
  };
}

/** Mostly one key, sometimes a few, sometimes all. */
function generateKeys(prng: Prng): { readonly key: number; readonly keyTo: number } {
  const key = prng.below(keyCount);
  const roll = prng.below(10);
  if (roll < 7) return { key, keyTo: -1 };
  return roll < 9 ? { key, keyTo: prng.between(key + 1, keyCount) } : { key: 0, keyTo: keyCount };
}

function generateRange(prng: Prng): KeyRange {
  return { ...generateKeys(prng), back: prng.pick([0, 0, 0, 1, 10, 100, 100]), limit: prng.pick([0, 0, 0, 1, 3]) };
}
