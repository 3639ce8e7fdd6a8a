/**
 * Revokes a `Lease` whose ID the user chose. Once that lease has ended, anyone may grant the ID again, and LeaseRevoke
 * has no condition that tells the two apart. The request is therefore sent only while the lease cannot have expired,
 * and not after one that may have been applied.
 */

import type { ClientContext } from '../context.ts';
import { Deadline } from '../deadline.ts';
import { hasCode, LeaseError, wrapError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { LeaseCalls } from './lease-calls.ts';
import { formatLeaseName, type TrackedLease } from './tracked-lease.ts';

export class ChosenIdRevoker {
  readonly #calls: LeaseCalls;
  readonly #context: ClientContext;
  /** `inDoubt`: a request got no response. `ended`: a member has reported that the lease is gone. */
  #state: 'granted' | 'inDoubt' | 'ended' = 'granted';
  #pending: Promise<void> | undefined;

  constructor(calls: LeaseCalls, context: ClientContext) {
    this.#calls = calls;
    this.#context = context;
  }

  /** Records that a member has reported the end of the lease. */
  onEnded(): void {
    this.#state = 'ended';
  }

  /** Resolves when the lease is gone. Rejects with `lease_lost` if the ID is in use, but perhaps by a later lease. */
  revoke(lease: TrackedLease, settings: CallSettings): Promise<void> {
    this.#pending ??= this.#revoke(lease, settings).finally(() => {
      this.#pending = undefined;
    });
    return this.#pending;
  }

  async #revoke(lease: TrackedLease, settings: CallSettings): Promise<void> {
    if (this.#state === 'ended') return;
    const remainingMs = lease.remainingMs(this.#context.clock);
    if (this.#state === 'granted' && remainingMs > 0) await this.#send(lease.id, remainingMs, settings);
    else if ((await this.#calls.timeToLive(lease.id, settings)).ttl !== -1n) throw unknownOwnerError(lease);
    this.onEnded();
  }

  /** The request must not wait for a connection for longer than the lease lasts. */
  async #send(id: bigint, remainingMs: number, settings: CallSettings): Promise<void> {
    const { signal, timeoutMs } = Deadline.of(this.#context, settings);
    try {
      await this.#calls.revoke(id, { signal, timeout: Math.min(timeoutMs, remainingMs) });
    } catch (error) {
      if (wrapError(error).mayHaveApplied) this.#state = 'inDoubt';
      if (!hasCode(error, 'lease_not_found')) throw error;
    }
  }
}

function unknownOwnerError({ id }: TrackedLease): LeaseError {
  const cause = 'it may have ended, and its ID may have been granted again';
  return new LeaseError(
    'lease_lost',
    `${formatLeaseName(id)} was not revoked: ${cause}; let it expire, or call client.revoke`,
  );
}
