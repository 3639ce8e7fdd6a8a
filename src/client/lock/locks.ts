/** Locks: waiting for one, trying to get one, and running a function under one. */
import type { CallSettings } from '../transport/calls.ts';
import type { Duration, KeyLike, WireRange } from '../values.ts';
import { Ends } from './ends.ts';
import { Held } from './held.ts';
import { type Candidacy, firstPlace, placeIfEmpty, type QueueParts } from './queue.ts';
import { queueRange } from './queue-wire.ts';
import { type Session, type Sessions, sessionTtl } from './session.ts';
import type { Shortcut } from './shortcut.ts';

export interface LockOptions extends CallSettings {
  /** Session of the lock. By default one of the client's own, which ends with its last lock. */
  readonly session?: Session | undefined;
  /** TTL of the client's own session; 15 s by default. */
  readonly ttl?: Duration | undefined;
  /** Cancels the wait; a lock already held stays. */
  readonly signal?: AbortSignal | undefined;
  /** Maximum wait for the lock; unlimited by default. */
  readonly timeout?: Duration | undefined;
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

  async lock(name: KeyLike, options: LockOptions): Promise<Held> {
    const place = await this.#enter(name, options, async (queue, ends) =>
      firstPlace(this.#parts, queue, await this.#candidacy(options, ends), ends),
    );
    return new Held(this.#parts, place);
  }

  async tryLock(name: KeyLike, options: LockOptions): Promise<Held | undefined> {
    const place = await this.#enter(name, options, async (queue, ends) => {
      const ttl = options.ttl ?? sessionTtl;
      if (options.session === undefined && !this.#sessions.hasOwn(ttl)) {
        const tried = await this.#shortcut.try(queue, ttl, ends);
        if (tried !== 'undecided') return tried === 'taken' ? undefined : tried;
      }
      return await placeIfEmpty(this.#parts, queue, await this.#candidacy(options, ends), ends);
    });
    return place === undefined ? undefined : new Held(this.#parts, place);
  }

  /** Runs the body under the lock. An error of the body takes precedence over one of the release. */
  async during<T>(name: KeyLike, options: LockOptions, body: (held: Held) => T | Promise<T>): Promise<T> {
    const held = await this.lock(name, options);
    let result: T;
    try {
      result = await body(held);
    } catch (error) {
      await held[Symbol.asyncDispose]();
      throw error;
    }
    await held.release();
    return result;
  }

  async #candidacy({ session, ttl }: LockOptions, ends: Ends): Promise<Candidacy> {
    return { use: await this.#sessions.use(session, ttl, ends.signal), value: empty };
  }

  async #enter<P>(
    name: KeyLike,
    settings: CallSettings,
    enter: (queue: WireRange, ends: Ends) => Promise<P>,
  ): Promise<P> {
    const queue = queueRange(name, this.#parts.core.namespace);
    const ends = new Ends(this.#parts.core, settings, 'waiting for the lock');
    try {
      ends.check();
      return await enter(queue, ends);
    } finally {
      ends.close();
    }
  }
}
