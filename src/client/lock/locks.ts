/** Locks of all modes: waiting for one, trying one, and running a callback under one. */
import { LeaseError, withFlags } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { bytesOf, type Duration, durationMs, type KeyLike, textOf, type WireRange } from '../values.ts';
import { Held } from './held.ts';
import { exclusive, limited, type Mode, shared } from './mode.ts';
import { Candidate, type Place, type QueueParts } from './queue.ts';
import { queueRange } from './queue-wire.ts';
import { type Session, type Sessions, sessionTtl } from './session.ts';
import type { Shortcut } from './shortcut.ts';
import { Wait } from './wait.ts';

export interface LockOptions extends CallSettings {
  /** Session of the lock. By default one of the client's own, which ends with its last lock. */
  readonly session?: Session | undefined;
  /** TTL of the client's own session; 15 s by default. */
  readonly ttl?: Duration | undefined;
  /** Cancels the wait. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
  /** Maximum wait for the lock, including outages; unlimited by default. With 0, only a free lock is acquired. */
  readonly timeout?: Duration | undefined;
}

/** Options of `client.semaphore`. */
export interface SemaphoreOptions extends LockOptions {
  /** Maximum number of concurrent holders. All holders and waiters of a name must use the same limit. */
  readonly limit: number;
}

/** A callback that runs while a lock is held. */
export type LockCallback<T> = (held: Held) => T | Promise<T>;

type Kind = 'lock' | 'read lock' | 'semaphore';

interface LockRequest {
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly subject: string;
  readonly options: LockOptions;
  readonly timeoutMs: number | undefined;
  readonly callback: LockCallback<unknown> | undefined;
}

const empty = new Uint8Array();

export class Locks {
  readonly #parts: QueueParts;
  readonly #sessions: Sessions;
  readonly #shortcut: Shortcut;

  constructor(parts: QueueParts, sessions: Sessions, shortcut: Shortcut) {
    this.#parts = parts;
    this.#sessions = sessions;
    this.#shortcut = shortcut;
  }

  /** `args` are the caller's options and callback, both optional. Resolves to the callback's result, or else to the `Held`. */
  async acquire(kind: Kind, name: KeyLike, args: readonly unknown[]): Promise<unknown> {
    const request = requestOf(kind, name, args, this.#parts.core.namespace);
    const place = await (request.timeoutMs === 0 ? this.#try(request) : this.#waitFor(request));
    if (place !== undefined) return await this.#hold(place, request);
    throw new LeaseError('timeout', `${request.subject} is not free, and the timeout is 0`, { retryable: true });
  }

  /** Like `acquire`, but resolves to undefined if the lock is not free. */
  async tryAcquire(kind: Kind, name: KeyLike, args: readonly unknown[]): Promise<unknown> {
    const request = requestOf(kind, name, args, this.#parts.core.namespace);
    const place = await this.#try(request);
    return place === undefined ? undefined : await this.#hold(place, request);
  }

  #hold(place: Place, { callback }: LockRequest): Held | Promise<unknown> {
    const held = new Held(this.#parts, place);
    return callback === undefined ? held : held.run(callback);
  }

  #waitFor(request: LockRequest): Promise<Place> {
    const { timeoutMs = Number.POSITIVE_INFINITY } = request;
    return this.#within(timeoutMs, request, async (wait) => (await this.#candidate(request, wait)).acquire());
  }

  #try(request: LockRequest): Promise<Place | undefined> {
    const { queue, mode, timeoutMs } = request;
    const { session, ttl = sessionTtl } = request.options;
    return this.#within(timeoutMs === 0 ? undefined : timeoutMs, request, async (wait) => {
      if (mode === exclusive && session === undefined && !this.#sessions.hasOwn(ttl)) {
        const tried = await this.#shortcut.try(queue, ttl, wait);
        if (tried !== 'undecided') return tried === 'taken' ? undefined : tried;
      }
      return await (await this.#candidate(request, wait)).tryAcquire();
    });
  }

  async #candidate({ queue, mode, options }: LockRequest, wait: Wait): Promise<Candidate> {
    const use = await this.#sessions.use(options.session, options.ttl, wait.signal);
    return new Candidate(this.#parts, { queue, mode, use, value: empty }, wait);
  }

  async #within<T>(
    timeoutMs: number | undefined,
    request: LockRequest,
    attempt: (wait: Wait) => Promise<T>,
  ): Promise<T> {
    const { signal, session } = request.options;
    const options = { signal, timeoutMs, subject: request.subject };
    try {
      return await Wait.run(this.#parts.core, options, (wait) => wait.retry(() => attempt(wait)));
    } catch (error) {
      if (!(error instanceof LeaseError)) throw error;
      // The callback has not run and the key is being deleted. The next call gets a new session unless the caller supplies it.
      const retryable = error.retryable || (error.code === 'lease_lost' && session === undefined);
      throw withFlags(error, { retryable, mayHaveApplied: false });
    }
  }
}

/** Validates the arguments of a lock method. Throws `invalid_argument`. */
function requestOf(kind: Kind, name: KeyLike, args: readonly unknown[], namespace: Uint8Array): LockRequest {
  const [given, callback] = typeof args[0] === 'function' ? [undefined, args[0]] : args;
  const options: Partial<SemaphoreOptions> = given ?? {};
  const { limit, timeout } = options;
  return {
    queue: queueRange(name, namespace),
    mode: kind === 'semaphore' ? limited(limit) : kind === 'lock' ? exclusive : shared,
    subject: `${kind} ${JSON.stringify(textOf(bytesOf(name)))}`,
    options,
    timeoutMs: timeout === undefined || timeout === Number.POSITIVE_INFINITY ? timeout : durationMs(timeout, 'timeout'),
    callback: callbackOf(callback),
  };
}

function callbackOf(given: unknown): LockCallback<unknown> | undefined {
  if (given instanceof Promise)
    throw new LeaseError(
      'invalid_argument',
      'the callback is a promise, which already runs without the lock; pass a function',
    );
  return typeof given === 'function' ? (given as LockCallback<unknown>) : undefined;
}
