/**
 * A place in the queue of a lock or an election. A *candidate* takes three steps:
 *
 * 1. It enters the queue with a transaction that writes its key, such as `jobs/LEASE-SERIAL` for the lock `jobs`.
 * 2. Unless it holds the lock at once, it waits until its `QueueMonitor` hands the lock over.
 * 3. It returns an `AcquiredKey`. If the wait ends early instead, it leaves the queue by deleting its key.
 *
 * A wait ends early if it is cancelled or times out, if the session is lost, or if the candidate gives up because it
 * cannot read its queue (give-up-timer.ts).
 * Invariants: V9 (lock waiters eventually acquire), V14 (unused locks are granted).
 */

import { onAbort, unlessAborted } from '../abort.ts';
import type { ClientContext } from '../context.ts';
import { invalidArgument, LeaseError, withFlags } from '../errors.ts';
import type { Renewer } from '../lease/renewer.ts';
import type { WireRange } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { type AcquiredKey, CandidateKey } from './candidate-key.ts';
import type { Cleanup } from './cleanup.ts';
import { GiveUpTimer } from './give-up-timer.ts';
import type { SessionHandle } from './implicit-sessions.ts';
import { findBlockers, type Mode } from './mode.ts';
import type { OwnLockWaits } from './own-lock-waits.ts';
import { keyDeletedError, type QueueMonitors } from './queue-monitor.ts';
import { type QueueView, readQueue } from './queue-reads.ts';
import {
  candidateKey,
  type Entered,
  type Entry,
  type EntryPlan,
  enterTxn,
  parseEntry,
  type QueueKey,
  type Revisions,
} from './queue-txns.ts';
import { claimSlot } from './slot.ts';
import { lostError, type Wait } from './wait.ts';

/** Shared by all locks and elections of a client. */
export interface QueueParts {
  readonly renewer: Renewer;
  readonly context: ClientContext;
  readonly watchPool: WatchStreamPool;
  readonly cleanup: Cleanup;
  readonly monitors: QueueMonitors;
  readonly ownLockWaits: OwnLockWaits;
}

export interface CandidateOptions {
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly value: Uint8Array;
  /** Whether it claims a slot of its semaphore once it holds the lock. */
  readonly claimsSlot?: boolean;
  /** The session of the key. It is passed on to the `AcquiredKey`, or released if the lock is not acquired. */
  readonly handle: SessionHandle;
  /** Called at each response to a request to enter the queue, whether or not that has written the key. */
  readonly onEntryResponse?: () => void;
  /** Called when the candidate gives up. A call for several names then releases those that it holds. */
  readonly onGiveUp?: (() => void) | undefined;
}

/** A single attempt to acquire a lock or win an election. */
export class Candidate {
  readonly #parts: QueueParts;
  readonly #options: CandidateOptions;
  readonly #wait: Wait;
  readonly #queueKey: QueueKey;
  readonly #key: CandidateKey;
  readonly #giveUpTimer: GiveUpTimer;
  /** Aborts when the wait ends early. */
  readonly #stop = new AbortController();

  constructor(parts: QueueParts, options: CandidateOptions, wait: Wait) {
    const { queue, mode, handle } = options;
    const { session } = handle;
    this.#parts = parts;
    this.#options = options;
    this.#wait = wait;
    this.#queueKey = { queue, mode, key: candidateKey(queue, mode, session.id, session.nextSerial()) };
    this.#key = new CandidateKey(parts.cleanup, this.#queueKey.key, handle);
    this.#giveUpTimer = new GiveUpTimer(parts.context, session.ttl, (limitMs) => this.#giveUp(limitMs));
  }

  /**
   * Whether it reuses an idle lease (idle-sessions.ts) that may have been revoked, and has put no key under it yet.
   */
  get reliesOnIdleLease(): boolean {
    return this.#options.handle.isReused === true && !this.#key.isWritten;
  }

