/**
 * The unary lease RPCs. The client chooses the id of a new lease, so a grant whose response was lost can be retried
 * without creating a second lease. (etcd's client leaks one lease per lost response.)
 */
import { administrative } from '../../proto/administrative.ts';
import { type Instant, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { hasCode } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import {
  type Duration,
  durationMs,
  hasPrefix,
  type LeaseIdLike,
  parseLeaseId,
  ttlSeconds,
  withoutNamespace,
} from '../values.ts';
import { LeaseIds, looksGenerated } from './lease-ids.ts';

export interface GrantOptions extends CallSettings {
  /** The lease id; random by default. Fails with `lease_exists` if the id is in use. */
  readonly id?: LeaseIdLike | undefined;
  /**
   * Grants the TTL with millisecond precision, at least 100 ms. Otherwise, and always on etcd, it is rounded up to
   * whole seconds, at least 2.
   */
  readonly exact?: boolean | undefined;
}

/** A new lease, which is not being renewed. */
export interface Granted {
  readonly id: bigint;
  /** Granted TTL in whole **seconds**, unlike `Lease.ttl`, which is in milliseconds; 0 if it is less than one. */
  readonly ttl: bigint;
  /** Granted TTL in milliseconds; at least the requested one. */
  readonly ttlMs: number;
  /** When the first attempt that may have succeeded was sent. To be safe, count the TTL from here. */
  readonly sent: Instant;
}

/** State of a lease in the cluster. */
export interface TimeToLive {
  readonly id: bigint;
  /** Remaining TTL in seconds; -1 if the lease does not exist. */
  readonly ttl: bigint;
  /** Granted TTL in seconds; 0 if the lease does not exist. */
  readonly grantedTtl: bigint;
  /**
   * The attached keys, if requested, in the server's order. Only keys in the client's namespace are listed, with the
   * prefix removed.
   */
  readonly keys: readonly Uint8Array[];
}

interface RevokeOptions {
  /** The ID will never be granted again. By default, `#isUnique` decides. */
  readonly isUnique?: boolean;
  /** Another process may hold the lease, so the member writes an audit line. */
  readonly isAdministrative?: boolean;
}

export class LeaseCalls {
  readonly #context: ClientContext;
  readonly #ids: LeaseIds;
  /** Set once the application has chosen an ID that is as large as a generated one, such as a hash. */
  #choosesLargeIds = false;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#ids = new LeaseIds(context.clock, context.team);
  }

  async grant(ttl: Duration, { id, exact, ...settings }: GrantOptions = {}): Promise<Granted> {
    const { calls, clock } = this.#context;
    const newId = id === undefined ? this.newId() : parseLeaseId(id);
    if (id !== undefined && looksGenerated(newId)) this.#choosesLargeIds = true;
    const seconds = ttlSeconds(ttl);
    // If the response is lost, the granted TTL is unknown. It is at least the requested one, so that is used instead.
    let ttlMs = Math.ceil(durationMs(ttl, 'ttl'));
    let sent = readClocks(clock);
    let inDoubt = false;
    const onAttempt = (mayHaveApplied: boolean): void => {
      // The TTL counts from the earliest attempt that may have been applied.
      if (!mayHaveApplied) sent = readClocks(clock);
      inDoubt = mayHaveApplied;
    };
    const plan = { kind: 'repeatable', onAttempt } as const;
    try {
      const exactly = exact && (await calls.callIfServed('grant', { id: newId, ttlMs: BigInt(ttlMs) }, plan, settings));
      if (exactly) ttlMs = Number(exactly.ttlMs);
      else {
        // The first value is used if the call throws and the `catch` below takes that for a success.
        ttlMs = Number(seconds) * 1_000;
        ttlMs = Number((await calls.call('leaseGrant', { TTL: seconds, ID: newId }, plan, settings)).TTL) * 1_000;
      }
    } catch (error) {
      // For a generated ID, this error of a retry means that an earlier attempt has succeeded.
      if (id !== undefined || !inDoubt || !hasCode(error, 'lease_exists')) throw error;
    }
    return { id: newId, ttl: BigInt(Math.floor(ttlMs / 1_000)), ttlMs, sent };
  }

  /**
   * Revokes a lease and deletes its keys. Only the revoke of a unique ID is repeated if it may have been applied: any
   * other ID may have been granted again by then. Ignores `lease_not_found` on such a retry, since an earlier attempt
   * may have succeeded.
   */
  async revoke(id: LeaseIdLike, settings: CallSettings = {}, options: RevokeOptions = {}): Promise<void> {
    const { isUnique, isAdministrative } = options;
    const ID = parseLeaseId(id);
    let inDoubt = false;
    const onAttempt = (mayHaveApplied: boolean): void => {
      inDoubt = mayHaveApplied;
    };
    const kind = (isUnique ?? this.#isUnique(ID)) ? 'repeatable' : 'once';
    const plan = { kind, isUrgent: true, onAttempt, ...(isAdministrative && { metadata: administrative }) } as const;
    try {
      await this.#context.calls.call('leaseRevoke', { ID }, plan, settings);
    } catch (error) {
      if (!hasCode(error, 'lease_not_found') || !inDoubt) throw error;
    }
  }

  /**
   * Whether the ID will never be granted again. That is certain if this client generated it. Any other large ID is
   * presumed to be generated by a member or another client, unless the application is known to choose large IDs.
   */
  #isUnique(id: bigint): boolean {
    return this.isGenerated(id) || (looksGenerated(id) && !this.#choosesLargeIds);
  }

  async timeToLive(id: LeaseIdLike, options: CallSettings & { readonly keys?: boolean } = {}): Promise<TimeToLive> {
    const { keys = false, ...settings } = options;
    const { namespace } = this.#context;
    const request = { ID: parseLeaseId(id), keys };
    const response = await this.#context.calls.call('leaseTimeToLive', request, { kind: 'read' }, settings);
    return {
      id: response.ID,
      ttl: response.TTL,
      grantedTtl: response.grantedTTL,
      keys: response.keys.filter((key) => hasPrefix(key, namespace)).map((key) => withoutNamespace(key, namespace)),
    };
  }

  /** Ids of all leases in the cluster. */
  async leases(settings: CallSettings = {}): Promise<readonly bigint[]> {
    const response = await this.#context.calls.call('leaseLeases', {}, { kind: 'read' }, settings);
    return response.leases.map(({ ID }) => ID);
  }

  /** @internal Returns an ID that has never been used. */
  newId(): bigint {
    return this.#ids.next();
  }

  /** @internal Whether the ID came from `newId`. */
  isGenerated(id: bigint): boolean {
    return this.#ids.includes(id);
  }
}
