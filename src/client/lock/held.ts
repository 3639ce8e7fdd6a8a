/**
 * An acquired lock, from its acquisition until its key is deleted. That takes two steps.
 *
 * First the lock *ends*, which aborts its signal. It ends once, in one of four ways:
 *
 * | End                                   | Reported by          | `release`                 |
 * |---------------------------------------|----------------------|---------------------------|
 * | The holder releases it.               | `release`            | Resolves                  |
 * | Its session's lease is lost.          | The session's signal | Rejects with `lease_lost` |
 * | Someone else deletes its key.         | A watch on the key   | Rejects with `not_held`   |
 * | It is held for longer than `maxHold`. | `MaxHold`            | Rejects with `not_held`   |
 *
 * A revocation both loses the lease and deletes the key. Whichever is reported first gives the error.
 *
 * Then `#releaseOnce` deletes the key. The holder calls `release` even after a loss, because the key may still exist
 * and the session is still in use. Only after `maxHold` does the client begin the release for the holder.
 *
 * After a pause of the process, timers fire late, and the holder could act on a lock that has passed on. So whatever
 * tells the holder about the lock first reads the clocks (`checkForLoss`).
 */

import { checkOnRead, onAbort } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import { type Clock, elapsedMs, type Instant, readClocks, type Timer } from '../clock.ts';
import { channels, type LockLossMessage, type LockMessage } from '../diagnostics.ts';
import { invalidArgument, LeaseError } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import { escapeControls } from '../listing/escape.ts';
import { encodeIdentity, type Identity } from '../listing/identity.ts';
import type { CallSettings } from '../transport/calls.ts';
import { withoutNamespace } from '../values.ts';
import type { DeletionCause } from '../watch/causes.ts';
import { type KeyDeletion, watchForDeletion } from '../watch/deletion.ts';
import type { Subscription } from '../watch/subscription.ts';
import type { AcquiredKey } from './candidate-key.ts';
import type { Removal } from './cleanup.ts';
import { MaxHold } from './max-hold.ts';
import type { QueueParts } from './queue.ts';
import { heldCompares } from './queue-txns.ts';
import { lostError } from './wait.ts';

interface HoldOptions {
  /** Delays the watch on the key, so that a lock that is held briefly needs none. By default it begins at once. */
  readonly watchDelayMs?: number;
  /** Describes the holder, and is stored in the key. Undefined in an election, whose value is the application's. */
  readonly identity?: Identity;
  /** Identifies the lock on the diagnostics channels. Undefined in an election. */
  readonly lock?: LockMessage;
}

interface Loss {
  readonly type: 'lost';
  readonly cause: LockLossMessage['cause'];
  readonly error: LeaseError;
  /** The lock was lost because the client was closed. */
  readonly isByClose: boolean;
}

/** It leaves `held` once. After `released`, it also records what became of the request to delete the key. */
type State =
  | { readonly type: 'held' }
  | { readonly type: 'released' }
  /** The holder has released it, and the request to delete the key has failed. */
  | { readonly type: 'releaseFailed' }
  /** The holder has released it, and the response showed that someone else had deleted the key before. */
  | { readonly type: 'releasedTooLate'; readonly error: LeaseError }
  | Loss;

const heldState: State = { type: 'held' };
const releasedState: State = { type: 'released' };

/** How long the release after `maxHold` waits for the deletion, which then continues in the background. */
const exceededRemovalMsMax = 1_000;

/** An acquired lock. An election's `Term` extends it. */
export class Held implements AsyncDisposable {
  /** The lock's key, without the client's namespace. */
  readonly key: Uint8Array;
  /**
   * Fencing token: unique, and increasing in queue order. An exclusive holder's token exceeds all earlier holders'
   * tokens. Send it with each request to the protected resource, which should reject tokens smaller than the greatest
   * it has seen.
   */
  readonly token: bigint;
  /** @internal The state shared by a client's locks. */
  protected readonly parts: QueueParts;
  /** @internal The lock's key in its queue. */
  readonly acquired: AcquiredKey;
  readonly #identity: Identity | undefined;
  readonly #lock: LockMessage | undefined;
  /** Only for the diagnostics channel `hold`, and undefined if that had no subscriber. */
  readonly #acquiredAt: Instant | undefined;

