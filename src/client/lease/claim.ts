/** A key that belongs to the first process that puts it, for as long as that process lives. */
import { withFlags } from '../errors.ts';
import { bytesOf, type KeyLike, type ValueLike, wireKey } from '../values.ts';
import type { Lanes } from '../watch/lanes.ts';
import { Watch } from '../watch/watch.ts';
import { headerOf } from '../wire/codec.ts';
import { Lease, type LeaseOptions, type LeaseParts } from './lease.ts';
import type { LeasedTxns } from './leased-txn.ts';

/** The options of `client.lease`, except that the ID is always random and the TTL always `exact`. */
export type ClaimOptions = Omit<LeaseOptions, 'id' | 'exact'>;

/** Compare.EQUAL and Compare.CREATE on the wire. */
const [compareEqual, compareCreate] = [0, 1];

export async function claimKey(
  parts: LeaseParts & { readonly lanes: Lanes },
  txns: LeasedTxns,
  key: KeyLike,
  value: ValueLike,
  { ttl, label, ...settings }: ClaimOptions,
): Promise<Lease | undefined> {
  // The caller may reuse its buffer before the watch begins.
  const ownKey = Uint8Array.from(bytesOf(key));
  const wire = wireKey(ownKey, parts.core.namespace);
  const bytes = bytesOf(value);
  const txnWith = (lease: bigint) => ({
    compare: [{ key: wire, result: compareEqual, target: compareCreate, createRevision: 0n }],
    success: [{ requestPut: { key: wire, value: bytes, lease } }],
  });
  const { answer, granted } = await txns.run(ttl, txnWith, settings);
  if (!answer.succeeded) return undefined;
  const lease = new Lease(parts, granted, label);
  if (!lease.held()) throw withFlags(lease.signal.reason, { mayHaveApplied: true });
  void endWithKey(lease, parts.lanes, ownKey, headerOf(answer).revision);
  return lease;
}

/** Revokes the lease once the key is no longer under it. Renewals go on succeeding on etcd, and wherever the lease has other keys. */
async function endWithKey(lease: Lease, lanes: Lanes, key: KeyLike, revision: bigint): Promise<void> {
  try {
    for await (const event of new Watch(lanes, key, { from: revision + 1n, signal: lease.signal })) {
      if (event.type === 'progress') continue;
      const now = event.type === 'resync' ? event.items[0] : event.type === 'put' ? event.kv : undefined;
      if (now?.lease !== lease.id && lease.held()) await lease.revoke();
    }
  } catch {
    // The key may not be watched, or the client is closed. A lease that cannot be revoked runs out.
  }
}
