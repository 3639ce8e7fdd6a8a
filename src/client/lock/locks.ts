/** Acquires locks of every mode, with or without waiting, and runs callbacks under them. */

import { hostname } from 'node:os';
import { channels, type LockMessage } from '../diagnostics.ts';
import { cancelledError, closedError, hasCode, invalidArgument, LeaseError, withFlags, wrapError } from '../errors.ts';
import { isResponse, Limiter } from '../limiter.ts';
import { encodeIdentity, type Identity, labelLengthMax } from '../listing/identity.ts';
import { decodeUtf8 } from '../listing/text.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs, type KeyLike, toBytes, type WireRange } from '../values.ts';
import { type CallbackScope, runInScopes } from './callback-scope.ts';
import type { TryLockFastPath } from './fast-path.ts';
import { Held } from './held.ts';
import { type HeldFor, HeldLocks } from './held-locks.ts';
import type { ImplicitSessions } from './implicit-sessions.ts';
import { exclusive, type Mode, semaphoreMode, shared } from './mode.ts';
import { type AcquiredKey, Candidate, type QueueContext } from './queue.ts';
import { queueRange } from './queue-txns.ts';
import { defaultSessionTtl, type Session } from './session.ts';
import { acquireInOrder, sortNames } from './several-names.ts';
import { endsAtFailure, Wait, type WaitOptions, waitTimedOutError } from './wait.ts';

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
}

/** A callback that runs while a lock is held. */
export type LockCallback<T> = (held: Held) => T | Promise<T>;

/** A callback that runs while the locks of several names are held. */
export type LocksCallback<T, Names extends readonly string[] = string[]> = (held: HeldFor<Names>) => T | Promise<T>;

type LockKind = LockMessage['kind'];

/** The arguments of a lock method that follow the name. */
interface LockArguments {
  readonly options: LockOptions;
  readonly timeoutMs: number | undefined;
  readonly maxHoldMs: number | undefined;
  readonly callback: ((held: Held | HeldLocks) => unknown) | undefined;
}

/** A request for one name. */
interface LockRequest {
  readonly lock: LockMessage;
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly subject: string;
  readonly options: LockOptions;
  readonly timeoutMs: number | undefined;
  /** The part of `timeoutMs` that the call has spent on other names. */
  readonly waitedMs: number;
  /** Set while the call holds other names. */
  readonly onGiveUp?: (() => void) | undefined;
}

/** A lock that is released sooner opens no watch on its key. The release shows whether the key was deleted. */
const watchDelayMs = 250;
/**
 * The requests that may be on their way into a queue. The others wait before any work is done for them, so that a burst
 * of them neither blocks the event loop nor delays the calls of the callbacks that are running.
 */
const enteringMax = 128;

/** One attempt at a request. It calls `onEntered` when the cluster has responded. */
type Attempt<T> = (wait: Wait, onEntered: () => void) => Promise<T>;

export class Locks {
  readonly #context: QueueContext;
  readonly #sessions: ImplicitSessions;
  readonly #fastPath: TryLockFastPath;
  readonly #identity: Identity;
  readonly #entering: Limiter;

  constructor(context: QueueContext, sessions: ImplicitSessions, fastPath: TryLockFastPath, label?: string) {
    this.#context = context;
    this.#sessions = sessions;
    this.#fastPath = fastPath;
    this.#identity = { host: hostname(), pid: process.pid, label };
    this.#entering = new Limiter(context.core.clock, enteringMax);
  }

  /**
   * `args` are the caller's options and callback, both optional. Resolves to the callback's result, or else to the
   * `Held` or `HeldLocks`.
   */
  acquire(kind: LockKind, name: KeyLike | readonly string[], args: readonly unknown[]): Promise<unknown> {
    return this.#acquireAndHold(kind, name, args, 'wait');
  }

  /** Like `acquire`, but resolves to undefined if the lock is not free. */
  tryAcquire(kind: LockKind, name: KeyLike | readonly string[], args: readonly unknown[]): Promise<unknown> {
    return this.#acquireAndHold(kind, name, args, 'try');
  }

