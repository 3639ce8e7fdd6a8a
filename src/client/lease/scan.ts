/**
 * All leases with their times and keys, page by page. A server without leasehold's own list is asked for all ids, and then for each lease,
 * several at a time.
 */
import type { Core } from '../core.ts';
import { LeaseError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import {
  bytesOf,
  type Duration,
  durationMs,
  isWithin,
  joined,
  type KeyLike,
  wireRange,
  withoutNamespace,
} from '../values.ts';
import type { ListResponse, LeaseInfo as WireLease } from '../wire/messages.ts';

/** `timeout` applies to each page. */
export interface ScanLeasesOptions extends CallSettings {
  /** Only leases that have a key with this prefix. */
  readonly prefix?: KeyLike | undefined;
  /** Only leases with less time left. */
  readonly leftBelow?: Duration | undefined;
  /** Only leases without keys. */
  readonly withoutKeys?: boolean | undefined;
  /** Keys to list of each lease, up to 100; 10 by default. */
  readonly keysMax?: number | undefined;
}

/** A lease of the cluster. */
export interface LeaseInfo {
  readonly id: bigint;
  /** Granted TTL in milliseconds. */
  readonly ttl: number;
  /** Milliseconds left, unless it is renewed. */
  readonly remaining: number;
  readonly keyCount: number;
  /** Some of its keys that match the prefix, sorted, without the client's namespace. */
  readonly keys: readonly Uint8Array[];
  /** It ends with its last key: `put` with `ttl`, `claim` or `tryLock` made it. Never on etcd. */
  readonly withItsKeys: boolean;
}

const pageLeases = 10_000n;
/** Leases asked for at a time, where there is no list. */
const atOnce = 32;
const none = new Uint8Array();

export async function* scanLeases(
  core: Core,
  { prefix, leftBelow, withoutKeys = false, keysMax = 10, ...settings }: ScanLeasesOptions,
): AsyncGenerator<LeaseInfo, void, undefined> {
  const { namespace } = core;
  if (!Number.isSafeInteger(keysMax) || keysMax < 1)
    throw new LeaseError('invalid_argument', `keysMax ${keysMax} is not a positive whole number`);
  const leftBelowMs = leftBelow === undefined ? 0n : BigInt(Math.ceil(durationMs(leftBelow, 'leftBelow')));
  const range = prefix === undefined ? { key: none, rangeEnd: none } : wireRange({ prefix }, namespace);
  const request = { ...range, leftBelowMs, withoutKeys, keysMax: BigInt(keysMax), limit: pageLeases };
  let after = 0n;
  do {
    let page: Pick<ListResponse, 'leases' | 'next'>;
    try {
      page = await core.calls.call('leaseList', { ...request, after }, { kind: 'read' }, settings);
    } catch (error) {
      if (!(error instanceof LeaseError) || error.code !== 'unimplemented') throw error;
      const start = prefix === undefined ? undefined : joined(namespace, bytesOf(prefix));
      return yield* leasesOneByOne(core, after, { start, ...request }, settings);
    }
    for (const lease of page.leases) yield infoOf(lease, namespace);
    after = page.next;
  } while (after !== 0n);
}

function infoOf({ id, grantedMs, leftMs, keyCount, keys, withItsKeys }: WireLease, namespace: Uint8Array): LeaseInfo {
  return {
    id,
    ttl: Number(grantedMs),
    remaining: Number(leftMs),
    keyCount: Number(keyCount),
    keys: keys.filter((key) => isWithin(key, namespace)).map((key) => withoutNamespace(key, namespace)),
    withItsKeys,
  };
}

interface Wanted {
  /** How a key of the lease begins; undefined: it needs none. */
  readonly start: Uint8Array | undefined;
  readonly leftBelowMs: bigint;
  readonly withoutKeys: boolean;
  readonly keysMax: bigint;
}

/** The same list as a server without it can give it: in whole seconds. */
async function* leasesOneByOne(
  core: Core,
  after: bigint,
  { start, leftBelowMs, withoutKeys, keysMax }: Wanted,
  settings: CallSettings,
): AsyncGenerator<LeaseInfo, void, undefined> {
  const { leases } = await core.calls.call('leaseLeases', {}, { kind: 'read' }, settings);
  const ids = BigUint64Array.from(leases, ({ ID }) => BigInt.asUintN(64, ID)).sort();
  const left = ids.filter((id) => id > BigInt.asUintN(64, after));
  for (let from = 0; from < left.length; from += atOnce) {
    const some = Array.from(left.subarray(from, from + atOnce), (id) => BigInt.asIntN(64, id));
    for (const told of await Promise.all(some.map((id) => askedFor(core, id, settings)))) {
      if (told === undefined || (leftBelowMs > 0n && told.leftMs >= leftBelowMs)) continue;
      const keys = start === undefined ? told.keys : told.keys.filter((key) => isWithin(key, start));
      if (withoutKeys ? told.keys.length > 0 : start !== undefined && keys.length === 0) continue;
      yield infoOf({ ...told, keys: keys.slice(0, Number(keysMax)) }, core.namespace);
    }
  }
}

/** Undefined if the lease is gone, or has a key that the user may not read. */
async function askedFor({ calls }: Core, id: bigint, settings: CallSettings): Promise<WireLease | undefined> {
  try {
    const { TTL, grantedTTL, keys } = await calls.call(
      'leaseTimeToLive',
      { ID: id, keys: true },
      { kind: 'read' },
      settings,
    );
    if (TTL < 0n) return undefined;
    const sorted = [...keys].sort(compareBytes);
    return {
      id,
      grantedMs: grantedTTL * 1_000n,
      leftMs: TTL * 1_000n,
      keyCount: BigInt(keys.length),
      keys: sorted,
      withItsKeys: false,
    };
  } catch (error) {
    if (error instanceof LeaseError && error.code === 'permission_denied') return undefined;
    throw error;
  }
}

function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const at = a.findIndex((byte, i) => byte !== b[i]);
  return at < 0 ? a.length - b.length : (a[at] as number) - (b[at] ?? -1);
}
