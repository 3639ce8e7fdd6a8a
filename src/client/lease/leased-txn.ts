/**
 * Txns that put keys under a lease of their own. leasehold makes the lease in the same call, and ends it with its last key. With etcd, or
 * beside members of an older release, it is granted first, and revoked if nothing was put.
 */
import { type Budget, budgetOf } from '../budget.ts';
import { type Instant, instantOf } from '../clock.ts';
import type { Core } from '../core.ts';
import { LeaseError, withFlags } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs, ttlSeconds } from '../values.ts';
import type { Sparse } from '../wire/codec.ts';
import type { TxnRequest, TxnResponse } from '../wire/messages.ts';
import type { Granted, LeaseCalls } from './lease-calls.ts';

export interface LeasedTxn {
  readonly answer: TxnResponse;
  /** Of use if the txn succeeded. */
  readonly granted: Granted;
}

export class LeasedTxns {
  readonly #core: Core;
  readonly #calls: LeaseCalls;
  /** The servers have no such call, or not all of them. */
  #lacking = false;

  constructor(core: Core, calls: LeaseCalls) {
    this.#core = core;
    this.#calls = calls;
  }

  /** `txnWith`: the txn, whose `success` puts name the lease. Sent once, as any write. */
  async run(ttl: Duration, txnWith: (lease: bigint) => Sparse<TxnRequest>, settings: CallSettings): Promise<LeasedTxn> {
    const budget = budgetOf(this.#core, settings);
    if (!this.#lacking) {
      try {
        return await this.#runAtOnce(ttl, txnWith, settings);
      } catch (error) {
        if (!(error instanceof LeaseError) || error.code !== 'unimplemented' || error.mayHaveApplied) throw error;
        this.#lacking = true;
      }
    }
    return await this.#runInSteps(ttl, txnWith, budget);
  }

  async #runAtOnce(
    ttl: Duration,
    txnWith: (lease: bigint) => Sparse<TxnRequest>,
    settings: CallSettings,
  ): Promise<LeasedTxn> {
    const { calls, clock } = this.#core;
    const seconds = ttlSeconds(ttl);
    const ttlMs = Math.ceil(durationMs(ttl, 'ttl'));
    const id = this.#calls.newId();
    let sent: Instant = instantOf(clock);
    const onAttempt = (): void => {
      sent = instantOf(clock);
    };
    const request = { txn: txnWith(id), leases: [{ id, ttlMs: BigInt(ttlMs) }] };
    const answer = await calls.call('leasedTxn', request, { kind: 'once', onAttempt }, settings);
    return { answer, granted: { id, ttl: seconds, ttlMs, sent } };
  }

  async #runInSteps(ttl: Duration, txnWith: (lease: bigint) => Sparse<TxnRequest>, budget: Budget): Promise<LeasedTxn> {
    const granted = await this.#calls.grant(ttl, budget()).catch((error: unknown) => {
      // Whatever became of the lease, no key was written.
      throw error instanceof LeaseError ? withFlags(error, { mayHaveApplied: false }) : error;
    });
    // A lease that cannot be revoked in time expires.
    const revoke = (): Promise<void> => this.#calls.revoke(granted.id, budget()).catch(() => undefined);
    try {
      const answer = await this.#core.calls.call('txn', txnWith(granted.id), { kind: 'once' }, budget());
      if (!answer.succeeded) await revoke();
      return { answer, granted };
    } catch (error) {
      if (!(error instanceof LeaseError) || !error.mayHaveApplied) await revoke();
      throw error;
    }
  }
}
