/** The calls of a client that concern leases. */
import type { Core } from '../core.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Duration, KeyLike, LeaseIdLike, ValueLike } from '../values.ts';
import { Lanes } from '../watch/lanes.ts';
import { type ClaimOptions, claimKey } from './claim.ts';
import { keepAlive, keepAliveOnce } from './keep-alive.ts';
import type { Renewed } from './kept.ts';
import { type Lease, type LeaseOptions, type LeaseParts, makeLease } from './lease.ts';
import { type Granted, type GrantOptions, LeaseCalls, type TimeToLive } from './lease-calls.ts';
import { LeasedTxns } from './leased-txn.ts';
import { Renewer } from './renewer.ts';
import { type LeaseInfo, type ScanLeasesOptions, scanLeases } from './scan.ts';

/** What `Client` has for leases. */
export class LeaseClient {
  /** @internal */ readonly core: Core;
  readonly #calls: LeaseCalls;
  readonly #renewer: Renewer;
  /** @internal */ readonly leasedTxns: LeasedTxns;
  /** @internal */ readonly lanes: Lanes;

  /** @internal */
  constructor(core: Core) {
    this.core = core;
    this.#calls = new LeaseCalls(core);
    this.#renewer = new Renewer(core);
    this.leasedTxns = new LeasedTxns(core, this.#calls);
    this.lanes = new Lanes(core);
  }

  /** @internal */
  get leaseParts(): LeaseParts {
    return { core: this.core, calls: this.#calls, renewer: this.#renewer };
  }

  /** Grants a lease and keeps it alive until it is closed, revoked, detached or lost; see `Lease`. */
  lease(options: LeaseOptions): Promise<Lease> {
    return makeLease(this.leaseParts, options);
  }

  /**
   * Creates a key under a new lease, which is kept alive until you close it or the process ends. Returns undefined if the key already
   * exists. Never retried if it may have been applied. If others delete or overwrite the key, the lease is lost as `revoked`.
   * @example
   * await using job = await client.claim('job/7', 'host-3', { ttl: '10s' });
   * if (job !== undefined) await work({ signal: job.signal });
   */
  claim(key: KeyLike, value: ValueLike, options: ClaimOptions): Promise<Lease | undefined> {
    return claimKey({ ...this.leaseParts, lanes: this.lanes }, this.leasedTxns, key, value, options);
  }

  /** Grants a lease without keeping it alive; `lease` does both. */
  grant(ttl: Duration, options?: GrantOptions): Promise<Granted> {
    return this.#calls.grant(ttl, options);
  }

  /**
   * Keeps a lease alive while you loop over the answers. Loops over the same id share its renewals, and a slow loop gets only the newest
   * answer. The loop ends when a member reports that the lease is gone. It throws `lease_not_found` if there was no such lease, `timeout`
   * if there is no first answer in time, `lease_lost` if later ones fail to come, `cancelled` or `closed`. `timeout` is by default the
   * client's, but at least 5 s.
   *
   * ```ts
   * for await (const { ttlMs } of client.keepAlive(id, { signal })) log.debug({ ttlMs });
   * ```
   */
  keepAlive(id: LeaseIdLike, settings: CallSettings = {}): AsyncIterable<Renewed> {
    return keepAlive(this.core, this.#renewer, id, settings);
  }

  /** Renews a lease once. Rejects with `lease_not_found` if it is gone. */
  keepAliveOnce(id: LeaseIdLike, settings: CallSettings = {}): Promise<Renewed> {
    return keepAliveOnce(this.core, this.#renewer, id, settings);
  }

  /** Ends a lease and deletes its keys. */
  revoke(id: LeaseIdLike, settings?: CallSettings): Promise<void> {
    return this.#calls.revoke(id, settings);
  }

  /** Remaining TTL of a lease, and its keys if `keys` is true. A lease that is gone has a `ttl` of -1 and causes no error. */
  timeToLive(id: LeaseIdLike, options?: CallSettings & { readonly keys?: boolean }): Promise<TimeToLive> {
    return this.#calls.timeToLive(id, options);
  }

  /** Ids of all leases in the cluster, of all clients. */
  leases(settings?: CallSettings): Promise<readonly bigint[]> {
    return this.#calls.leases(settings);
  }

  /**
   * All leases with their times and keys, read page by page, in the order of their ids as hexadecimal digits. A lease that lives from the
   * first page to the last is there once. With a server that has no such list (etcd), it is made of a call for each lease.
   * @example
   * for await (const { id, remaining, keys } of client.scanLeases({ prefix: 'workers/', leftBelow: '5s' }))
   *   log.warn({ id, remaining, keys: keys.map(String) }, 'ends soon');
   */
  scanLeases(options: ScanLeasesOptions = {}): AsyncGenerator<LeaseInfo, void, undefined> {
    return scanLeases(this.core, options);
  }
}