  /** Enters the queue, and waits until it holds the lock. */
  acquire(): Promise<AcquiredKey> {
    return this.#acquireOrLeave(async () => {
      // A count of the queue's keys can prove that it holds the lock at once. Behind another waiter, that is unlikely.
      const shouldCountKeys = !this.#parts.monitors.hasWaiters(this.#queueKey.queue);
      const entry = await this.#enter({ shouldCountKeys });
      return entry.type === 'holding' ? entry : await this.#waitForLock(entry.token);
    });
  }

  /** Like `acquire`, but resolves to undefined instead of waiting for other keys. */
  async tryAcquire(): Promise<AcquiredKey | undefined> {
    const acquired = await this.#acquireOrLeave(() => this.#takeIfFree());
    // Awaited, so that the caller's next attempt does not queue behind this one.
    if (acquired === undefined) await unlessAborted(this.#key.remove(), this.#wait.signal);
    return acquired;
  }

  /** Gets the lock with `getLock`, and then all else that its holder needs. Leaves the queue after any failure. */
  #acquireOrLeave(getLock: () => Promise<Revisions>): Promise<AcquiredKey>;
  #acquireOrLeave(getLock: () => Promise<Revisions | undefined>): Promise<AcquiredKey | undefined>;
  async #acquireOrLeave(getLock: () => Promise<Revisions | undefined>): Promise<AcquiredKey | undefined> {
    const { handle, claimsSlot } = this.#options;
    const signals = [this.#wait.signal, handle.session.signal];
    const unsubscribes = signals.map((each) => onAbort(each, () => this.#stop.abort(each.reason)));
    let revisions: Revisions | undefined;
    let slot: number | undefined;
    try {
      revisions = await getLock();
      if (revisions === undefined) return undefined;
      if (claimsSlot) slot = await this.#claimSlot(revisions);
      // A lease that was idle has only part of its TTL left. Its reuse has started a renewal, which must come first.
      if (handle.renewal !== undefined) await unlessAborted(handle.renewal, this.#stop.signal);
    } catch (error) {
      this.#leaveAndThrow(this.#translateError(error));
    } finally {
      for (const unsubscribe of unsubscribes) unsubscribe();
      this.#giveUpTimer.cancel();
    }
    // The wait or the session may have ended just as the last step succeeded.
    const ended = signals.find(({ aborted }) => aborted);
    if (ended !== undefined) this.#leaveAndThrow(lostError(ended));
    return this.#key.keep(revisions, slot);
  }

  #leaveAndThrow(error: unknown): never {
    // Not awaited: a cancelled caller returns at once, even if no member responds.
    void this.#key.remove();
    throw error;
  }

  /** Writes the key, whoever holds the lock. `parseEntry` throws if a semaphore's queue has another limit. */
  async #enter({ shouldCountKeys }: { shouldCountKeys: boolean }): Promise<Entered> {
    let entry = await this.#sendEntry({ when: 'ifSameLimit', shouldCountKeys });
    // A foreign key, which has the queue's prefix but is no candidate's, must not keep this candidate out for ever.
    // A semaphore with another limit may go unnoticed behind that key. This candidate then waits for that one.
    if (entry.type === 'blockedByForeignKey') entry = await this.#sendEntry({ when: 'always', shouldCountKeys: true });
    if (entry.type === 'holding' || entry.type === 'written') return entry;
    throw new LeaseError('internal', 'the queue was not entered');
  }

  /** Resolves to undefined if the lock is not free. The key may have been written nevertheless. */
  async #takeIfFree(): Promise<Revisions | undefined> {
    const entry = await this.#sendEntry({ when: 'ifFree', shouldCountKeys: true });
    switch (entry.type) {
      case 'holding':
        return entry;
      case 'taken':
        return undefined;
      case 'written':
        // The queue may be a full semaphore, which the transaction's condition cannot detect.
        return await this.#readIfHolding(entry.token);
      case 'blockedByForeignKey': {
        // A key that enters only to leave again could make another client's try fail. So the queue is read first.
        if (findBlockers(this.#queueKey.mode, await this.#read({ token: undefined })) !== undefined) return undefined;
        const entered = await this.#enter({ shouldCountKeys: true });
        return entered.type === 'holding' ? entered : await this.#readIfHolding(entered.token);
      }
    }
  }

  /** Reads the queue after the key was written. Resolves to undefined if the key would have to wait. */
  async #readIfHolding(token: bigint): Promise<Revisions | undefined> {
    const view = await this.#read({ token });
    if (view.own === undefined) throw keyDeletedError();
    return findBlockers(this.#queueKey.mode, view) === undefined ? view.own : undefined;
  }

  async #waitForLock(token: bigint): Promise<Revisions> {
    const { monitors, ownLockWaits } = this.#parts;
    const queueKey = this.#queueKey;
    const wait = this.#wait;
    const monitor = monitors.of(queueKey.queue);
    // If the callback of a lock requests that lock again, it would wait for itself (own-lock-waits.ts).
    const ownLockWait = ownLockWaits.open(queueKey, monitor.known, (reason) =>
      this.#stop.abort(invalidArgument(`${wait.subject} would wait forever: ${reason}`)),
    );
    this.#giveUpTimer.extendByReadsOf(monitor);
    wait.onQueued(() => monitor.failure?.message ?? ownLockWait?.explain() ?? monitor.describeHolders());
    try {
      return await monitor.waitForLock({ ...queueKey, token, subject: wait.subject }, this.#stop.signal);
    } finally {
      ownLockWait?.close();
    }
  }

  /** Sends `enterTxn`, and repeats it through outages. */
  async #sendEntry(plan: EntryPlan): Promise<Entry> {
    const { calls } = this.#parts.context;
    const { handle, value, onEntryResponse } = this.#options;
    const { signal } = this.#stop;
    const onAttempt = (inDoubt: boolean): void => {
      this.#key.onAttempt(inDoubt);
      this.#giveUpTimer.start();
    };
    const onFailure = (error: unknown): never => {
      this.#key.onFailure(error);
      throw error;
    };
    const request = enterTxn(this.#queueKey, handle.session.id, value, plan);
    const response = await this.#wait.retry(
      () => calls.call('txn', request, { kind: 'repeatable', onAttempt }, { signal }).catch(onFailure),
      signal,
    );
    onEntryResponse?.();
    const entry = parseEntry(this.#queueKey, response);
    if (entry.type === 'holding' || entry.type === 'written') this.#key.onWritten();
    return entry;
  }

  #read({ token }: { token: bigint | undefined }): Promise<QueueView> {
    const { signal } = this.#stop;
    return this.#wait.retry(() => readQueue(this.#parts.context, { ...this.#queueKey, token }, 0, signal), signal);
  }

  #claimSlot(revisions: Revisions): Promise<number> {
    const holder = { ...this.#queueKey, ...revisions, value: this.#options.value };
    return claimSlot(this.#parts.context, holder, this.#wait, this.#stop.signal);
  }

  /** It cannot read its queue. Its key would reach the front unnoticed and block all others, so it leaves. */
  #giveUp(limitMs: number): void {
    const { handle, onGiveUp } = this.#options;
    const message = `the queue of ${this.#wait.subject} could not be read for ${limitMs} ms`;
    this.#stop.abort(new LeaseError('unavailable', message, { retryable: true }));
    // The deletion of the key may fail too, and then only the end of its lease removes it. So no new lock may keep
    // that lease alive. A session that can have just this one key is of no further use, and its renewals stop now.
    handle.discard();
    if (handle.session.isSingleKey) void handle.session.lease.detach();
    onGiveUp?.();
  }

  #translateError(error: unknown): unknown {
    if (!(error instanceof LeaseError)) return error;
    const { handle } = this.#options;
    if (error.code === 'lease_not_found') {
      handle.discard();
      return new LeaseError('lease_lost', 'the lease was not found', { cause: error });
    }
    // If the client created the session and lost it in an outage, a retry gets a new session and may succeed.
    const { lost } = handle.session.lease;
    const isReplaceable = handle.implicit && (lost === 'unreachable' || lost === 'expired');
    return isReplaceable ? withFlags(error, { retryable: true }) : error;
  }
}
