/**
 * A place in the queue of a lock or an election. A *candidate* takes three steps:
 *
 * 1. It enters the queue with a transaction that writes its key, such as `jobs/LEASE-SERIAL` for the lock `jobs`.
 * 2. Unless it holds the lock at once, it waits until its `QueueMonitor` hands the lock over.
 * 3. It returns an `AcquiredKey`. If the wait ends early instead, it leaves the queue by deleting its key.
 *
 * The transaction has a condition (`EntryCondition` in queue-txns.ts), and one of four results:
 *
 * | Result      | Key written | Meaning                                                                        |
 * |-------------|-------------|--------------------------------------------------------------------------------|
 * | `holding`   | Yes         | The response proves that the candidate holds the lock.                         |
 * | `queued`    | Yes         | Only a read of the queue can tell whether it does.                             |
 * | `taken`     | No          | Another candidate is in the way. Only a try (`ifFree`) gets this result.       |
 * | `undecided` | No          | A key that is no candidate is in the way, such as the data `jobs/total`.       |
 *
 * A candidate may be unable to read its queue while its lease is still renewed. Its key would then reach the front
 * unnoticed, and block all others. So such a candidate *gives up*: it deletes its key, and its caller tries again with
 * a new candidate.
 * Invariants: V9 (lock waiters eventually acquire), V14 (unused locks are granted).
 */

