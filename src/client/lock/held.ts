/**
 * An acquired lock or term. It is held until it is released, its session's lease is lost, or its key is deleted. Every
 * query compares elapsed time with the lease's TTL instead of relying on a timer, so the result is correct immediately
 * after a process pause.
 */

import { checkOnRead, onAbort, unlessAborted } from '../abort.ts';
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
import type { AcquiredKey, QueueParts } from './queue.ts';
import { heldCompares } from './queue-txns.ts';
import { lostError } from './wait.ts';

interface HoldOptions {
  /** The time before the key is watched; none by default. */
  readonly watchDelayMs?: number;
  /** The value of the key. Undefined in an election, where the value is the application's. */
  readonly identity?: Identity;
  /** Identifies the lock on the diagnostics channels. Undefined in an election. */
  readonly lock?: LockMessage;
}

interface MaxHold {
  readonly ms: number;
  readonly start: Instant;
  readonly timer: Timer;
}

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
  /** Why it is no longer held. The error of a release is created only if someone asks for it. */
  #ended: LeaseError | 'released' | undefined;
  #loss: LeaseError | undefined;
  /** The client was closed while the lock was held. */
  #wasHeldAtClose = false;
  #abort: AbortController | undefined;
  /** Stops listening to the session's signal. */
  readonly #unsubscribe: () => void = () => {};
  #watchTimer: Timer | undefined;
  #watch: Subscription | undefined;
  /** Ends the watch that the thread of `maxBlocked` has on the key. */
  readonly #stopThreadWatch: (() => void) | undefined;
  readonly #identity: Identity | undefined;
  readonly #lock: LockMessage | undefined;
  /** Undefined if the channel for holds had no subscriber. */
  readonly #acquiredAt: Instant | undefined;
  #maxHold: MaxHold | undefined;
  /** Aborts when the maximum hold time is exceeded. */
  #exceeded: AbortController | undefined;
  /** The value with which the key is deleted after its maximum hold time. */
  #exceededValue: Uint8Array | undefined;
  /** The holder has stopped its work because the lease was about to time out. */
  #isGivenUp = false;
  #released: Promise<void> | undefined;
  /** The last request to delete the key failed. */
  #releaseFailed = false;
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
    this.#unsubscribe = onAbort(session.signal, () => this.#lose('lease', lostError(session.signal)));
    if (this.#ended === undefined) {
      this.#stopThreadWatch = parts.renewer.partner?.watchKey?.(acquired, (deletion) => this.#onDeleted(deletion));
    }
    if (watchDelayMs === undefined) this.#watchKey();
    else if (this.#ended === undefined) {
      this.#watchTimer = parts.context.clock.after(watchDelayMs, () => this.#watchKey());
    }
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

  /** @internal */
  get hasExceededMaxHold(): boolean {
    return this.#exceededValue !== undefined;
  }

  /** @internal Why it was lost; undefined if it is held or was released. */
  get loss(): LeaseError | undefined {
    this.checkForLoss();
    return this.#loss;
  }

  /** @internal Why the lock's key was deleted, if a delete event reported that. */
  get deletionCause(): DeletionCause | undefined {
    return this.#deletionCause;
  }

  /** Whether the lock is still held. Checks whether the lease has timed out and sends no request. */
  held(): boolean {
    this.checkForLoss();
    return this.#ended === undefined && this.acquired.handle.session.held();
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

  /**
   * Releases the lock by deleting its key; a newer holder's key is never affected. Rejects with `lease_lost` or
   * `not_held` if the lock was already lost, and with `closed` after `client.close()`, which leaves it to expire. If
   * the request fails, rejects with its error and retries in the background; calling `release` again then sends a new
   * request. Otherwise further calls return the first result.
   */
  release(settings: CallSettings = {}): Promise<void> {
    if (this.#releaseFailed) this.#released = this.#retryRelease(settings);
    // The check may find that the maximum hold time has passed, and release the lock.
    this.checkForLoss();
    this.stopMaxHold();
    if (this.#released !== undefined) return this.#released;
    // The release aborts the signal at once, and a listener may call this method again.
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#released = promise;
    resolve(this.#release(settings));
    return this.#released;
  }

  /** Like `release`, but never rejects, so that it cannot mask an error from the enclosing block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#released ?? this.release()).catch(() => {});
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
    await (this.#released ?? this.release()).catch((cause: LeaseError) => {
      if (!this.#releaseFailed) throw lostDuringCallbackError(this.#loss ?? cause);
    });
    return result;
  }

  /** @internal Makes the lock pass on after `ms` from now. */
  startMaxHold(ms: number): void {
    const { clock } = this.parts.context;
    const timer = clock.after(ms, () => this.exceedMaxHold(ms), 'background');
    this.#maxHold = { ms, start: readClocks(clock), timer };
    this.#exceeded = new AbortController();
  }

  /** @internal */
  stopMaxHold(): void {
    this.#maxHold?.timer.cancel();
    this.#maxHold = undefined;
  }

  /** @internal Aborts the signal and deletes the key, because the lock was held for longer than `ms`. */
  exceedMaxHold(ms: number): void {
    this.stopMaxHold();
    if (this.#ended === undefined) {
      this.#exceededValue = encodeIdentity({ ...this.#identity, maxHoldMs: ms });
      this.#lose('maxHold', new LeaseError('not_held', `the lock was held for longer than its maxHold of ${ms} ms`));
    }
    // A lock that was lost earlier is released too, because a callback that hangs would keep its lease in use.
    void this[Symbol.asyncDispose]();
    this.#exceeded?.abort(lostDuringCallbackError(this.#reason()));
  }

  /** @internal Runs `work`, but rejects without waiting for it once the maximum hold time is exceeded. */
  withinMaxHold<T>(work: () => T | Promise<T>): T | Promise<T> {
    const signal = this.#exceeded?.signal;
    return signal === undefined ? work() : unlessAborted(Promise.resolve(work()), signal);
  }

  /** @internal Aborts the signal, to tell the holder to stop. The lock is still held. */
  interrupt(reason: unknown): void {
    if (!this.lossSignal().aborted) this.#abort?.abort(reason);
  }

  /** @internal Makes the end of the lock count as a loss, for a holder that stops before its lease has timed out. */
  giveUp(): void {
    this.#isGivenUp = true;
  }

  /**
   * @internal Marks and deletes the key if the lock was lost, for a caller that ends its session without `release`.
   * Never rejects.
   */
  async recordLoss(settings: CallSettings): Promise<void> {
    // The release has begun, and marks the key itself.
    if (this.hasExceededMaxHold) return await this[Symbol.asyncDispose]();
    const lastValue = this.#lostValue();
    if (lastValue !== undefined) {
      await this.parts.cleanup.delete({ ...this.acquired, lastValue }, settings).catch(() => {});
    }
  }

  /** @internal Throws if the lock is no longer held. */
  protected check(): void {
    if (!this.held()) throw this.#reason();
  }

  /** @internal Returns the signal that aborts when the lock is no longer held. */
  protected lossSignal(): AbortSignal {
    this.checkForLoss();
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#ended !== undefined) this.#abort.abort(this.#reason());
      checkOnRead(this.#abort.signal, () => this.checkForLoss());
    }
    return this.#abort.signal;
  }

  /** @internal Compares the clocks with the lease's deadline and `maxHold`. After the latter, it releases the lock. */
  protected checkForLoss(): void {
    // Reading the session's signal checks the deadline. The listener on that signal may not have run yet.
    const signal = this.#ended === undefined ? this.acquired.handle.session.signal : undefined;
    if (signal?.aborted === true) this.#lose('lease', lostError(signal));
    const maxHold = this.#maxHold;
    if (maxHold !== undefined && elapsedMs(this.parts.context.clock, maxHold.start) >= maxHold.ms) {
      this.exceedMaxHold(maxHold.ms);
    }
  }

  #reason(): LeaseError {
    if (!(this.#ended instanceof LeaseError)) this.#ended = new LeaseError('not_held', 'the lock was released');
    return this.#ended;
  }

  #end(reason: LeaseError | 'released'): void {
    if (this.#ended !== undefined) return;
    this.#ended = reason;
    this.#unsubscribe();
    this.#watchTimer?.cancel();
    this.#stopThreadWatch?.();
    this.#watch?.close();
    this.#abort?.abort(this.#reason());
    if (this.#lock === undefined || this.#acquiredAt === undefined) return;
    const duration = elapsedMs(this.parts.context.clock, this.#acquiredAt);
    channels.hold.publish({ ...this.#lock, token: this.token, duration });
  }

  #lose(cause: LockLossMessage['cause'], error: LeaseError): void {
    if (this.#ended !== undefined) return;
    this.#loss = error;
    this.#wasHeldAtClose = this.parts.context.closed.aborted && this.acquired.handle.session.lease.lost === 'closed';
    this.#end(error);
    this.#publishLoss(cause, error);
  }

  #publishLoss(cause: LockLossMessage['cause'], error: LeaseError): void {
    if (this.#lock === undefined || !channels.loss.hasSubscribers) return;
    channels.loss.publish({ ...this.#lock, token: this.token, cause, error });
  }

  /** The key can outlast an abandoned lease. This value tells `leasectl why` that its deletion was not a release. */
  #lostValue(): Uint8Array | undefined {
    if (this.#exceededValue !== undefined) return this.#exceededValue;
    const isGivenUp = this.#isGivenUp || this.acquired.handle.session.lease.lost === 'unreachable';
    return isGivenUp && this.#identity !== undefined ? encodeIdentity({ ...this.#identity, lost: true }) : undefined;
  }

  async #release(settings: CallSettings): Promise<void> {
    const lost = this.held() ? undefined : this.#reason();
    const { context, cleanup } = this.parts;
    const start = readClocks(context.clock);
    const { remaining } = this.acquired.handle.session.lease;
    this.#end('released');
    if (lost !== undefined) {
      const removal = cleanup.remove({ ...this.acquired, lastValue: this.#lostValue() }).catch(() => {});
      // After any other loss, the key is gone or the cluster is out of reach.
      if (this.hasExceededMaxHold) await withinMs(context.clock, exceededRemovalMsMax, removal);
      throw this.#wasHeldAtClose ? releaseAfterCloseError(lost) : lost;
    }
    const removal = this.#isGivenUp ? { ...this.acquired, lastValue: this.#lostValue() } : this.acquired;
    const found = await cleanup.remove(removal, settings).catch((error) => this.#failRelease(error));
    // The key was already gone. If the lease cannot have expired yet, another client deleted it. Otherwise it may have
    // expired during a slow release, after the work had finished, which is not an error.
    if (found || elapsedMs(context.clock, start) >= remaining) return;
    const error = keyDeletedError();
    this.#publishLoss('deleted', error);
    throw error;
  }

  async #retryRelease(settings: CallSettings): Promise<void> {
    this.#releaseFailed = false;
    await this.parts.cleanup.delete(this.acquired, settings).catch((error) => this.#failRelease(error));
  }

  #failRelease(error: unknown): never {
    this.#releaseFailed = true;
    throw error;
  }

  /** Notices when the key is deleted by an operator or another client, including before this call. */
  #watchKey(): void {
    this.#watchTimer = undefined;
    this.checkForLoss();
    if (this.#ended !== undefined) return;
    this.#watch = watchForDeletion(this.parts.watchPool, this.acquired, (deletion) => this.#onDeleted(deletion));
  }

  #onDeleted({ cause, unlockedBy }: KeyDeletion): void {
    this.#deletionCause = cause;
    // After a pause, the deletion may be seen before the lease's timeout, whose error names the cause and the remedy.
    this.checkForLoss();
    if (cause === 'expired' || cause === 'revoked') this.#lose('lease', keyDeletedError());
    else this.#lose('deleted', unlockedBy === undefined ? keyDeletedError() : unlockedError(unlockedBy));
  }
}

checkMethods(Held.prototype, ['await held.release(settings?)']);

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
