/**
 * Tries a lock in one call: the txn that enters the empty queue makes the lease. That lease ends with its key, so it is never shared with
 * another lock. Members refuse the call where it would differ from a grant and a txn, as in a cluster that can still go back a release.
 */
import { type Clock, type Instant, instantOf } from '../clock.ts';
import { LeaseError } from '../errors.ts';
import { Lease, type LeaseParts } from '../lease/lease.ts';
import { type Duration, ttlSeconds, type WireRange } from '../values.ts';
import type { Cleanup } from './cleanup.ts';
import { exclusive } from './mode.ts';
import type { Place } from './queue.ts';
import { candidateKey, entered, enterTxn, type QueueKey } from './queue-wire.ts';
import { Session, type SessionUse } from './session.ts';
import type { Wait } from './wait.ts';

/** How long a refusal is remembered; the cluster may be upgraded meanwhile. */
const refusedForMs = 60_000;

/** `taken`: somebody has the lock. `undecided`: try it under a session. */
type Tried = Place | 'taken' | 'undecided';

export class Shortcut {
  readonly #parts: LeaseParts;
  readonly #cleanup: Cleanup;
  /** The last refusal. It says nothing of longer TTLs. */
  #refused = { seconds: 0n, untilMs: 0 };

  constructor(parts: LeaseParts, cleanup: Cleanup) {
    this.#parts = parts;
    this.#cleanup = cleanup;
  }

  async try(queue: WireRange, ttl: Duration, wait: Wait): Promise<Tried> {
    const { clock } = this.#parts.core;
    const seconds = ttlSeconds(ttl);
    if (seconds <= this.#refused.seconds && clock.monotonicMs() < this.#refused.untilMs) return 'undecided';
    const id = this.#parts.calls.newId();
    const key = candidateKey(queue, exclusive, id, 1n);
    const attempts = new Attempts(clock);
    try {
      const tried = await this.#enter({ queue, mode: exclusive, key }, { id, seconds }, attempts, wait);
      if (tried !== 'undecided') return tried;
    } catch (error) {
      if (!(error instanceof LeaseError) || error.code !== 'unimplemented') {
        if (attempts.unsettled) void this.#cleanup.removeStray(key);
        throw error;
      }
      this.#refused = { seconds, untilMs: clock.monotonicMs() + refusedForMs };
      if (!attempts.unsettled) return 'undecided';
    }
    await this.#clear(key, wait);
    return 'undecided';
  }

  async #enter(at: QueueKey, { id, seconds }: NewLease, attempts: Attempts, wait: Wait): Promise<Tried> {
    const { key } = at;
    const txn = enterTxn(at, id, new Uint8Array(), true);
    const request = { txn, leases: [{ id, ttlMs: seconds * 1_000n }], shortcut: true };
    const onAttempt = (inDoubt: boolean): void => {
      attempts.sending(inDoubt);
      this.#cleanup.track(key);
    };
    const plan = { kind: 'repeatable', onAttempt } as const;
    const response = await wait
      .retry(() =>
        this.#parts.core.calls
          .call('leasedTxn', request, plan, { signal: wait.signal })
          .catch((error) => attempts.failed(error)),
      )
      .finally(() => this.#cleanup.untrack(key));
    const entry = entered(at, response);
    if (entry === undefined) {
      if (attempts.unsettled) void this.#cleanup.removeStray(key);
      return 'taken';
    }
    // A key that already exists is from an earlier attempt, and so is its lease.
    const sent = response.succeeded ? attempts.last : attempts.first;
    const lease = new Lease(this.#parts, { id, ttl: seconds, ttlMs: Number(seconds) * 1_000, sent });
    if (lease.held() && !wait.signal.aborted)
      return { ...entry, key, unsettled: false, use: this.#useOf(lease, key, attempts.unsettled) };
    await lease.detach();
    return 'undecided';
  }

  /** Deletes a key that the next attempt would mistake for another client's. */
  async #clear(key: Uint8Array, wait: Wait): Promise<void> {
    try {
      await wait.retry(() => this.#cleanup.delete({ key, token: undefined }, { signal: wait.signal }));
    } finally {
      void this.#cleanup.removeStray(key);
    }
  }

  /** The use ends after the key is deleted, which has ended the lease: there is nothing to revoke. */
  #useOf(lease: Lease, key: Uint8Array, unsettled: boolean): SessionUse {
    const giveBack = (): Promise<void> => {
      if (unsettled) void this.#cleanup.removeStray(key);
      return lease.detach();
    };
    return { session: new Session(lease), implicit: true, giveBack, discard: () => {} };
  }
}

interface NewLease {
  readonly id: bigint;
  readonly seconds: bigint;
}

/** When the attempts of one request were sent. */
class Attempts {
  /** The earliest attempt that may have been applied. */
  first: Instant;
  last: Instant;
  /** An attempt got no response, and may have been applied. */
  unsettled = false;
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.first = instantOf(clock);
    this.last = this.first;
  }

  sending(inDoubt: boolean): void {
    this.unsettled ||= inDoubt;
    this.last = instantOf(this.#clock);
    if (!this.unsettled) this.first = this.last;
  }

  /** Records the error and rethrows it. */
  failed(error: unknown): never {
    this.unsettled ||= error instanceof LeaseError && error.mayHaveApplied;
    throw error;
  }
}
