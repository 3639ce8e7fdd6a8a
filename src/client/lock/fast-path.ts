/**
 * Implements `tryLock` in a single request. The transaction that puts a key into the lock's empty queue also creates
 * the key's lease. That lease is key-bound, so it is never shared with another lock.
 *
 * The request's `shortcut` flag tells members that the client can use LeaseGrant instead. They then return
 * `unimplemented` if its result would differ, as for a TTL below its minimum.
 */
import { type Clock, type Instant, readClocks } from '../clock.ts';
import { hasCode, LeaseError } from '../errors.ts';
import { Lease, type LeaseContext } from '../lease/lease.ts';
import { type Duration, ttlSeconds, type WireRange } from '../values.ts';
import type { Cleanup } from './cleanup.ts';
import type { SessionHandle } from './implicit-sessions.ts';
import { exclusive } from './mode.ts';
import type { AcquiredKey } from './queue.ts';
import { candidateKey, enterTxn, parseEntry, type QueueKey } from './queue-txns.ts';
import { Session } from './session.ts';
import type { Wait } from './wait.ts';

/** How long an `unimplemented` response is cached. It expires because the cluster may be upgraded. */
const rejectionCacheMs = 60_000;
/** The lease is new, so the key gets the serial number of a session's first key. */
const firstSerial = 1n;

/** `taken`: the lock is not free. `undecided`: use the regular path, which grants a lease and then puts the key. */
type TryResult = AcquiredKey | 'taken' | 'undecided';

export class TryLockFastPath {
  readonly #context: LeaseContext;
  readonly #cleanup: Cleanup;
  /** The TTL of the last rejected request. It may have been below the minimum, so longer TTLs are still tried. */
  #lastRejection = { seconds: 0n, untilMs: 0 };

  constructor(context: LeaseContext, cleanup: Cleanup) {
    this.#context = context;
    this.#cleanup = cleanup;
  }

  async try(queue: WireRange, value: Uint8Array, ttl: Duration, wait: Wait): Promise<TryResult> {
    const { clock } = this.#context.core;
    const seconds = ttlSeconds(ttl);
    if (seconds <= this.#lastRejection.seconds && clock.monotonicMs() < this.#lastRejection.untilMs) return 'undecided';
    const id = this.#context.calls.newId();
    const key = candidateKey(queue, exclusive, id, firstSerial);
    const attempts = new Attempts(clock);
    try {
      const result = await this.#enter({ queue, mode: exclusive, key, value }, { id, seconds }, attempts, wait);
      if (result !== 'late' && (result !== 'undecided' || !attempts.inDoubt)) return result;
    } catch (error) {
      if (!hasCode(error, 'unimplemented')) {
        if (attempts.inDoubt) void this.#cleanup.removeStray(key);
        throw error;
      }
      this.#lastRejection = { seconds, untilMs: clock.monotonicMs() + rejectionCacheMs };
      if (!attempts.inDoubt) return 'undecided';
    }
    await this.#deleteOwnKey(key, wait);
    return 'undecided';
  }

  /** `late`: the key was created, but its lease or the wait has ended. */
  async #enter(
    candidate: QueueKey & { readonly value: Uint8Array },
    { id, seconds }: NewLease,
    attempts: Attempts,
    wait: Wait,
  ): Promise<TryResult | 'late'> {
    const { key, value } = candidate;
    const txn = enterTxn(candidate, id, value, 'ifFree');
    const request = { txn, leases: [{ id, ttlMs: seconds * 1_000n }], shortcut: true };
    const onAttempt = (inDoubt: boolean): void => {
      attempts.recordSend(inDoubt);
      this.#cleanup.track(key);
    };
    const plan = { kind: 'repeatable', onAttempt } as const;
    const response = await wait
      .retry(() =>
        this.#context.core.calls
          .call('leasedTxn', request, plan, { signal: wait.signal })
          .catch((error) => attempts.recordFailure(error)),
      )
      .finally(() => this.#cleanup.untrack(key));
    const entry = parseEntry(candidate, response);
    if (typeof entry === 'string') {
      if (attempts.inDoubt && entry === 'taken') void this.#cleanup.removeStray(key);
      return entry;
    }
    // A key that already exists is from an earlier attempt, and so is its lease.
    const sent = response.succeeded ? attempts.last : attempts.first;
    const lease = new Lease(this.#context, { id, ttl: seconds, ttlMs: Number(seconds) * 1_000, sent });
    if (lease.held() && !wait.signal.aborted) {
      return { ...entry, key, createInDoubt: false, handle: this.#createHandle(lease, key, attempts.inDoubt) };
    }
    await lease.detach();
    return 'late';
  }

  /**
   * Deletes the key that this attempt may have created. Otherwise the fallback, which uses another key, would find the
   * lock taken.
   */
  async #deleteOwnKey(key: Uint8Array, wait: Wait): Promise<void> {
    try {
      await wait.retry(() => this.#cleanup.delete({ key, token: undefined }, { signal: wait.signal }));
    } finally {
      void this.#cleanup.removeStray(key);
    }
  }

  /** The handle is released after the key is deleted. That has already removed the lease, so no revoke is needed. */
  #createHandle(lease: Lease, key: Uint8Array, inDoubt: boolean): SessionHandle {
    const release = (): Promise<void> => {
      if (inDoubt) void this.#cleanup.removeStray(key);
      return lease.detach();
    };
    return { session: new Session(lease), implicit: true, release, discard: () => {} };
  }
}

interface NewLease {
  readonly id: bigint;
  readonly seconds: bigint;
}

/** Records when the attempts of one request were sent, and whether any may have been applied. */
class Attempts {
  /** The earliest attempt that may have been applied. */
  first: Instant;
  last: Instant;
  /** An attempt got no response, and may have been applied. */
  inDoubt = false;
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.first = readClocks(clock);
    this.last = this.first;
  }

  recordSend(inDoubt: boolean): void {
    this.inDoubt ||= inDoubt;
    this.last = readClocks(this.#clock);
    if (!this.inDoubt) this.first = this.last;
  }

  /** Records the error and rethrows it. */
  recordFailure(error: unknown): never {
    this.inDoubt ||= error instanceof LeaseError && error.mayHaveApplied;
    throw error;
  }
}
