/**
 * Acquires locks of every mode, with or without waiting, and runs callbacks under them. A call makes one request for
 * each of its names. A request runs within a `Wait`, which enforces its timeout and signal, and repeats `#attempt`
 * after an outage. Each attempt gets a session, and enters the lock's queue as a new `Candidate` (queue.ts). The key
 * that it acquires becomes a `Held`.
 *
 * The method and the option `timeout` decide what ends a request (`waitOptionsOf`):
 *
 * | `timeout`  | If the lock is not free, `lock` | In an outage, `lock`           | In an outage, `tryLock` |
 * |------------|---------------------------------|--------------------------------|-------------------------|
 * | None       | Waits                           | Retries, but see below         | Fails at once           |
 * | 0          | Fails at once                   | Fails at once                  | Fails at once           |
 * | Finite     | Waits until the timeout         | Retries until the timeout      | Like `lock`             |
 * | `Infinity` | Waits                           | Retries                        | Like `lock`             |
 *
 * `tryLock` never waits for a holder. A `lock` with neither timeout nor signal fails at once if the client has never
 * reached the cluster, because nothing else would end the wait of a client whose endpoints are wrong.
 */

import { hostname } from 'node:os';
import { Deadline } from '../deadline.ts';
import { channels, type LockMessage, type LockTraceMessage, traces } from '../diagnostics.ts';
import { hasCode, invalidArgument, LeaseError, withFlags, wrapError } from '../errors.ts';
import { isResponse, Limiter } from '../limiter.ts';
import { encodeIdentity, type Identity, labelLengthMax } from '../listing/identity.ts';
import { decodeUtf8 } from '../listing/text.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs, type KeyLike, toBytes, type WireRange } from '../values.ts';
import { type CallbackScope, runInScopes } from './callback-scope.ts';
import { Held } from './held.ts';
import { type HeldFor, HeldLocks } from './held-locks.ts';
import type { ImplicitSessions } from './implicit-sessions.ts';
import { exclusive, type Mode, semaphoreMode, shared } from './mode.ts';
import { type AcquiredKey, Candidate, type QueueParts } from './queue.ts';
import { queueRange } from './queue-txns.ts';
import type { Session } from './session.ts';
import { acquireInOrder, sortNames } from './several-names.ts';
import { Wait, type WaitOptions } from './wait.ts';

export interface LockOptions extends CallSettings {
  /** The session for the lock. By default the client creates one, and closes it a few seconds after its last use. */
  readonly session?: Session | undefined;
  /** The TTL of the session that the client creates; 15 s by default. */
  readonly ttl?: Duration | undefined;
  /** Cancels the wait. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Maximum wait for the lock, including outages. With 0, only a free lock is acquired. By default the wait is
   * unlimited, but fails if the client has never reached the cluster and there is no `signal`. `Infinity` waits then
   * too.
   */
  readonly timeout?: Duration | undefined;
  /**
   * Text that lists of locks show beside the holder's host and process ID; by default the client's `label`. Cut to 200
   * characters.
   */
  readonly label?: string | undefined;
  /**
   * The longest time for which the lock is held. After it, the signal aborts, the lock passes on, and a call with a
   * callback rejects with `not_held`, even if the callback is still running. Unlimited by default.
   */
  readonly maxHold?: Duration | undefined;
}

/** Options of `client.semaphore`. */
export interface SemaphoreOptions extends LockOptions {
  /** Maximum number of concurrent holders. All holders and waiters of a name must use the same limit. */
  readonly limit: number;
  /** Gives the holder a `slot`, a number below `limit` that no other holder has. It costs a write and a read. */
  readonly slot?: boolean | undefined;
}

/** A callback that runs while a lock is held. */
export type LockCallback<T> = (held: Held) => T | Promise<T>;

/** A callback that runs while the locks of several names are held. */
export type LocksCallback<T, Names extends readonly string[] = string[]> = (held: HeldFor<Names>) => T | Promise<T>;

type LockKind = LockMessage['kind'];

/** One call of a lock method. */
export interface LockCall {
  readonly kind: LockKind;
  /** Whether it returns undefined if the lock is not free. */
  readonly isTry: boolean;
  readonly options: LockOptions;
}

/** A request for one name. */
interface LockRequest extends LockCall {
  /** These name the lock on the diagnostics channels, and in messages. */
  readonly lock: LockMessage;
  readonly subject: string;
  readonly queue: WireRange;
  readonly mode: Mode;
  /** Shared by all names of the call. Undefined without the option `timeout`; with `Infinity`, it is infinite. */
  readonly deadline: Deadline | undefined;
  /** Set while the call holds other names, which it must release if this request gives up its place (queue.ts). */
  readonly onGiveUp?: (() => void) | undefined;
}

/** A lock that is released sooner opens no watch on its key. The release shows whether the key was deleted. */
const watchDelayMs = 250;
/**
 * How many requests may be getting their session or writing their key at once. The others wait for a permit before any
 * work is done for them, so that a burst neither blocks the event loop nor delays the calls of running callbacks.
 */
const enteringMax = 128;

