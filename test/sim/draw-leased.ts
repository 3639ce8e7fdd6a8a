/**
 * Draws txns with leases of their own, and what happens to such leases. On the busy keys they lose their last key within moments; on quiet
 * keys they live to be renewed, recorded and expired.
 */
import type { Prng } from '../../src/base/prng.ts';
import { drawRenewal, drawTtl } from './draw-ops.ts';
import { drawPut, slots } from './draw-puts.ts';
import { drawTxn } from './draw-txns.ts';
import type { Profile } from './profiles.ts';
import type { ClientOp, Op, TxnLease, TxnOf, TxnPart } from './schedule.ts';
import { quietKey } from './workload.ts';

/** Each has a quiet key and a lease slot. */
const places = 24;

export function drawLeased(prng: Prng, profile: Profile, members: number, untilMs: number): Op[] {
  const { leasedEveryMs } = profile;
  if (leasedEveryMs === undefined) return [];
  const ops: Op[] = [];
  const add = (atMs: number, op: ClientOp): void =>
    void ops.push({ atMs, client: prng.below(profile.clients), member: prng.below(members), op });
  for (let atMs = 100; atMs < untilMs; atMs += prng.between(0, 2 * leasedEveryMs)) {
    const place = prng.below(places);
    const isBusy = prng.chance(0.3);
    add(atMs, isBusy ? drawBusy(prng, profile) : drawQuiet(prng, profile, place));
    if (isBusy || prng.chance(0.6)) continue;
    // These meet the command while it is in the log, or just applied.
    add(atMs + prng.between(0, 20), { type: 'keepAlive', lease: slots + place });
    if (prng.chance(0.3)) add(atMs + prng.between(0, 5), drawQuiet(prng, profile, place));
  }
  return ops;
}

/** Any txn, which brings most of the leases that it names: ids that grants use too. */
function drawBusy(prng: Prng, profile: Profile): ClientOp {
  const txn = drawTxn(prng);
  const offered = [...new Set([...namedBy(txn), prng.below(slots)])].filter(() => prng.chance(0.8));
  return { type: 'leasedTxn', txn, leases: offered.map((lease) => drawLease(prng, profile, lease)) };
}

function namedBy(part: TxnPart): number[] {
  if (part.type === 'txn') return [...part.success, ...part.failure].flatMap(namedBy);
  return part.type === 'put' && part.lease >= 0 ? [part.lease] : [];
}

function drawQuiet(prng: Prng, profile: Profile, place: number): ClientOp {
  const next = (place + 1) % places;
  const [key, nextKey, lease, nextLease] = [quietKey(place), quietKey(next), slots + place, slots + next];
  const put = (key: number, lease: number) => ({ type: 'put', ...drawPut(prng, key), lease }) as const;
  const deletion = { type: 'delete', key, keyTo: -1, prevKv: false } as const;
  const dice = prng.below(100);
  if (dice < 10) return deletion;
  if (dice < 25) return put(key, prng.pick([-1, lease, nextLease]));
  // The lease is without a key in mid-command.
  if (dice < 35) return { type: 'txn', compares: [], success: [deletion, put(nextKey, lease)], failure: [] };
  if (dice < 45) return { type: prng.pick(['revoke', 'timeToLive'] as const), lease };
  const txn: TxnOf = {
    type: 'txn',
    compares: prng.chance(0.5) ? [{ target: 'version', result: 'equal', key, keyTo: -1, off: 0 }] : [],
    success: prng.chance(0.2) ? [put(key, lease), put(nextKey, lease)] : [put(key, lease)],
    failure: prng.chance(0.4) ? [put(key, nextLease)] : [],
  };
  return { type: 'leasedTxn', txn, leases: [lease, nextLease].map((each) => drawLease(prng, profile, each)) };
}

function drawLease(prng: Prng, profile: Profile, lease: number): TxnLease {
  const ttlMs = prng.chance(0.4) ? prng.between(100, 2_000) : drawTtl(prng, profile);
  return { lease, ttlMs, renewal: drawRenewal(prng, ttlMs) };
}
