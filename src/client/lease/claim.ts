/** Implements `client.claim`: the first process to create a key owns it for as long as it renews the lease. */
import { withFlags } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import { type KeyLike, toBytes, type ValueLike, wireKey } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Watch } from '../watch/watch.ts';
import { getHeader } from '../wire/codec.ts';
import { Lease, type LeaseOptions, type LeaseParts } from './lease.ts';
import type { LeasedTxns } from './leased-txn.ts';

/** The options of `client.lease`, except that the ID is always random and the TTL always `exact`. */
export type ClaimOptions = Omit<LeaseOptions, 'id' | 'exact'>;

export async function claimKey(
  parts: LeaseParts & { readonly watchPool: WatchStreamPool },
  txns: LeasedTxns,
  key: KeyLike,
  value: ValueLike,
  { ttl, label, ...settings }: ClaimOptions,
): Promise<Lease | undefined> {
  // The caller may reuse its buffer before the watch begins.
  const keyCopy = Uint8Array.from(toBytes(key));
  const fullKey = wireKey(keyCopy, parts.context.namespace);
  const bytes = toBytes(value);
  const buildTxn = (lease: bigint) => ({
    compare: [keyHas(fullKey, 'createRevision', 0n)],
    success: [{ requestPut: { key: fullKey, value: bytes, lease } }],
  });
  const { response, granted } = await txns.run(ttl, buildTxn, settings);
  if (!response.succeeded) return undefined;
  const lease = new Lease(parts, granted, label);
  if (!lease.held()) throw withFlags(lease.signal.reason, { mayHaveApplied: true });
  void revokeWhenKeyLost(lease, parts.watchPool, keyCopy, getHeader(response).revision);
  return lease;
}

/**
 * Revokes the lease once the key is no longer attached to it. On leasehold a claim's lease is key-bound, but renewals
 * alone would not reveal the loss on etcd, or if the lease has other keys.
 */
async function revokeWhenKeyLost(
  lease: Lease,
  watchPool: WatchStreamPool,
  key: KeyLike,
  revision: bigint,
): Promise<void> {
  try {
    for await (const event of new Watch(watchPool, key, { from: revision + 1n, signal: lease.signal })) {
      if (event.type === 'progress') continue;
      const current = event.type === 'resync' ? event.items[0] : event.type === 'put' ? event.kv : undefined;
      if (current?.lease !== lease.id && lease.held()) await lease.revoke();
    }
  } catch {
    // The watch is not permitted, or the client is closed. A lease that cannot be revoked expires.
  }
}