  #state = heldState;
  /** Controls `signal`. Created on first use. Only `interrupt` aborts it before the lock ends. */
  #abort: AbortController | undefined;

  /** Stops listening to the session's signal. */
  readonly #unsubscribe: () => void = () => {};
  #watchTimer: Timer | undefined;
  #watch: Subscription | undefined;
  /** With the client option `maxBlocked`, a worker thread watches the key too (lease/thread). This ends its watch. */
  readonly #stopThreadWatch: (() => void) | undefined;
  #maxHold: MaxHold | undefined;

  /** The result of the release, once that has begun. */
  #release: Promise<void> | undefined;
  /**
   * A lost lock's key may still exist, and this client then deletes it. In the history, that would look like an
   * ordinary release. So the client first writes this value, from which `leasectl why` learns of the loss.
   */
  #lastValue: Uint8Array | undefined;
  #deletionCause: DeletionCause | undefined;

  /** @internal Use `client.lock`. */
  constructor(parts: QueueParts, acquired: AcquiredKey, { watchDelayMs, identity, lock }: HoldOptions = {}) {
    this.parts = parts;
    this.acquired = acquired;
    this.key = withoutNamespace(acquired.key, parts.context.namespace);
    this.token = acquired.token;
    this.#identity = identity;
    this.#lock = lock;
    if (channels.hold.hasSubscribers) this.#acquiredAt = readClocks(parts.context.clock);
    const { session } = acquired.handle;
    // If the lease is already lost, this ends the lock at once, and no watch is needed.
    this.#unsubscribe = onAbort(session.signal, () => this.#onLeaseLost());
    if (this.#state.type !== 'held') return;
    this.#stopThreadWatch = parts.renewer.partner?.watchKey?.(acquired, (deletion) => this.#onDeleted(deletion));
    if (watchDelayMs === undefined) this.#watchKey();
    else this.#watchTimer = parts.context.clock.after(watchDelayMs, () => this.#watchKey());
  }

  /**
   * Aborts before the lease can expire, when the lock is released, and shortly after someone else deletes its key or
   * revokes its lease. Its reason is a `LeaseError`: `lease_lost`, or `not_held` if the key was deleted, the lock
   * released or `maxHold` exceeded. Reading its state checks whether the lease has timed out.
   */
  get signal(): AbortSignal {
    return this.lossSignal();
  }

  /**
   * A number from 0 to `limit - 1` that no other present holder of the semaphore has. Reading it throws
   * `invalid_argument` unless the semaphore was acquired with `slot: true`.
   */
  get slot(): number {
    if (this.acquired.slot !== undefined) return this.acquired.slot;
    throw invalidArgument('this lock has no slot; ask for one with client.semaphore(name, { limit, slot: true })');
  }

  /** @internal The revision at which it was acquired. */
  get revision(): bigint {
    return this.acquired.revision;
  }

  /** @internal Why it was lost; undefined if it is held or was released. */
  get loss(): LeaseError | undefined {
    this.checkForLoss();
    return this.#state.type === 'lost' ? this.#state.error : undefined;
  }

  /** Whether the lock is still held. Checks whether the lease has timed out and sends no request. */
  held(): boolean {
    this.checkForLoss();
    return this.#state.type === 'held' && this.acquired.handle.session.held();
  }

  /**
   * A condition for `client.txn().if(held.guard)`: the transaction succeeds only while the cluster considers the lock
   * held. If the lock is known to be lost, both reading the guard and passing it to `if` throw `lease_lost` or
   * `not_held`.
   */
  get guard(): Guard {
    const { key, token, handle } = this.acquired;
    const check = (): void => this.check();
    check();
    return {
      get compare(): Guard['compare'] {
        check();
        return heldCompares(key, token, handle.session.id);
      },
    };
  }

  /** @internal Like `guard`, but does not throw once the lock has ended. */
  get uncheckedGuard(): Guard {
    const { key, token, handle } = this.acquired;
    return { compare: heldCompares(key, token, handle.session.id) };
  }

  /**
   * Releases the lock by deleting its key; a newer holder's key is never affected. Rejects with `lease_lost` or
   * `not_held` if the lock was already lost, and with `closed` after `client.close()`, which leaves it to expire. If
   * the request fails, rejects with its error and retries in the background; calling `release` again then sends a new
   * request. Otherwise further calls return the first result.
   */
  release(settings: CallSettings = {}): Promise<void> {
    if (this.#state.type !== 'releaseFailed') return this.#releaseOnce(settings);
    this.#release = this.#retryRelease(settings);
    return this.#release;
  }

  /**
   * @internal Like `release`, for a holder whose last write deletes the key too. `deleteKey` sends that write once the
   * lock has ended, and resolves to whether the key was deleted. If not, or if the lock was lost, the usual request is.
   */
  releaseBy(deleteKey: () => Promise<boolean>): Promise<void> {
    return this.#releaseOnce({}, deleteKey);
  }

  /** Like `release`, but never rejects, so that it cannot mask an error from the enclosing block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#releaseOnce().catch(() => {});
  }

  /**
   * @internal Runs the callback and releases the lock. Rejects only if the callback does, or if the lock was lost
   * before it finished.
   */
  async run<T>(callback: (held: Held) => T | Promise<T>): Promise<T> {
    let result: T;
    try {
      result = await this.withinMaxHold(() => callback(this));
    } catch (error) {
      await this[Symbol.asyncDispose]();
      throw error;
    }
    // If only the request fails, the lock was held to the end, and the deletion is retried in the background.
    await this.#releaseOnce().catch(() => {});
    const state = this.#state;
    if (state.type === 'lost' || state.type === 'releasedTooLate') throw lostDuringCallbackError(state.error);
    return result;
  }

  // Noticing the end.

  /** @internal Throws if the lock is no longer held. */
  protected check(): void {
    if (!this.held()) throw notHeldError(this.#state);
  }

  /** @internal The signal that aborts when the lock is no longer held. `Term` builds its own `signal` from it. */
  protected lossSignal(): AbortSignal {
    this.checkForLoss();
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#state.type !== 'held') this.#abort.abort(notHeldError(this.#state));
      checkOnRead(this.#abort.signal, () => this.checkForLoss());
    }
    return this.#abort.signal;
  }

  /** @internal Ends the lock if the clocks show that the lease has timed out, or that `maxHold` has passed. */
  protected checkForLoss(): void {
    // Reading the session's signal checks the deadline. The listener on that signal may not have run yet.
    if (this.#state.type === 'held' && this.acquired.handle.session.signal.aborted) this.#onLeaseLost();
    this.#maxHold?.check();
  }

  /** Notices when the key is deleted by an operator or another client, including before this call. */
  #watchKey(): void {
    this.#watchTimer = undefined;
    this.checkForLoss();
    if (this.#state.type !== 'held') return;
    this.#watch = watchForDeletion(this.parts.watchPool, this.acquired, (deletion) => this.#onDeleted(deletion));
  }

  #onLeaseLost(): void {
    const { lease, signal } = this.acquired.handle.session;
    // Only an unreachable lease may still exist. This client's deletion of the key must then not look like a release.
    if (lease.lost === 'unreachable') this.countEndAsLoss();
    this.#lose('lease', lostError(signal));
  }

  #onDeleted({ cause, unlockedBy }: KeyDeletion): void {
    this.#deletionCause = cause;
    // If the lease expired during a pause, this event can arrive before the lease's timer fires. The lease's error
    // names the pause and its remedy, so that error takes precedence.
    this.checkForLoss();
    if (cause === 'expired' || cause === 'revoked') this.#lose('lease', keyDeletedError());
    else this.#lose('deleted', unlockedBy === undefined ? keyDeletedError() : unlockedError(unlockedBy));
  }

  /** Has no effect if the lock has already ended. */
  #lose(cause: LockLossMessage['cause'], error: LeaseError): void {
    if (this.#state.type !== 'held') return;
    const isByClose = this.parts.context.closed.aborted && this.acquired.handle.session.lease.lost === 'closed';
    this.#end({ type: 'lost', cause, error, isByClose });
    this.#publishLoss(cause, error);
  }

  #end(state: State): void {
    if (this.#state.type !== 'held') return;
    this.#state = state;
    this.#unsubscribe();
    this.#watchTimer?.cancel();
    this.#stopThreadWatch?.();
    this.#watch?.close();
    this.#abort?.abort(notHeldError(state));
    if (this.#lock === undefined || this.#acquiredAt === undefined) return;
    const duration = elapsedMs(this.parts.context.clock, this.#acquiredAt);
    channels.hold.publish({ ...this.#lock, token: this.token, duration });
  }

  #publishLoss(cause: LockLossMessage['cause'], error: LeaseError): void {
    if (this.#lock === undefined || !channels.loss.hasSubscribers) return;
    channels.loss.publish({ ...this.#lock, token: this.token, cause, error });
  }

  // Deleting the key.

  /** Only the first call has an effect. Later ones return the same result. */
  #releaseOnce(settings: CallSettings = {}, deleteKey?: () => Promise<boolean>): Promise<void> {
    // If `maxHold` has just passed, this check itself begins the release (`exceedMaxHold`).
    this.checkForLoss();
    if (this.#release !== undefined) return this.#release;
    this.stopMaxHold();
    // `#releaseHeld` aborts the signal at once, and a listener may call `release`. So the result is stored first.
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#release = promise;
    resolve(this.#state.type === 'lost' ? this.#releaseLost(this.#state) : this.#releaseHeld(settings, deleteKey));
    return promise;
  }

  async #releaseHeld(settings: CallSettings, deleteKey?: () => Promise<boolean>): Promise<void> {
    const { context, cleanup } = this.parts;
    this.#end(releasedState);
    if (deleteKey !== undefined && (await deleteKey())) return await cleanup.finish(this.#removal(), settings);
    const start = readClocks(context.clock);
    const { remaining } = this.acquired.handle.session.lease;
    const keyExisted = await cleanup.remove(this.#removal(), settings).catch((error) => this.#failRelease(error));
    // A missing key means that another client deleted it, unless the release took so long that the lease may have
    // expired meanwhile. The work had finished by then, so that is no error.
    if (keyExisted || elapsedMs(context.clock, start) >= remaining) return;
    const error = keyDeletedError();
    this.#state = { type: 'releasedTooLate', error };
    this.#publishLoss('deleted', error);
    throw error;
  }

  /** Deletes the key, in case it still exists, and rejects with the reason for the loss. */
  async #releaseLost({ cause, error, isByClose }: Loss): Promise<never> {
    const { context, cleanup } = this.parts;
    const removal = cleanup.remove(this.#removal()).catch(() => {});
    // Only after `maxHold` is the deletion worth a wait. Otherwise the key is gone, or the cluster is out of reach.
    if (cause === 'maxHold') await withinMs(context.clock, exceededRemovalMsMax, removal);
    throw isByClose ? releaseAfterCloseError(error) : error;
  }

  async #retryRelease(settings: CallSettings): Promise<void> {
    this.#state = releasedState;
    await this.parts.cleanup.delete(this.#removal(), settings).catch((error) => this.#failRelease(error));
  }

  #failRelease(error: unknown): never {
    if (this.#state.type === 'released') this.#state = { type: 'releaseFailed' };
    throw error;
  }

  #removal(): Removal {
    return this.#lastValue === undefined ? this.acquired : { ...this.acquired, lastValue: this.#lastValue };
  }

  // The option `maxHold`. Whoever acquires the lock starts it, because a job counts it only from the start of its run.

  /** @internal */
  startMaxHold(ms: number): void {
    this.#maxHold = new MaxHold(this.parts.context.clock, ms, () => this.exceedMaxHold(ms));
  }

  /** @internal */
  stopMaxHold(): void {
    this.#maxHold?.stop();
  }

  /** @internal Runs `work`, but rejects without waiting for it once `maxHold` is exceeded. */
  withinMaxHold<T>(work: () => T | Promise<T>): T | Promise<T> {
    return this.#maxHold === undefined ? work() : this.#maxHold.waitFor(work());
  }

  /** @internal Ends the lock and deletes its key. Called by `MaxHold`, or by the timer of `leasectl lock`. */
  exceedMaxHold(ms: number): void {
    // This comes first, or the `checkForLoss` in `#releaseOnce` would call this method again.
    this.stopMaxHold();
    if (this.#state.type === 'held') this.#lastValue = encodeIdentity({ ...this.#identity, maxHoldMs: ms });
    this.#lose('maxHold', new LeaseError('not_held', `the lock was held for longer than its maxHold of ${ms} ms`));
    // A lock that was already lost is released too. Its callback may hang and never release it, and its session would
    // then stay in use for ever.
    this.#releaseOnce().catch(() => {});
    this.#maxHold?.stopWaiting(lostDuringCallbackError(notHeldError(this.#state)));
  }

  /** @internal Whether `maxHold` is what ended the lock. */
  get hasExceededMaxHold(): boolean {
    return this.#state.type === 'lost' && this.#state.cause === 'maxHold';
  }

  // For partitions and `leasectl`.

  /** @internal Aborts the signal, to tell the callback of a partition to stop. The lock is still held. */
  interrupt(reason: unknown): void {
    if (!this.lossSignal().aborted) this.#abort?.abort(reason);
  }

  /** @internal Why the lock's key was deleted, if a delete event reported that. `leasectl lock` shows it. */
  get deletionCause(): DeletionCause | undefined {
    return this.#deletionCause;
  }

  /** @internal Has the history show the end as a loss. `leasectl lock` calls this just before the lease times out. */
  countEndAsLoss(): void {
    if (this.#identity !== undefined) this.#lastValue ??= encodeIdentity({ ...this.#identity, lost: true });
  }

  /**
   * @internal If the lock was lost, writes `#lastValue` to the key and deletes it. This is for `leasectl lock`, which
   * ends its session instead of calling `release`. Never rejects.
   */
  async recordLoss(settings: CallSettings): Promise<void> {
    this.checkForLoss();
    // `exceedMaxHold` has begun a release, which writes the value itself.
    if (this.hasExceededMaxHold) return await this[Symbol.asyncDispose]();
    if (this.#lastValue !== undefined) await this.parts.cleanup.delete(this.#removal(), settings).catch(() => {});
  }
}

checkMethods(Held.prototype, ['await held.release(settings?)']);

/** Why a lock that has ended is not held. */
function notHeldError(state: State): LeaseError {
  return state.type === 'lost' ? state.error : new LeaseError('not_held', 'the lock was released');
}

function keyDeletedError(): LeaseError {
  return new LeaseError('not_held', 'the lock key was deleted by another client, or lost in a recovery of the cluster');
}

function unlockedError(unlockedBy: string): LeaseError {
  return new LeaseError('not_held', `an operator ended it: the lock was unlocked by ${escapeControls(unlockedBy)}`);
}

function releaseAfterCloseError(cause: LeaseError): LeaseError {
  const message = 'the client is closed, so the lock passes on only when its TTL expires; release it before close()';
  return new LeaseError('closed', message, { cause });
}

/** The error of a call whose callback has run, given the reason why its lock was lost. */
export function lostDuringCallbackError(cause: LeaseError): LeaseError {
  const message = `the callback ran, but the lock was lost: ${cause.message}`;
  return new LeaseError(cause.code, message, { mayHaveApplied: true, cause });
}

/** Resolves when `work` does, or after `ms`. */
function withinMs(clock: Clock, ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, resolve);
    void work.then(() => {
      timer.cancel();
      resolve();
    });
  });
}
