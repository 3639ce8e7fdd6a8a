/**
 * Supplies the lease of a registration: a session's lease, or dedicated leases that are replaced when lost. Lost leases
 * are remembered until they are revoked, because the key may still be attached to one of them.
 */

import { createLease, type Lease, type LeaseParts } from '../lease/lease.ts';
import type { Session } from '../lock/session.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Duration } from '../values.ts';
import { type ConditionalPut, type ConditionalPutResult, putConditionally } from './conditional-put.ts';
import { SessionKey } from './session-key.ts';

export interface LeaseSource {
  /** Returns a held lease. Rejects if none is available. */
  lease(settings: CallSettings): Promise<Lease>;
  /** Reports that the cluster lacks the lease last returned. Returns true if another should be tried immediately. */
  onLeaseNotFound(): boolean;
  /** Reports that the lease last returned need not be renewed, because another client has the key. */
  detach(): void;
  /** Whether a key under that lease belongs to this registration. */
  owns(lease: bigint): boolean;
  /** Reports that the key is put, so that earlier leases can be revoked. */
  onRegistered(): void;
  /** True if no further lease will follow. */
  readonly exhausted: boolean;
  /** Writes the key; see `putConditionally`. */
  put(put: ConditionalPut, settings: CallSettings): Promise<ConditionalPutResult>;
  /** Deletes the key, directly or by revoking its lease. Never rejects. */
  release(): Promise<void>;
}

/** Maximum number of lost leases to remember. */
const formerIdsMax = 8;

class DedicatedLeaseSource implements LeaseSource {
  readonly exhausted = false;
  readonly #parts: LeaseParts;
  readonly #ttl: Duration;
  /** Earlier leases that have not been revoked yet, newest last. */
  #formerIds: bigint[] = [];
  #lease: Lease | undefined;
  #isNewlyGranted = false;

  constructor(parts: LeaseParts, ttl: Duration) {
    this.#parts = parts;
    this.#ttl = ttl;
  }

  async lease(settings: CallSettings): Promise<Lease> {
    if (this.#lease?.held() !== true) this.detach();
    this.#isNewlyGranted = this.#lease === undefined;
    this.#lease ??= await createLease(this.#parts, { ...settings, ttl: this.#ttl });
    return this.#lease;
  }

  /**
   * If the lease was reused, its revocation or expiry may be why the key was lost, so a new one is tried at once. If it
   * was just granted, the error is unexpected and is passed on.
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

  put(put: ConditionalPut, settings: CallSettings): Promise<ConditionalPutResult> {
    return putConditionally(this.#parts.context, put, settings);
  }

  async release(): Promise<void> {
    this.detach();
    await this.#revokeFormer();
  }

  async #revokeFormer(): Promise<void> {
    await Promise.all(this.#formerIds.splice(0).map((id) => this.#parts.calls.revoke(id).catch(() => {})));
  }
}

class SessionLeaseSource implements LeaseSource {
  readonly #key: SessionKey;
  readonly #lease: Lease;

  constructor({ context }: LeaseParts, { lease }: Session) {
    this.#key = new SessionKey(context, lease);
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

  put(put: ConditionalPut, settings: CallSettings): Promise<ConditionalPutResult> {
    return this.#key.put(put, settings);
  }

  release(): Promise<void> {
    return this.#key.release();
  }
}

export function createLeaseSource(parts: LeaseParts, sessionOrTtl: Session | Duration): LeaseSource {
  return typeof sessionOrTtl === 'object'
    ? new SessionLeaseSource(parts, sessionOrTtl)
    : new DedicatedLeaseSource(parts, sessionOrTtl);
}
