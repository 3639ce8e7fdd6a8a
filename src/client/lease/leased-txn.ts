/**
 * Runs transactions that put keys under a new lease. leasehold creates a key-bound lease in the same request. On etcd,
 * the lease is granted first and revoked if nothing was put.
 */

import type { TxnRequest, TxnResponse } from '../../proto/generated/messages.ts';
import { type Instant, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { Deadline } from '../deadline.ts';
import { LeaseError, withFlags } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs, ttlSeconds } from '../values.ts';
import type { Sparse } from '../wire/codec.ts';
import type { Granted, LeaseCalls } from './lease-calls.ts';

export interface LeasedTxnResult {
  readonly response: TxnResponse;
  /** Valid only if the transaction succeeded. */
  readonly granted: Granted;
}

/** Returns a transaction whose `success` puts use the given lease. */
type TxnBuilder = (lease: bigint) => Sparse<TxnRequest>;

export class LeasedTxns {
  readonly #context: ClientContext;
  readonly #leaseCalls: LeaseCalls;

  constructor(context: ClientContext, calls: LeaseCalls) {
    this.#context = context;
    this.#leaseCalls = calls;
  }

  /** Like any write, the transaction is sent only once. */
  async run(ttl: Duration, buildTxn: TxnBuilder, settings: CallSettings): Promise<LeasedTxnResult> {
    const deadline = Deadline.of(this.#context, settings);
    const { calls, clock } = this.#context;
    const seconds = ttlSeconds(ttl);
    const ttlMs = Math.ceil(durationMs(ttl, 'ttl'));
    const id = this.#leaseCalls.newId();
    let sent: Instant = readClocks(clock);
    const onAttempt = (): void => {
      sent = readClocks(clock);
    };
    const request = { txn: buildTxn(id), leases: [{ id, ttlMs: BigInt(ttlMs) }] };
    const response = await calls.callIfServed('leasedTxn', request, { kind: 'once', onAttempt }, { deadline });
    if (response === undefined) return await this.#grantThenRun(ttl, buildTxn, deadline);
    return { response, granted: { id, ttl: seconds, ttlMs, sent } };
  }

  async #grantThenRun(ttl: Duration, buildTxn: TxnBuilder, deadline: Deadline): Promise<LeasedTxnResult> {
    const granted = await this.#leaseCalls.grant(ttl, { deadline }).catch((error: unknown) => {
      // To the caller, `mayHaveApplied` is about its keys. The grant may have been applied, but no key was written.
      throw error instanceof LeaseError ? withFlags(error, { mayHaveApplied: false }) : error;
    });
    // Errors are ignored, because the lease expires if it is not revoked.
    const revoke = (): Promise<void> => this.#leaseCalls.revoke(granted.id, { deadline }).catch(() => undefined);
    try {
      const response = await this.#context.calls.call('txn', buildTxn(granted.id), { kind: 'once' }, { deadline });
      if (!response.succeeded) await revoke();
      return { response, granted };
    } catch (error) {
      if (!(error instanceof LeaseError) || !error.mayHaveApplied) await revoke();
      throw error;
    }
  }
}
