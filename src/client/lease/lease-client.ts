/**
 * The lease API of the client. `LeaseCalls` sends the unary RPCs, `Renewer` keeps leases alive, and `Lease` is the
 * user's handle.
 */
import { checkMethods } from '../arguments/check.ts';
import type { ClientContext } from '../context.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, type KeyLike, type LeaseIdLike, parseLeaseId, type ValueLike } from '../values.ts';
import { WatchStreamPool } from '../watch/stream-pool.ts';
import { type ClaimOptions, claimKey } from './claim.ts';
import { keepAlive, keepAliveOnce } from './keep-alive.ts';
import { createLease, type Lease, type LeaseOptions, type LeaseParts } from './lease.ts';
import { type Granted, type GrantOptions, LeaseCalls, type TimeToLive } from './lease-calls.ts';
import { LeasedTxns } from './leased-txn.ts';
import { Renewer } from './renewer.ts';
import { type LeaseInfo, type ScanLeasesOptions, scanLeases } from './scan.ts';
import type { Renewed } from './tracked-lease.ts';

/** The base class of `Client`, with its lease methods. */
export class LeaseClient {
  /** @internal */ readonly clientContext: ClientContext;
  readonly #leaseCalls: LeaseCalls;
  readonly #renewer: Renewer;
  /** @internal */ readonly leasedTxns: LeasedTxns;
  /** @internal */ readonly watchPool: WatchStreamPool;

  /** @internal */
  constructor(context: ClientContext) {
    this.clientContext = context;
    this.#leaseCalls = new LeaseCalls(context);
    this.#renewer = new Renewer(context);
    this.leasedTxns = new LeasedTxns(context, this.#leaseCalls);
    this.watchPool = new WatchStreamPool(context);
  }

  /** @internal The dependencies of a `Lease`. */
  get leaseParts(): LeaseParts {
    return { context: this.clientContext, calls: this.#leaseCalls, renewer: this.#renewer };
  }

  /** Grants a lease and keeps it alive until it is closed, revoked, detached or lost; see `Lease`. */
  lease(options: LeaseOptions): Promise<Lease> {
    return createLease(this.leaseParts, options);
  }

  /**
   * Creates a key under a new lease, which is kept alive until you close it or the process ends. Returns undefined if
   * the key already exists. Never retried if it may have been applied. If others delete or overwrite the key, the lease
   * is lost as `revoked`.
   * @example
   * await using job = await client.claim('job/7', 'host-3', { ttl: '10s' });
   * if (job !== undefined) await work({ signal: job.signal });
   */
  claim(key: KeyLike, value: ValueLike, options: ClaimOptions): Promise<Lease | undefined> {
    return claimKey({ ...this.leaseParts, watchPool: this.watchPool }, this.leasedTxns, key, value, options);
  }

  /** Grants a lease without keeping it alive; `lease` does both. */
  grant(ttl: Duration, options?: GrantOptions): Promise<Granted> {
    return this.#leaseCalls.grant(ttl, options);
  }

  /**
   * Keeps a lease alive while you iterate over the renewal responses. Loops over the same id share renewals, and a slow
   * loop receives only the latest response. The loop ends when a member reports that the lease is gone. It throws
   * `lease_not_found` if the lease did not exist, `timeout` if the first response is late, `lease_lost` if later
   * responses stop, `cancelled` or `closed`. `timeout` defaults to the client's, but at least 5 s.
   *
   * ```ts
   * for await (const { ttlMs } of client.keepAlive(id, { signal })) log.debug({ ttlMs });
   * ```
   */
  keepAlive(id: LeaseIdLike, settings: CallSettings = {}): AsyncIterable<Renewed> {
    return keepAlive(this.clientContext, this.#renewer, id, settings);
  }

  /** Renews a lease once. Rejects with `lease_not_found` if it is gone. */
  keepAliveOnce(id: LeaseIdLike, settings: CallSettings = {}): Promise<Renewed> {
    return keepAliveOnce(this.clientContext, this.#renewer, id, settings);
  }

  /**
   * Revokes a lease and deletes its keys. If the ID looks chosen, as one below 2^44 does, the request is not repeated
   * if it may have been applied, because the ID may have been granted again.
   */
  async revoke(id: LeaseIdLike, settings?: CallSettings): Promise<void> {
    const isAdministrative = !this.#leaseCalls.isGenerated(parseLeaseId(id));
    await this.#leaseCalls.revoke(id, settings, { isAdministrative });
  }

  /** Returns a lease's remaining TTL, and its keys if `keys` is true. A missing lease is no error: its `ttl` is -1. */
  timeToLive(id: LeaseIdLike, options?: CallSettings & { readonly keys?: boolean }): Promise<TimeToLive> {
    return this.#leaseCalls.timeToLive(id, options);
  }

  /** Lists the ids of all leases in the cluster, including those of other clients. */
  leases(settings?: CallSettings): Promise<readonly bigint[]> {
    return this.#leaseCalls.leases(settings);
  }

  /**
   * Iterates over all leases with their TTLs and keys, page by page, in order of unsigned id. A lease that exists
   * throughout the scan appears exactly once. On a server without the List RPC, such as etcd, this makes one request
   * per lease.
   * @example
   * for await (const { id, remaining, keys } of client.scanLeases({ prefix: 'workers/', leftBelow: '5s' }))
   *   log.warn({ id, remaining, keys: keys.map(String) }, 'expires soon');
   */
  scanLeases(options: ScanLeasesOptions = {}): AsyncGenerator<LeaseInfo, void, undefined> {
    return scanLeases(this.clientContext, options);
  }
}

checkMethods(LeaseClient.prototype, [
  'await client.lease({ ttl, id, exact, label, timeout, signal })',
  'await client.claim(key, value, { ttl, label, timeout, signal })',
  'await client.grant(ttl, { id, exact, timeout, signal }?)',
  'for await (const renewal of client.keepAlive(id, { timeout, signal }?))',
  'await client.keepAliveOnce(id, { timeout, signal }?)',
  'await client.revoke(id, { timeout, signal }?)',
  'await client.timeToLive(id, { keys, timeout, signal }?)',
  'await client.leases({ timeout, signal }?)',
  'for await (const lease of client.scanLeases({ prefix, leftBelow, withoutKeys, keysMax, timeout, signal }?))',
]);