import { onAbort, unlessAborted } from '../abort.ts';
import type { Timer } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { invalidArgument, LeaseError, withFlags } from '../errors.ts';
import type { Renewer } from '../lease/renewer.ts';
import type { WireRange } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { checkIntervalMs } from './blocker-checks.ts';
import type { Cleanup } from './cleanup.ts';
import type { SessionHandle } from './implicit-sessions.ts';
import { findBlockers, type Mode } from './mode.ts';
import type { OwnLockWaits } from './own-lock-waits.ts';
import { keyDeletedError, type QueueMonitor, type QueueMonitors } from './queue-monitor.ts';
import { type QueueView, readQueue } from './queue-reads.ts';
import {
  candidateKey,
  type Entry,
  type EntryCondition,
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

/** A key that holds the lock. Its holder must eventually delete it. */
export interface AcquiredKey extends Revisions {
  /** The key, including the client's namespace. */
  readonly key: Uint8Array;
  /** An unanswered request to create the key may still arrive, and create it again after its deletion. */
  readonly createInDoubt: boolean;
  readonly handle: SessionHandle;
  /** The holder's number in a semaphore (slot.ts), if it has asked for one. */
  readonly slot: number | undefined;
}

export interface CandidateOptions {
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly value: Uint8Array;
  /** Whether it claims a slot of its semaphore once it holds the lock. */
  readonly claimsSlot?: boolean;
  /** The session of the key. It is passed on to the `AcquiredKey`, or released if the lock is not acquired. */
  readonly handle: SessionHandle;
  /** Called when the request to enter the queue has got its response. `Locks` then lets another request enter. */
  readonly onEntered?: () => void;
  /** Called when the candidate gives up. A call for several names then releases those that it holds. */
  readonly onGiveUp?: (() => void) | undefined;
}

/** A single attempt to acquire a lock or win an election. */
export class Candidate {
  readonly #parts: QueueParts;
  readonly #wait: Wait;
  readonly #handle: SessionHandle;
  readonly #value: Uint8Array;
  readonly #queueKey: QueueKey;
  readonly #claimsSlot: boolean;
  readonly #onEntered: (() => void) | undefined;
  readonly #onGiveUp: (() => void) | undefined;
  /** A request to create the key got no response, and may still be applied. */
  #createInDoubt = false;
  /** A response has shown that the key exists. Without this or `#createInDoubt`, `#leave` deletes nothing. */
  #hasEntered = false;
  #slot: number | undefined;
  /** Aborts when the wait or the session ends, or the candidate gives up. */
  readonly #stop = new AbortController();
  #monitor: QueueMonitor | undefined;
  #giveUpTimer: Timer | undefined;

  constructor(parts: QueueParts, options: CandidateOptions, wait: Wait) {
    const { queue, mode, value, handle, claimsSlot = false, onEntered, onGiveUp } = options;
    this.#parts = parts;
    this.#wait = wait;
    this.#handle = handle;
    this.#value = value;
    this.#claimsSlot = claimsSlot;
    this.#onEntered = onEntered;
    this.#onGiveUp = onGiveUp;
    this.#queueKey = { queue, mode, key: candidateKey(queue, mode, handle.session.id, handle.session.nextSerial()) };
  }

  /**
   * Whether it reuses an idle lease (implicit-sessions.ts) that may have been revoked, and has put no key under it yet.
   */
  get reliesOnIdleLease(): boolean {
    return this.#handle.isReused === true && !this.#hasEntered;
  }

  /** Enters the queue, and waits until it holds the lock. */
  async acquire(): Promise<AcquiredKey> {
    const revisions = await this.#underSession(async (signal) => {
      // Both conditions only make a semaphore throw if the queue has another limit. `behindWaiter` saves the member the
      // work of counting the queue, and so never yields `holding`.
      const isBehindWaiter = this.#parts.monitors.hasWaiters(this.#queueKey.queue);
      let entry = await this.#enter(isBehindWaiter ? 'behindWaiter' : 'ifSameLimit', signal);
      // A key that is no candidate must not keep this one out for ever. If it hides a semaphore with another limit,
      // this candidate waits for that one, as for any other mode.
      if (entry.type === 'undecided') entry = await this.#enter('always', signal);
      if (entry.type === 'holding') return entry;
      if (entry.type === 'queued') return await this.#waitForLock(entry.token, signal);
      throw new LeaseError('internal', 'the queue was not entered');
    });
    return this.#complete(revisions);
  }

  /** Like `acquire`, but resolves to undefined instead of waiting for other keys. */
  async tryAcquire(): Promise<AcquiredKey | undefined> {
    const revisions = await this.#underSession(async (signal) => {
      const isFree = (view: QueueView): boolean => findBlockers(this.#queueKey.mode, view) === undefined;
      let entry = await this.#enter('ifFree', signal);
      // The lock may be free or not. A key that enters only to leave again could make another client's try fail. So
      // this first reads the queue, and enters as `acquire` does only if the lock is free.
      if (entry.type === 'undecided' && isFree(await this.#read(undefined, signal))) {
        entry = await this.#enter('ifSameLimit', signal);
        if (entry.type === 'undecided') entry = await this.#enter('always', signal);
      }
      if (entry.type === 'holding') return entry;
      if (entry.type === 'taken' || entry.type === 'undecided') return undefined;
      const view = await this.#read(entry.token, signal);
      if (view.own === undefined) throw keyDeletedError();
      return isFree(view) ? view.own : undefined;
    });
    if (revisions !== undefined) return this.#complete(revisions);
    // Awaited, so that the caller's next attempt does not queue behind this one.
    await unlessAborted(this.#leave(), this.#wait.signal);
    return undefined;
  }

  /**
   * Runs `action` with a signal that aborts when the wait or the session ends, or the candidate gives up. If `action`
   * acquires the lock, it resolves to the key's revisions, and this then claims any slot and awaits any renewal.
   * Leaves the queue after any failure.
   */
  async #underSession<T extends Revisions | undefined>(action: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { session, renewal } = this.#handle;
    const stop = this.#stop;
    const unsubscribes = [this.#wait.signal, session.signal].map((each) =>
      onAbort(each, () => stop.abort(each.reason)),
    );
    try {
      const result = await action(stop.signal);
      if (this.#claimsSlot && result !== undefined) {
        const holder = { ...this.#queueKey, ...result, value: this.#value };
        this.#slot = await claimSlot(this.#parts.context, holder, this.#wait, stop.signal);
      }
      // A lease that was idle has only part of its TTL left. Its reuse has started a renewal, which must come first.
      if (renewal !== undefined && result !== undefined) await unlessAborted(renewal, stop.signal);
      return result;
    } catch (error) {
      const reported = this.#translateError(error);
      // Not awaited: a cancelled caller returns at once, even if no member responds.
      void this.#leave();
      throw reported;
    } finally {
      for (const unsubscribe of unsubscribes) unsubscribe();
      this.#giveUpTimer?.cancel();
    }
  }

  /**
   * Gives up if no read confirms the candidate's position after `sinceMs`. The next periodic read (blocker-checks.ts)
   * is due within `checkIntervalMs`. The candidate should keep its place in any outage that its lease survives, so that
   * read gets a whole TTL to succeed, or the client's timeout if that is longer.
   */
  #startGiveUpTimer(sinceMs: number): void {
    const { clock, timeoutMs } = this.#parts.context;
    const { session } = this.#handle;
    const limitMs = checkIntervalMs + Math.max(session.ttl, timeoutMs);
    this.#giveUpTimer = clock.after(Math.ceil(sinceMs + limitMs - clock.monotonicMs()), () => {
      const confirmedMs = this.#monitor?.confirmedMs ?? sinceMs;
      if (confirmedMs > sinceMs) return this.#startGiveUpTimer(confirmedMs);
      const message = `the queue of ${this.#wait.subject} could not be read for ${limitMs} ms`;
      this.#stop.abort(new LeaseError('unavailable', message, { retryable: true }));
      // The deletion of the key may fail too. No new lock may use the session, so that its lease ends with the key.
      this.#handle.discard();
      // A session whose key has no serial, as with etcd's clients (`nameAsEtcd`), may have only that one key. The
      // caller cannot try again under it, so its renewals stop, and its lease expires.
      if (session.isSingleKey) void session.lease.detach();
      this.#onGiveUp?.();
    });
  }

  #translateError(error: unknown): unknown {
    if (!(error instanceof LeaseError)) return error;
    const handle = this.#handle;
    if (error.code === 'lease_not_found') {
      handle.discard();
      return new LeaseError('lease_lost', 'the lease was not found', { cause: error });
    }
    // If the client created the session and lost it in an outage, a retry gets a new session and may succeed.
    const { lost } = handle.session.lease;
    const replaceable = handle.implicit && (lost === 'unreachable' || lost === 'expired');
    return replaceable ? withFlags(error, { retryable: true }) : error;
  }

  /** Returns the acquired key, unless the wait or the session has ended in the meantime. */
  #complete({ token, modRevision, revision }: Revisions): AcquiredKey {
    const handle = this.#handle;
    const { key } = this.#queueKey;
    const ended = [this.#wait.signal, handle.session.signal].find(({ aborted }) => aborted);
    if (ended !== undefined) {
      void this.#leave();
      throw lostError(ended);
    }
    // From now on the key protects running work, so closing the client must not delete it.
    this.#parts.cleanup.untrack(key);
    return { key, token, modRevision, revision, createInDoubt: this.#createInDoubt, handle, slot: this.#slot };
  }

  /** Leaves the queue and releases the session handle. Never rejects. */
  async #leave(): Promise<void> {
    const { cleanup } = this.#parts;
    const removal = {
      key: this.#queueKey.key,
      // No other candidate ever has this key, so it is deleted without comparing a token.
      token: undefined,
      createInDoubt: this.#createInDoubt,
      handle: this.#handle,
    };
    if (this.#hasEntered || removal.createInDoubt) await cleanup.remove(removal).catch(() => {});
    else {
      cleanup.untrack(removal.key);
      await this.#handle.release();
    }
  }

  async #enter(when: EntryCondition, signal: AbortSignal): Promise<Entry> {
    const { context, cleanup } = this.#parts;
    // Once a request is sent, the key may exist, and must be deleted if the client closes or the candidate gives up.
    const onAttempt = (inDoubt: boolean): void => {
      this.#createInDoubt ||= inDoubt;
      cleanup.track(this.#queueKey.key);
      if (this.#giveUpTimer === undefined) this.#startGiveUpTimer(context.clock.monotonicMs());
    };
    const onFailure = (error: unknown): never => {
      this.#createInDoubt ||= !(error instanceof LeaseError) || error.mayHaveApplied;
      throw error;
    };
    const request = enterTxn(this.#queueKey, this.#handle.session.id, this.#value, when);
    const response = await this.#wait.retry(
      () => context.calls.call('txn', request, { kind: 'repeatable', onAttempt }, { signal }).catch(onFailure),
      signal,
    );
    this.#onEntered?.();
    const entry = parseEntry(this.#queueKey, response);
    this.#hasEntered = entry.type === 'holding' || entry.type === 'queued';
    return entry;
  }

  async #waitForLock(token: bigint, signal: AbortSignal): Promise<Revisions> {
    const { monitors, ownLockWaits } = this.#parts;
    const queueKey = this.#queueKey;
    const wait = this.#wait;
    const monitor = monitors.of(queueKey.queue);
    // If the callback of a lock requests that lock again, it would wait for itself (own-lock-waits.ts).
    const ownLockWait = ownLockWaits.open(queueKey, monitor, (reason) =>
      this.#stop.abort(invalidArgument(`${wait.subject} would wait forever: ${reason}`)),
    );
    this.#monitor = monitor;
    // An alarm, such as that of a full quota, fails a new lock request. This one keeps its place in the queue.
    wait.outlastsAlarms = true;
    // The reason that the error of a timeout gives.
    wait.blockedBy = () => monitor.failure?.message ?? ownLockWait?.explain() ?? monitor.describeHolders();
    try {
      return await monitor.waitForLock({ ...queueKey, token, subject: wait.subject }, signal);
    } finally {
      ownLockWait?.close();
    }
  }

  #read(token: bigint | undefined, signal: AbortSignal): Promise<QueueView> {
    return this.#wait.retry(() => readQueue(this.#parts.context, { ...this.#queueKey, token }, 0, signal), signal);
  }
}
