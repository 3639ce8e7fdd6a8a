/**
 * Generates txns that create their own leases, and operations on those leases. On busy keys, a lease soon loses its
 * last key. On quiet keys, it lives long enough to be renewed, checkpointed and expired.
 */
import type { Prng } from '../../../src/base/prng.ts';
import { quietKey } from '../clients/workload.ts';
import type { ClientOp, Op, TxnLease, TxnPart, TxnSpec } from './fault-plan.ts';
import { generateRenewal, generateTtl } from './generate-ops.ts';
import { generatePut, generateTxn, leaseSlots } from './generate-writes.ts';
import type { Profile } from './profiles.ts';

/** The number of quiet keys, each with its own lease slot. */
const quietKeyCount = 24;

export function generateLeasedOps(prng: Prng, profile: Profile, members: number, untilMs: number): Op[] {
  const { leasedEveryMs } = profile;
  if (leasedEveryMs === undefined) return [];
  const ops: Op[] = [];
  const add = (atMs: number, op: ClientOp): void =>
    void ops.push({ atMs, client: prng.below(profile.clients), member: prng.below(members), op });
  for (let atMs = 100; atMs < untilMs; atMs += prng.between(0, 2 * leasedEveryMs)) {
    const index = prng.below(quietKeyCount);
    const isBusy = prng.chance(0.3);
    add(atMs, isBusy ? generateBusyOp(prng, profile) : generateQuietOp(prng, profile, index));
    if (isBusy || prng.chance(0.6)) continue;
    // These race with the txn, while it is in the log or has just been applied.
    add(atMs + prng.between(0, 20), { type: 'keepAlive', lease: leaseSlots + index });
    if (prng.chance(0.3)) add(atMs + prng.between(0, 5), generateQuietOp(prng, profile, index));
  }
  return ops;
}

/** Generates a random txn that creates most of the leases it refers to. Ordinary grants use the same IDs. */
function generateBusyOp(prng: Prng, profile: Profile): ClientOp {
  const txn = generateTxn(prng);
  const offered = [...new Set([...referencedLeases(txn), prng.below(leaseSlots)])].filter(() => prng.chance(0.8));
  return { type: 'leasedTxn', txn, leases: offered.map((lease) => generateLease(prng, profile, lease)) };
}

function referencedLeases(part: TxnPart): number[] {
  if (part.type === 'txn') return [...part.success, ...part.failure].flatMap(referencedLeases);
  return part.type === 'put' && part.lease >= 0 ? [part.lease] : [];
}

function generateQuietOp(prng: Prng, profile: Profile, index: number): ClientOp {
  const next = (index + 1) % quietKeyCount;
  const [key, nextKey, lease, nextLease] = [quietKey(index), quietKey(next), leaseSlots + index, leaseSlots + next];
  const put = (key: number, lease: number) => ({ type: 'put', ...generatePut(prng, key), lease }) as const;
  const deletion = { type: 'delete', key, keyTo: -1, prevKv: false } as const;
  const roll = prng.below(100);
  if (roll < 10) return deletion;
  if (roll < 25) return put(key, prng.pick([-1, lease, nextLease]));
  // The lease has no key in the middle of this txn.
  if (roll < 35) return { type: 'txn', compares: [], success: [deletion, put(nextKey, lease)], failure: [] };
  if (roll < 45) return { type: prng.pick(['revoke', 'timeToLive'] as const), lease };
  const txn: TxnSpec = {
    type: 'txn',
    compares: prng.chance(0.5) ? [{ target: 'version', result: 'equal', key, keyTo: -1, off: 0 }] : [],
    success: prng.chance(0.2) ? [put(key, lease), put(nextKey, lease)] : [put(key, lease)],
    failure: prng.chance(0.4) ? [put(key, nextLease)] : [],
  };
  return { type: 'leasedTxn', txn, leases: [lease, nextLease].map((each) => generateLease(prng, profile, each)) };
}

function generateLease(prng: Prng, profile: Profile, lease: number): TxnLease {
  const ttlMs = prng.chance(0.4) ? prng.between(100, 2_000) : generateTtl(prng, profile);
  return { lease, ttlMs, renewal: generateRenewal(prng, ttlMs) };
}
