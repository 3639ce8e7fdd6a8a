/**
 * Supplies the lease of a registration (a key that is put again whenever it is lost): a session's lease, or dedicated leases that are
 * replaced when lost. Lost leases are remembered until they are revoked, because the key may still be attached to one of them.
 */

import { backoffMs } from '../backoff.ts';
import { type Clock, sleep } from '../clock.ts';
import { createLease, type Lease, type LeaseContext } from '../lease/lease.ts';
import type { Session } from '../lock/session.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Duration, KeyLike } from '../values.ts';

export interface LeaseSource {
  /** Returns a held lease. Rejects if none is available. */
  lease(settings: CallSettings): Promise<Lease>;
  /** Reports that the cluster does not have the lease last returned. Returns true if another should be tried immediately. */
  onLeaseNotFound(): boolean;
  /** Reports that the lease last returned need not be renewed, because another client has the key. */
  detach(): void;
  /** Whether a key under that lease belongs to this registration. */
  owns(lease: bigint): boolean;
  /** Reports that the key is put, so that earlier leases can be revoked. */
  onRegistered(): void;
  /** True if no further lease will follow. */
  readonly exhausted: boolean;
  /** Deletes the key, directly or by revoking its lease. `key` is undefined if no put was attempted. Never rejects. */
  release(key: KeyLike | undefined): Promise<void>;
}

/** Maximum number of lost leases to remember. */
const formerIdsMax = 8;

class DedicatedLeaseSource implements LeaseSource {
  readonly exhausted = false;
  readonly #context: LeaseContext;
  readonly #ttl: Duration;
  /** Earlier leases that have not been revoked yet, newest last. */
  #formerIds: bigint[] = [];
  #lease: Lease | undefined;
  #isNewlyGranted = false;

  constructor(context: LeaseContext, ttl: Duration) {
    this.#context = context;
    this.#ttl = ttl;
  }

  async lease(settings: CallSettings): Promise<Lease> {
    if (this.#lease?.held() !== true) this.detach();
    this.#isNewlyGranted = this.#lease === undefined;
    this.#lease ??= await createLease(this.#context, { ...settings, ttl: this.#ttl });
    return this.#lease;
  }

  /**
   * If the lease was reused, its revocation or expiry may be why the key was lost, so a new one is tried at once. If it was just granted,
   * the error is unexpected and is passed on.
   */
  onLeaseNotFound(): boolean {
    this.detach();
    return !this.#isNewlyGranted;
  }

  detach(): void {
    if (this.#lease === undefined) return;
    this.#formerIds = [...this.#formerIds, this.#lease.id].slice(-formerIdsMax);
    void this.#lease.detach();
    this.#lease = undefined;
  }

  owns(lease: bigint): boolean {
    return lease === this.#lease?.id || this.#formerIds.includes(lease);
  }

  onRegistered(): void {
    void this.#revokeFormer();
  }

  async release(): Promise<void> {
    this.detach();
    await this.#revokeFormer();
  }

  async #revokeFormer(): Promise<void> {
    await Promise.all(this.#formerIds.splice(0).map((id) => this.#context.calls.revoke(id).catch(() => {})));
  }
}

class SessionLeaseSource implements LeaseSource {
  readonly #clock: Clock;
  readonly #lease: Lease;

  constructor({ core }: LeaseContext, { lease }: Session) {
    this.#clock = core.clock;
    this.#lease = lease;
  }

  get exhausted(): boolean {
    return !this.#lease.held();
  }

  async lease(): Promise<Lease> {
    if (this.exhausted) throw this.#lease.signal.reason;
    return this.#lease;
  }

  /** The session's next renewal will detect the loss. */
  onLeaseNotFound(): boolean {
    return false;
  }

  detach(): void {}

  owns(lease: bigint): boolean {
    return lease === this.#lease.id;
  }

  onRegistered(): void {}

  /** Deletes only this key of the session; if no member can be reached, retries in the background. */
  async release(key: KeyLike | undefined): Promise<void> {
    if (key !== undefined && !(await this.#tryDelete(key))) void this.#deleteLater(key);
  }

  /**
   * Retries until the session ends. If the key is registered again under this session meanwhile, a retry deletes the new key too; that
   * registration then puts it again.
   */
  async #deleteLater(key: KeyLike): Promise<void> {
    for (let failures = 0; !this.exhausted; failures++) {
      await sleep(this.#clock, backoffMs(this.#clock, failures), this.#lease.signal);
      if (await this.#tryDelete(key)) return;
    }
  }

  /** Also returns true if the lease is lost, since the key is deleted with it. */
  async #tryDelete(key: KeyLike): Promise<boolean> {
    if (this.exhausted) return true;
    try {
      await this.#lease.delete(key);
      return true;
    } catch {
      return this.exhausted;
    }
  }
}

export function createLeaseSource(context: LeaseContext, sessionOrTtl: Session | Duration): LeaseSource {
  return typeof sessionOrTtl === 'object'
    ? new SessionLeaseSource(context, sessionOrTtl)
    : new DedicatedLeaseSource(context, sessionOrTtl);
}
