/**
 * The lock methods of a client: acquires locks of every mode, and runs callbacks under them. A call makes one
 * `LockRequest` for each of its names, and the key that a request acquires becomes a `Held`.
 */

import { hostname } from 'node:os';
import type { ClientContext } from '../context.ts';
import { Deadline } from '../deadline.ts';
import { channels, type LockMessage, type LockTraceMessage, traces } from '../diagnostics.ts';
import { invalidArgument, LeaseError, wrapError } from '../errors.ts';
import { encodeIdentity, type Identity, labelLengthMax } from '../listing/identity.ts';
import { decodeUtf8 } from '../listing/text.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs, type KeyLike, toBytes } from '../values.ts';
import { type CallbackScope, runInScopes } from './callback-scope.ts';
import { Held } from './held.ts';
import { type HeldFor, HeldLocks } from './held-locks.ts';
import type { ImplicitSessions } from './implicit-sessions.ts';
import { createRequestParts, LockRequest, type RequestParts } from './lock-request.ts';
import type { QueueParts } from './queue.ts';
import type { Session } from './session.ts';
import { acquireInOrder, sortNames } from './several-names.ts';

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

type LockNames = KeyLike | readonly string[];
type Callback<T> = (held: Held | HeldLocks) => T | Promise<T>;

/** One call of a lock method. */
export interface LockCall {
  readonly kind: LockMessage['kind'];
  /** Whether it returns undefined if the lock is not free. */
  readonly isTry: boolean;
  readonly options: LockOptions;
}

/** A lock that is released sooner opens no watch on its key. The release shows whether the key was deleted. */
const watchDelayMs = 250;

export class Locks {
  readonly #parts: QueueParts;
  readonly #requestParts: RequestParts;
  readonly #identity: Identity;
  /** The value of the key of every request that has no `label` option. */
  readonly #value: Uint8Array;

  constructor(parts: QueueParts, sessions: ImplicitSessions, label?: string) {
    this.#parts = parts;
    this.#requestParts = createRequestParts(parts, sessions);
    this.#identity = { host: hostname(), pid: process.pid, label };
    this.#value = encodeIdentity(this.identify({}));
  }

  /** Resolves to the callback's result, or else to the `Held` or `HeldLocks`. */
  run<T>(call: LockCall, names: LockNames, callback?: Callback<T>): Promise<T | Held | HeldLocks | undefined> {
    if (!traces.lock.hasSubscribers) return this.#acquireAndCall(call, names, callback);
    const texts = isOneName(names) ? [decodeUtf8(toBytes(names))] : [...names];
    const message: LockTraceMessage = { names: texts, kind: call.kind, tokens: undefined };
    const traceTokens = (held: Held | HeldLocks): void => {
      message.tokens = texts.map((name) => (held instanceof Held ? held.token : (held.tokens[name] as bigint)));
    };
    return traces.lock.tracePromise(() => this.#acquireAndCall(call, names, callback, traceTokens), message);
  }

  async #acquireAndCall<T>(
    call: LockCall,
    names: LockNames,
    callback: Callback<T> | undefined,
    onAcquired?: (held: Held | HeldLocks) => void,
  ): Promise<T | Held | HeldLocks | undefined> {
    const maxHoldMs = parseMaxHoldMs(call.options.maxHold);
    const held = await (isOneName(names) ? this.acquire(call, names) : this.#acquireSeveral(call, names));
    if (held === undefined) return undefined;
    onAcquired?.(held);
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

  /** Acquires one name, and ignores `maxHold`. Jobs call it directly, and start that limit with their run. */
  acquire(call: LockCall, name: KeyLike): Promise<Held | undefined> {
    return this.#hold(call, this.#createRequest(call, name, this.#startDeadline(call)));
  }

  async #acquireSeveral(call: LockCall, names: readonly string[]): Promise<HeldLocks | undefined> {
    const { options } = call;
    const deadline = this.#startDeadline(call);
    const locks = await acquireInOrder(this.#parts, sortNames(names), options.signal, (name, { signal, onGiveUp }) =>
      this.#hold(call, this.#createRequest({ ...call, options: { ...options, signal } }, name, deadline, onGiveUp)),
    );
    return locks && new HeldLocks(locks);
  }

  /** Runs the request, and turns its result into that of the call. */
  async #hold({ isTry, options }: LockCall, request: LockRequest): Promise<Held | undefined> {
    const { lock, subject } = request;
    const pending = request.run();
    const acquired = await (channels.wait.hasSubscribers ? publishWait(this.#parts.context, lock, pending) : pending);
    if (acquired !== undefined) {
      return new Held(this.#parts, acquired, { watchDelayMs, identity: this.identify(options), lock });
    }
    if (isTry) return undefined;
    throw new LeaseError('timeout', `${subject} is not free, and the timeout is 0`, { retryable: true });
  }

  /** Describes this process as the holder of a lock with these options. */
  identify({ label = this.#identity.label }: LockOptions): Identity {
    return { ...this.#identity, label: typeof label === 'string' ? label.slice(0, labelLengthMax) : undefined };
  }

  #startDeadline({ options: { timeout, signal } }: LockCall): Deadline | undefined {
    const timeoutMs = parseTimeoutMs(timeout);
    return timeoutMs === undefined ? undefined : new Deadline(this.#parts.context.clock, timeoutMs, signal);
  }

  #createRequest(call: LockCall, name: KeyLike, deadline: Deadline | undefined, onGiveUp?: () => void): LockRequest {
    const { kind, isTry, options } = call;
    const value = options.label === undefined ? this.#value : encodeIdentity(this.identify(options));
    return new LockRequest(this.#requestParts, { kind, isTry, options, name, value, deadline, onGiveUp });
  }
}

function isOneName(names: LockNames): names is KeyLike {
  return typeof names === 'string' || names instanceof Uint8Array;
}

/** Settles like `pending`, after reporting its outcome and duration on the diagnostics channel `wait`. */
async function publishWait<T>({ clock }: ClientContext, lock: LockMessage, pending: Promise<T>): Promise<T> {
  const startMs = clock.monotonicMs();
  const [result] = await Promise.allSettled([pending]);
  const error = result.status === 'rejected' ? wrapError(result.reason) : undefined;
  const outcome = result.status === 'rejected' ? 'failed' : result.value === undefined ? 'busy' : 'acquired';
  channels.wait.publish({ ...lock, outcome, duration: clock.monotonicMs() - startMs, error });
  return await pending;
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