  /** Describes this process as the holder of a lock with these options. */
  identify({ label = this.#identity.label }: LockOptions): Identity {
    return { ...this.#identity, label: typeof label === 'string' ? label.slice(0, labelLengthMax) : undefined };
  }

  async #acquireAndHold(
    kind: LockKind,
    names: KeyLike | readonly string[],
    args: readonly unknown[],
    method: 'wait' | 'try',
  ): Promise<unknown> {
    const { clock, namespace } = this.#context.core;
    const parsed = parseLockArguments(args);
    if (typeof names === 'string' || names instanceof Uint8Array) {
      const held = await this.#acquireOne(createRequest(kind, names, parsed, namespace), method);
      return held && (await this.#hold(held, [held], parsed));
    }
    const startMs = clock.monotonicMs();
    const locks = await acquireInOrder(this.#context, sortNames(names), parsed.options.signal, (name, step) => {
      const { signal, onGiveUp } = step;
      const request = createRequest(kind, name, parsed, namespace);
      const waitedMs = clock.monotonicMs() - startMs;
      return this.#acquireOne({ ...request, options: { ...parsed.options, signal }, waitedMs, onGiveUp }, method);
    });
    return locks && (await this.#hold(new HeldLocks(locks), [...locks.values()], parsed));
  }

  async #acquireOne(request: LockRequest, method: 'wait' | 'try'): Promise<Held | undefined> {
    const { lock, options, subject, timeoutMs } = request;
    const pending = method === 'try' || timeoutMs === 0 ? this.#try(request) : this.#waitFor(request);
    const acquired = await (channels.wait.hasSubscribers ? this.#observeWait(lock, pending) : pending);
    if (acquired !== undefined) {
      return new Held(this.#context, acquired, { watchDelayMs, identity: this.identify(options), lock });
    }
    if (method === 'try') return undefined;
    throw new LeaseError('timeout', `${subject} is not free, and the timeout is 0`, { retryable: true });
  }

  async #observeWait(lock: LockMessage, pending: Promise<AcquiredKey | undefined>): Promise<AcquiredKey | undefined> {
    const { clock } = this.#context.core;
    const startMs = clock.monotonicMs();
    const [result] = await Promise.allSettled([pending]);
    const error = result.status === 'rejected' ? wrapError(result.reason) : undefined;
    const outcome = result.status === 'rejected' ? 'failed' : result.value === undefined ? 'busy' : 'acquired';
    channels.wait.publish({ ...lock, outcome, duration: clock.monotonicMs() - startMs, error });
    return await pending;
  }

  /** `held` consists of `locks`. */
  #hold(held: Held | HeldLocks, locks: readonly Held[], { callback, maxHoldMs }: LockArguments): unknown {
    if (maxHoldMs !== undefined) for (const lock of locks) lock.startMaxHold(maxHoldMs);
    if (callback === undefined) return held;
    const { core } = this.#context;
    const scopes = locks.map((lock): CallbackScope => ({ core, key: lock.acquired.key, isHolding: () => lock.held() }));
    return runInScopes(scopes, () => held.run(callback));
  }

  #waitFor(request: LockRequest): Promise<AcquiredKey> {
    const { timeoutMs = Number.POSITIVE_INFINITY } = request;
    return this.#runWithinWait(timeoutMs, request, (wait, onEntered) =>
      this.#withCandidate(request, wait, onEntered, (candidate) => candidate.acquire()),
    );
  }

  #try(request: LockRequest): Promise<AcquiredKey | undefined> {
    const { queue, mode, timeoutMs } = request;
    const { session, ttl = defaultSessionTtl } = request.options;
    // A timeout of 0 means a single attempt, which gets the client's request timeout.
    return this.#runWithinWait(timeoutMs === 0 ? undefined : timeoutMs, request, async (wait, onEntered) => {
      // Without a session to reuse, one request can create both the lease and the key.
      if (mode === exclusive && session === undefined && !this.#sessions.isActive(ttl)) {
        const result = await this.#fastPath.try(queue, encodeIdentity(this.identify(request.options)), ttl, wait);
        if (result !== 'undecided') return result === 'taken' ? undefined : result;
      }
      return await this.#withCandidate(request, wait, onEntered, (candidate) => candidate.tryAcquire());
    });
  }

  async #withCandidate<T>(
    { queue, mode, options, onGiveUp }: LockRequest,
    wait: Wait,
    onEntered: () => void,
    action: (candidate: Candidate) => Promise<T>,
  ): Promise<T> {
    const value = encodeIdentity(this.identify(options));
    for (;;) {
      const handle = await this.#sessions.acquire(options.session, options.ttl, wait.signal);
      const candidate = new Candidate(this.#context, { queue, mode, handle, value, onEntered, onGiveUp }, wait);
      try {
        return await action(candidate);
      } catch (error) {
        // Whoever revoked the idle lease did not mean this request.
        if (handle.isReused !== true || candidate.hasEntered || !hasCode(error, 'lease_lost')) throw error;
      }
    }
  }

  /** Repeats `attempt` as the wait allows, once the request has a permit to enter a queue. */
  async #runWithinWait<T>(timeoutMs: number | undefined, request: LockRequest, attempt: Attempt<T>): Promise<T> {
    const { signal, session } = request.options;
    const failsIfUnreached = signal === undefined && request.timeoutMs === undefined;
    const options = { signal, timeoutMs, failsIfUnreached, subject: request.subject, waitedMs: request.waitedMs };
    const entering = this.#entering;
    const waitedMs = request.waitedMs + (entering.tryAcquire(1) ? 0 : await this.#waitForPermit(options));
    let isEntering = true;
    const finishEntering = (hasResponse = true): void => {
      if (isEntering) entering.release(1, hasResponse);
      isEntering = false;
    };
    try {
      const result = await Wait.run(this.#context.core, { ...options, waitedMs }, (wait) =>
        wait.retry(() => attempt(wait, finishEntering)),
      );
      finishEntering();
      return result;
    } catch (error) {
      finishEntering(isResponse(error));
      if (!(error instanceof LeaseError)) throw error;
      // The callback has not run and the key is being deleted, so nothing was applied. A lost lease is retryable if the
      // client created the session, because the next call gets a new one.
      const retryable = error.retryable || (error.code === 'lease_lost' && session === undefined);
      throw withFlags(error, { retryable, mayHaveApplied: false });
    }
  }

  /** Resolves with the time that it took. */
  async #waitForPermit(options: WaitOptions): Promise<number> {
    const { core } = this.#context;
    const { signal, timeoutMs = Number.POSITIVE_INFINITY, waitedMs = 0 } = options;
    const queuedMs = core.clock.monotonicMs();
    const deadlineMs = (): number =>
      endsAtFailure(core, options)
        ? Math.max(queuedMs, this.#entering.progressMs) + core.timeoutMs
        : queuedMs + timeoutMs - waitedMs;
    if (await this.#entering.wait(1, { signal, deadlineMs })) {
      const nowMs = core.clock.monotonicMs();
      // The requests ahead fail shortly before their timeout, and this one must not then wait for another.
      if (!endsAtFailure(core, options) || deadlineMs() - nowMs > core.timeoutMs / 4) return nowMs - queuedMs;
      this.#entering.release(1, false);
      if (core.closed.aborted) throw closedError('the client');
    }
    if (signal?.aborted === true) throw cancelledError(signal);
    const reason = core.explain('earlier lock requests of this client have got no response yet');
    throw waitTimedOutError(Number.isFinite(timeoutMs) ? options : { ...options, timeoutMs: core.timeoutMs }, reason);
  }
}

/** Validates the arguments of a lock method that follow the name. Throws `invalid_argument`. */
function parseLockArguments(args: readonly unknown[]): LockArguments {
  const [argument, callback] = typeof args[0] === 'function' ? [undefined, args[0]] : args;
  const options: LockOptions = argument ?? {};
  return {
    options,
    timeoutMs: parseTimeoutMs(options.timeout),
    maxHoldMs: parseMaxHoldMs(options.maxHold),
    callback: (callback ?? undefined) as LockArguments['callback'],
  };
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

/** Throws `invalid_argument`. */
function createRequest(
  kind: LockKind,
  key: KeyLike,
  { options, timeoutMs }: LockArguments,
  namespace: Uint8Array,
): LockRequest {
  const { limit }: Partial<SemaphoreOptions> = options;
  const name = decodeUtf8(toBytes(key));
  return {
    lock: { name, kind },
    queue: queueRange(key, namespace),
    mode: kind === 'semaphore' ? semaphoreMode(limit) : kind === 'lock' ? exclusive : shared,
    subject: `${kind} ${JSON.stringify(name)}`,
    options,
    timeoutMs,
    waitedMs: 0,
  };
}
