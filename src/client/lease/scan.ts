/**
 * Lists all leases with their TTLs and keys, page by page. On a server without leasehold's List RPC, it fetches all ids
 * and then queries the leases individually, several at a time.
 */

import type { LeaseInfo as WireLease } from '../../proto/generated/messages.ts';
import type { ClientContext } from '../context.ts';
import { hasCode, invalidArgument } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import {
  concatBytes,
  type Duration,
  durationMs,
  hasPrefix,
  type KeyLike,
  toBytes,
  wireRange,
  withoutNamespace,
} from '../values.ts';

/** `timeout` applies to each page. */
export interface ScanLeasesOptions extends CallSettings {
  /** Only leases that have a key with this prefix. */
  readonly prefix?: KeyLike | undefined;
  /** Only leases whose remaining TTL is below this. */
  readonly leftBelow?: Duration | undefined;
  /** Only leases without keys. */
  readonly withoutKeys?: boolean | undefined;
  /** The maximum number of keys to list per lease, up to 100; 10 by default. */
  readonly keysMax?: number | undefined;
}

/** A lease of the cluster. */
export interface LeaseInfo {
  readonly id: bigint;
  /** Granted TTL in milliseconds. */
  readonly ttl: number;
  /** Remaining TTL in milliseconds. */
  readonly remaining: number;
  readonly keyCount: number;
  /** Some of its keys that match the prefix, sorted, without the client's namespace. */
  readonly keys: readonly Uint8Array[];
  /**
   * True if the lease is removed with its last key, as when created by `put` with `ttl`, or by `claim`. Always
   * false on etcd.
   */
  readonly withItsKeys: boolean;
}

const pageSize = 10_000n;
/** The number of concurrent TimeToLive requests on servers without the List RPC. */
const fallbackConcurrency = 32;
const empty = new Uint8Array();

export async function* scanLeases(
  context: ClientContext,
  { prefix, leftBelow, withoutKeys = false, keysMax = 10, ...settings }: ScanLeasesOptions,
): AsyncGenerator<LeaseInfo, void, undefined> {
  const { namespace } = context;
  if (!Number.isSafeInteger(keysMax) || keysMax < 1) {
    throw invalidArgument(`keysMax ${keysMax} is not a positive integer`);
  }
  const leftBelowMs = leftBelow === undefined ? 0n : BigInt(Math.ceil(durationMs(leftBelow, 'leftBelow')));
  const range = prefix === undefined ? { key: empty, rangeEnd: empty } : wireRange({ prefix }, namespace);
  const request = { ...range, leftBelowMs, withoutKeys, keysMax: BigInt(keysMax), limit: pageSize };
  let after = 0n;
  do {
    const page = await context.calls.callIfServed('leaseList', { ...request, after }, { kind: 'read' }, settings);
    if (page === undefined) {
      const keyPrefix = prefix === undefined ? undefined : concatBytes(namespace, toBytes(prefix));
      return yield* scanIndividually(context, after, { keyPrefix, ...request }, settings);
    }
    for (const lease of page.leases) yield toLeaseInfo(lease, namespace);
    after = page.next;
  } while (after !== 0n);
}

function toLeaseInfo(
  { id, grantedMs, leftMs, keyCount, keys, withItsKeys }: WireLease,
  namespace: Uint8Array,
): LeaseInfo {
  return {
    id,
    ttl: Number(grantedMs),
    remaining: Number(leftMs),
    keyCount: Number(keyCount),
    keys: keys.filter((key) => hasPrefix(key, namespace)).map((key) => withoutNamespace(key, namespace)),
    withItsKeys,
  };
}

interface LeaseFilter {
  /** If set, the lease must have a key with this prefix. */
  readonly keyPrefix: Uint8Array | undefined;
  readonly leftBelowMs: bigint;
  readonly withoutKeys: boolean;
  readonly keysMax: bigint;
}

/** The fallback for servers without the List RPC. TTLs are in whole seconds. */
async function* scanIndividually(
  context: ClientContext,
  after: bigint,
  { keyPrefix, leftBelowMs, withoutKeys, keysMax }: LeaseFilter,
  settings: CallSettings,
): AsyncGenerator<LeaseInfo, void, undefined> {
  const { leases } = await context.calls.call('leaseLeases', {}, { kind: 'read' }, settings);
  const ids = BigUint64Array.from(leases, ({ ID }) => BigInt.asUintN(64, ID)).sort();
  const remainingIds = ids.filter((id) => id > BigInt.asUintN(64, after));
  for (let from = 0; from < remainingIds.length; from += fallbackConcurrency) {
    const batch = Array.from(remainingIds.subarray(from, from + fallbackConcurrency), (id) => BigInt.asIntN(64, id));
    for (const lease of await Promise.all(batch.map((id) => fetchLease(context, id, settings)))) {
      if (lease === undefined || (leftBelowMs > 0n && lease.leftMs >= leftBelowMs)) continue;
      const keys = keyPrefix === undefined ? lease.keys : lease.keys.filter((key) => hasPrefix(key, keyPrefix));
      if (withoutKeys ? lease.keys.length > 0 : keyPrefix !== undefined && keys.length === 0) continue;
      yield toLeaseInfo({ ...lease, keys: keys.slice(0, Number(keysMax)) }, context.namespace);
    }
  }
}

/** Undefined if the lease is gone, or has a key that the user may not read. */
async function fetchLease(
  { calls }: ClientContext,
  id: bigint,
  settings: CallSettings,
): Promise<WireLease | undefined> {
  try {
    const request = { ID: id, keys: true };
    const { TTL, grantedTTL, keys } = await calls.call('leaseTimeToLive', request, { kind: 'read' }, settings);
    if (TTL < 0n) return undefined;
    return {
      id,
      grantedMs: grantedTTL * 1_000n,
      leftMs: TTL * 1_000n,
      keyCount: BigInt(keys.length),
      keys: keys.toSorted(Buffer.compare),
      withItsKeys: false,
    };
  } catch (error) {
    if (hasCode(error, 'permission_denied')) return undefined;
    throw error;
  }
}
