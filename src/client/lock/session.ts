/**
 * A session is one lease shared by the locks, elections and registrations of a process, so that only one lease needs
 * renewing.
 */

import { checkMethods } from '../arguments/check.ts';
import { createLease, type Lease, type LeaseParts } from '../lease/lease.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Duration } from '../values.ts';

export interface SessionOptions extends CallSettings {
  /**
   * How long the cluster waits for a process that stopped renewing, before others may take its locks and terms; 15 s by
   * default.
   */
  readonly ttl?: Duration | undefined;
  /** Grants the TTL with millisecond precision, at least 100 ms. Not supported by etcd. */
  readonly exact?: boolean | undefined;
}

export const defaultSessionTtl: Duration = '15s';

/**
 * One lease for everything that a process holds. When it ends, whether closed or lost, every lock and term under it is
 * lost.
 * @example
 * await using session = await client.session({ ttl: '10s' });
 * await client.lock('a', { session }, async () => client.lock('b', { session }, work));
 */
export class Session implements AsyncDisposable {
  /** The session's lease, to which you can attach other keys. */
  readonly lease: Lease;
  #lastSerial: bigint;
  #isSingleKey = false;

  /** @internal Use `client.session()`. */
  constructor(lease: Lease, lastSerial = 0n) {
    this.lease = lease;
    this.#lastSerial = lastSerial;
  }

  /** The lease's id. */
  get id(): bigint {
    return this.lease.id;
  }

  /** Granted TTL in milliseconds. */
  get ttl(): number {
    return this.lease.ttl;
  }

  /**
   * Aborts before the cluster can expire the lease. Its reason is a `LeaseError` with code `lease_lost`. Reading it
   * checks whether the lease has timed out.
   */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /**
   * Whether the lease is still held. Compares elapsed time with the TTL, sends no request, and is correct even after a
   * process pause.
   */
  held(): boolean {
    return this.lease.held();
  }

  /** Revokes the lease, which releases every lock and term under it. Rejects as `client.revoke` does. */
  revoke(settings?: CallSettings): Promise<void> {
    return this.lease.revoke(settings);
  }

  /** Like `revoke`, but never rejects: if no member can be reached, the lease expires after its TTL. */
  async close(settings?: CallSettings): Promise<void> {
    await this.revoke(settings).catch(() => {});
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * @internal Names the next key `<name>/<hex lease ID>` as etcd's clients do, with no `-<serial>` suffix. For
   * single-key sessions only.
   */
  nameAsEtcd(): void {
    this.#lastSerial = -1n;
    this.#isSingleKey = true;
  }

  /** @internal Whether `nameAsEtcd` was called. */
  get isSingleKey(): boolean {
    return this.#isSingleKey;
  }

  /** @internal Returns a number that distinguishes the session's keys; never repeats. */
  nextSerial(): bigint {
    return ++this.#lastSerial;
  }
}

checkMethods(Session.prototype, ['await session.revoke(settings?)', 'await session.close(settings?)']);

/** Implements `client.session`. */
export async function openSession(
  parts: LeaseParts,
  { ttl = defaultSessionTtl, ...settings }: SessionOptions,
): Promise<Session> {
  // The options of a lease are accepted too. A chosen ID may have been used before, and the keys of that session must
  // not be used again.
  const lastSerial = 'id' in settings ? BigInt(Math.floor(parts.context.clock.random() * 2 ** 48)) : 0n;
  return new Session(await createLease(parts, { ttl, ...settings }), lastSerial);
}