export class Locks {
  readonly #parts: QueueParts;
  readonly #sessions: ImplicitSessions;
  readonly #identity: Identity;
  /** The value of the key of every request that has no `label` option. */
  readonly #value: Uint8Array;
  readonly #entering: Limiter;

  constructor(parts: QueueParts, sessions: ImplicitSessions, label?: string) {
    this.#parts = parts;
    this.#sessions = sessions;
    this.#identity = { host: hostname(), pid: process.pid, label };
    this.#value = encodeIdentity(this.identify({}));
    this.#entering = new Limiter(parts.context.clock, enteringMax);
  }

  /** Resolves to the callback's result, or else to the `Held` or `HeldLocks`. */
  run<T>(
    call: LockCall,
    names: KeyLike | readonly string[],
    callback?: (held: Held | HeldLocks) => T | Promise<T>,
  ): Promise<T | Held | HeldLocks | undefined> {
    if (!traces.lock.hasSubscribers) return this.#run(call, names, callback);
    const texts = isOneName(names) ? [decodeUtf8(toBytes(names))] : [...names];
    const message: LockTraceMessage = { names: texts, kind: call.kind, tokens: undefined };
    return traces.lock.tracePromise(() => this.#run(call, names, callback, message), message);
  }

  /** Acquires one name, and ignores `maxHold`. Jobs call it directly, and start that limit with their run. */
  acquire(call: LockCall, name: KeyLike): Promise<Held | undefined> {
    return this.#acquireOne(this.#createRequest(call, name, this.#startDeadline(call)));
  }

  /** Describes this process as the holder of a lock with these options. */
  identify({ label = this.#identity.label }: LockOptions): Identity {
    return { ...this.#identity, label: typeof label === 'string' ? label.slice(0, labelLengthMax) : undefined };
  }

  async #run<T>(
    call: LockCall,
    names: KeyLike | readonly string[],
    callback: ((held: Held | HeldLocks) => T | Promise<T>) | undefined,
    message?: LockTraceMessage,
  ): Promise<T | Held | HeldLocks | undefined> {
    const maxHoldMs = parseMaxHoldMs(call.options.maxHold);
    const held = await (isOneName(names) ? this.acquire(call, names) : this.#acquireSeveral(call, names));
    if (held === undefined) return undefined;
    if (message !== undefined) {
      message.tokens = message.names.map((name) => (held instanceof Held ? held.token : (held.tokens[name] as bigint)));
    }
    const locks = held instanceof Held ? [held] : held.locks;
    if (maxHoldMs !== undefined) for (const lock of locks) lock.startMaxHold(maxHoldMs);
    if (callback === undefined) return held;
    const { context } = this.#parts;
    // The scopes let a request that the callback makes see which locks the callback holds (own-lock-waits.ts).
    const scopes = locks.map(
      (lock): CallbackScope => ({ context, key: lock.acquired.key, isHolding: () => lock.held() }),
    );
    // Not awaited, so that this call's variables are not kept for as long as the lock is held.
    return runInScopes(scopes, () => held.run(callback));
  }

  async #acquireSeveral(call: LockCall, names: readonly string[]): Promise<HeldLocks | undefined> {
    const { options } = call;
    const deadline = this.#startDeadline(call);
    const locks = await acquireInOrder(this.#parts, sortNames(names), options.signal, (name, { signal, onGiveUp }) =>
      this.#acquireOne({ ...this.#createRequest(call, name, deadline), options: { ...options, signal }, onGiveUp }),
    );
    return locks && new HeldLocks(locks);
  }

  #startDeadline({ options: { timeout, signal } }: LockCall): Deadline | undefined {
    const timeoutMs = parseTimeoutMs(timeout);
    return timeoutMs === undefined ? undefined : new Deadline(this.#parts.context.clock, timeoutMs, signal);
  }

  /** Throws `invalid_argument`. */
  #createRequest({ kind, isTry, options }: LockCall, key: KeyLike, deadline: Deadline | undefined): LockRequest {
    const { limit }: Partial<SemaphoreOptions> = options;
    const name = decodeUtf8(toBytes(key));
    const queue = queueRange(key, this.#parts.context.namespace);
    const mode = kind === 'semaphore' ? semaphoreMode(limit) : kind === 'lock' ? exclusive : shared;
    const subject = `${kind} ${JSON.stringify(name)}`;
    return { kind, isTry, options, lock: { name, kind }, subject, queue, mode, deadline };
  }

  async #acquireOne(request: LockRequest): Promise<Held | undefined> {
    const { lock, options, subject, isTry } = request;
    const pending = this.#waitFor(request);
    const acquired = await (channels.wait.hasSubscribers ? this.#observeWait(lock, pending) : pending);
    if (acquired !== undefined) {
      return new Held(this.#parts, acquired, { watchDelayMs, identity: this.identify(options), lock });
    }
    if (isTry) return undefined;
    throw new LeaseError('timeout', `${subject} is not free, and the timeout is 0`, { retryable: true });
  }

  async #observeWait(lock: LockMessage, pending: Promise<AcquiredKey | undefined>): Promise<AcquiredKey | undefined> {
    const { clock } = this.#parts.context;
    const startMs = clock.monotonicMs();
    const [result] = await Promise.allSettled([pending]);
    const error = result.status === 'rejected' ? wrapError(result.reason) : undefined;
    const outcome = result.status === 'rejected' ? 'failed' : result.value === undefined ? 'busy' : 'acquired';
    channels.wait.publish({ ...lock, outcome, duration: clock.monotonicMs() - startMs, error });
    return await pending;
  }

  async #waitFor(request: LockRequest): Promise<AcquiredKey | undefined> {
    try {
      return await Wait.run(this.#parts.context, waitOptionsOf(request), (wait) =>
        wait.retry(() => this.#attempt(request, wait)),
      );
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      // The callback has not run and the key is being deleted, so nothing was applied. A lost lease is retryable if the
      // client created the session, because the next call gets a new one.
      const retryable = error.retryable || (error.code === 'lease_lost' && request.options.session === undefined);
      throw withFlags(error, { retryable, mayHaveApplied: false });
    }
  }

  /** Gets a permit and a session, and enters the queue with a new key. */
  async #attempt(request: LockRequest, wait: Wait): Promise<AcquiredKey | undefined> {
    const { queue, mode, options, onGiveUp } = request;
    if (!this.#entering.tryAcquire(1)) await this.#waitForPermit(wait);
    // The permit is returned as soon as the key is written or the attempt fails, and not held during the wait.
    // `hasResponse` tells the limiter that the cluster responds, which puts off the deadlines in `#waitForPermit`.
    let isEntering = true;
    const onEntered = (hasResponse = true): void => {
      if (isEntering) this.#entering.release(1, hasResponse);
      isEntering = false;
    };
    let candidate: Candidate | undefined;
    try {
      const value = options.label === undefined ? this.#value : encodeIdentity(this.identify(options));
      const handle = await this.#sessions.acquire(options.session, options.ttl, wait.signal);
      const claimsSlot = request.kind === 'semaphore' && (options as SemaphoreOptions).slot === true;
      candidate = new Candidate(this.#parts, { queue, mode, handle, value, claimsSlot, onEntered, onGiveUp }, wait);
      return await (request.isTry || request.deadline?.totalMs === 0 ? candidate.tryAcquire() : candidate.acquire());
    } catch (error) {
      onEntered(isResponse(error));
      // The request may have reused the lease of an earlier lock, which someone has revoked since. That revocation was
      // not aimed at this request, so it starts again. The session has been discarded, so it gets another lease.
      if (candidate?.reliesOnIdleLease !== true || !hasCode(error, 'lease_lost')) throw error;
      return await this.#attempt(request, wait);
    }
  }

  /**
   * Some requests are to fail at once in an outage (see the header). One that waits here sends nothing, and would never
   * notice the outage. So it fails if the requests ahead of it get no response for the client's timeout. Other requests
   * wait until `wait.signal` aborts, which enforces the caller's own timeout.
   */
  async #waitForPermit(wait: Wait): Promise<void> {
    const { context } = this.#parts;
    const timeoutMs = wait.endsAtFailure ? context.timeoutMs : Number.POSITIVE_INFINITY;
    // If the caller's timeout ends the wait here, its error gives this reason. So only a success restores the old one.
    const { blockedBy } = wait;
    wait.blockedBy ??= () => context.explain('earlier lock requests of this client have got no response yet');
    const isStrict = false;
    await context.calls.waitForPermit(this.#entering, 1, new Deadline(context.clock, timeoutMs, wait.signal, isStrict));
    wait.blockedBy = blockedBy;
  }
}

function isOneName(names: KeyLike | readonly string[]): names is KeyLike {
  return typeof names === 'string' || names instanceof Uint8Array;
}

function waitOptionsOf({ isTry, deadline, subject, options: { signal } }: LockRequest): WaitOptions {
  // A single attempt gets no deadline. The client's default timeout bounds each of its RPCs.
  const isSingleAttempt = deadline === undefined ? isTry : deadline.totalMs === 0;
  if (isSingleAttempt) return { signal, subject, fails: 'always' };
  const fails = signal === undefined && deadline === undefined ? 'ifUnreached' : undefined;
  return { signal, subject, fails, deadline: Number.isFinite(deadline?.totalMs) ? deadline : undefined };
}

/** The result may be infinite. */
export function parseTimeoutMs(timeout: Duration | undefined): number | undefined {
  return timeout === undefined || timeout === Number.POSITIVE_INFINITY ? timeout : durationMs(timeout, 'timeout');
}

/** Undefined if it is unlimited. */
export function parseMaxHoldMs(maxHold: Duration | undefined): number | undefined {
  if (maxHold === undefined || maxHold === Number.POSITIVE_INFINITY) return undefined;
  const ms = durationMs(maxHold, 'maxHold');
  if (ms === 0) throw invalidArgument("maxHold is 0; omit it for no limit, or give a time, as in { maxHold: '5m' }");
  return ms;
}
