/**
 * Tries a lock in one call: the txn that enters the empty queue makes the lease. That lease ends with its key, so it is never shared with
 * another lock. Members refuse the call where it would differ from a grant and a txn, as in a cluster that can still go back a release.
 */
import { instantOf } from '../clock.ts';
import { LeaseError } from '../errors.ts';
import { Lease, type LeaseParts } from '../lease/lease.ts';
import { type Duration, ttlSeconds, type WireRange } from '../values.ts';
import type { Ends } from './ends.ts';
import type { Leavings } from './leavings.ts';
import type { FirstPlace } from './queue.ts';
import { candidateKey, entered, enterTxn, leaveTxn } from './queue-wire.ts';
import { Session, type SessionUse } from './session.ts';

/** A refusal is believed for so long: clusters are upgraded, and rise. */
const refusedForMs = 60_000;

/** `taken`: somebody has the lock. `undecided`: try it under a session. */
type Tried = FirstPlace | 'taken' | 'undecided';

export class Shortcut {
  readonly #parts: LeaseParts;
  readonly #leavings: Leavings;
  /** The last refusal. It says nothing of longer TTLs. */
  #refused = { seconds: 0n, untilMs: 0 };

  constructor(parts: LeaseParts, leavings: Leavings) {
    this.#parts = parts;
    this.#leavings = leavings;
  }

  async try(queue: WireRange, ttl: Duration, ends: Ends): Promise<Tried> {
    const { calls, clock } = this.#parts.core;
    const seconds = ttlSeconds(ttl);
    if (seconds <= this.#refused.seconds && clock.monotonicMs() < this.#refused.untilMs) return 'undecided';
    const id = this.#parts.calls.newId();
    const key = candidateKey(queue, id, 1n);
    const { signal } = ends;
    const txn = enterTxn({ queue, key }, id, new Uint8Array(), true);
    const request = { txn, leases: [{ id, ttlMs: seconds * 1_000n }], shortcut: true };
    let last = instantOf(clock);
    let first = last;
    let unsettled = false;
    const onAttempt = (inDoubt: boolean): void => {
      last = instantOf(clock);
      if (!inDoubt) first = last;
      unsettled = inDoubt;
    };
    try {
      const answer = await calls.call('leasedTxn', request, { kind: 'repeatable', onAttempt }, { signal });
      const seen = entered(answer);
      if (seen === undefined) {
        if (unsettled) this.#leavings.leaveStray(key);
        return 'taken';
      }
      // A key that was there already is from an earlier attempt, and so is its lease.
      const sent = answer.succeeded ? last : first;
      const lease = new Lease(this.#parts, { id, ttl: seconds, ttlMs: Number(seconds) * 1_000, sent });
      const { token, modRevision, revision } = seen;
      if (lease.held() && !signal.aborted)
        return { key, token, modRevision, revision, unsettled: false, use: this.#useOf(lease, key, unsettled) };
      await lease.detach();
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      if (error.code !== 'unimplemented') {
        if (error.mayHaveApplied) this.#leavings.leaveStray(key);
        throw ends.reasonOf(error);
      }
      this.#refused = { seconds, untilMs: clock.monotonicMs() + refusedForMs };
      if (!error.mayHaveApplied) return 'undecided';
    }
    await this.#clear(key, ends);
    return 'undecided';
  }

  /** Deletes a key that the next try would take for somebody else's. */
  async #clear(key: Uint8Array, ends: Ends): Promise<void> {
    const { calls } = this.#parts.core;
    try {
      await calls.call('txn', leaveTxn(key, undefined), { kind: 'repeatable' }, { signal: ends.signal });
    } catch (error) {
      throw ends.reasonOf(error);
    } finally {
      this.#leavings.leaveStray(key);
    }
  }

  /** Given back once the key is deleted, which has ended the lease: there is nothing to revoke. */
  #useOf(lease: Lease, key: Uint8Array, unsettled: boolean): SessionUse {
    const giveBack = (): Promise<void> => {
      if (unsettled) this.#leavings.leaveStray(key);
      return lease.detach();
    };
    return { session: new Session(lease), giveBack, discard: () => {} };
  }
}
