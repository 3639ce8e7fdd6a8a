/**
 * Provides the sessions of locks and elections whose caller supplies none: one for each TTL. A session is *active*
 * while any lock has a `SessionHandle` to it, and its lease is then renewed. After the last handle is released, it is
 * *idle* for a few seconds, so that the next lock needs no grant (`IdleSessions`).
 */
import { unlessAborted } from '../abort.ts';
import { inBackground } from '../background.ts';
import { elapsedMs } from '../clock.ts';
import { invalidArgument } from '../errors.ts';
import { keepAliveOnce } from '../lease/keep-alive.ts';
import { createLease, type LeaseParts } from '../lease/lease.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';
import { IdleSessions } from './idle-sessions.ts';
import { defaultSessionTtl, Session } from './session.ts';
import { lostError } from './wait.ts';

/** A counted reference to a session. */
export interface SessionHandle {
  readonly session: Session;
  /** The client created the session, and can replace it. */
  readonly implicit: boolean;
  /** Its lease was idle before, and may have been revoked unnoticed. If so, `LockRequest` retries with another. */
  readonly isReused?: boolean;
  /** The first renewal after an idle time, if pending. `Candidate` awaits it before it holds. Never rejects. */
  readonly renewal?: Promise<void> | undefined;
  /** Releases this reference. Idempotent; never rejects. */
  release(settings?: CallSettings): Promise<void>;
  /**
   * Keeps later calls from using an implicit session, which is then revoked when its last reference is released. Call
   * this if the lease was not found, or if it may have a key that could not be deleted.
   */
  discard(): void;
}

/** A renewal in progress. `stop` cancels it, because its listener would keep the lease renewed after its last use. */
interface Renewal {
  readonly done: Promise<void>;
  readonly stop: AbortController;
}

interface ActiveSession {
  readonly ttlMs: number;
  /** Resolves when the lease is granted. `session` is set from then on. */
  readonly ready: Promise<Session>;
  session: Session | undefined;
  readonly isReused: boolean;
  renewal: Renewal | undefined;
  /** The handles, and the callers that wait for `ready`. */
  refCount: number;
}

/**
 * A lock under a new lease begins with its whole TTL. An idle lease is therefore renewed before its next lock is held,
 * unless less than this part of the TTL has passed.
 */
const freshTtlFraction = 0.01;

export class ImplicitSessions {
  readonly #parts: LeaseParts;
  /** The sessions that the next locks will use, by TTL in ms. */
  readonly #active = new Map<number, ActiveSession>();
  readonly #idle: IdleSessions;

  constructor(parts: LeaseParts) {
    this.#parts = parts;
    this.#idle = new IdleSessions(parts);
  }

  /** The IDs of the leases that have no keys, and that the client revokes when it is closed. */
  get idleLeases(): readonly bigint[] {
    return this.#idle.leaseIds;
  }

  /**
   * Returns a handle to the given session, or else to the implicit one for that TTL. Rejects with `lease_lost` or the
   * signal's reason.
   */
  async acquire(explicit: Session | undefined, ttl: Duration | undefined, signal: AbortSignal): Promise<SessionHandle> {
    if (explicit !== undefined) {
      if (ttl !== undefined) throw invalidArgument('session and ttl cannot be combined; a session has its own ttl');
      if (!explicit.held()) throw lostError(explicit.signal);
      return { session: explicit, implicit: false, release: async () => {}, discard: () => {} };
    }
    const ttlMs = durationMs(ttl ?? defaultSessionTtl, 'ttl');
    const entry = this.#findActive(ttlMs) ?? this.#reuseIdle(ttlMs) ?? this.#grant(ttlMs);
    this.#active.set(ttlMs, entry);
    entry.refCount++;
    try {
      return this.#createHandle(entry, entry.session ?? (await unlessAborted(entry.ready, signal)));
    } catch (error) {
      this.#releaseOnceGranted(entry);
      throw error;
    }
  }

  #findActive(ttlMs: number): ActiveSession | undefined {
    const found = this.#active.get(ttlMs);
    return found?.session?.held() === false ? undefined : found;
  }

  #reuseIdle(ttlMs: number): ActiveSession | undefined {
    const idle = this.#idle.take(ttlMs);
    if (idle === undefined) return undefined;
    const { session } = idle;
    const ready = Promise.resolve(session);
    const entry: ActiveSession = { ttlMs, ready, session, isReused: true, renewal: undefined, refCount: 0 };
    const granted = session.lease.lastConfirmation;
    const isFresh = elapsedMs(this.#parts.context.clock, granted.sent) <= freshTtlFraction * granted.ttlMs;
    if (!isFresh) this.#startRenewal(entry, granted.id);
    return entry;
  }

  /** A failure needs no handling. If the lease is gone, the session's signal aborts. Otherwise it is still valid. */
  #startRenewal(entry: ActiveSession, id: bigint): void {
    const { context, renewer } = this.#parts;
    const stop = new AbortController();
    const onSettled = (): void => {
      entry.renewal = undefined;
    };
    const done = keepAliveOnce(context, renewer, id, { signal: stop.signal }).then(onSettled, onSettled);
    entry.renewal = { done, stop };
  }

  #grant(ttlMs: number): ActiveSession {
    const ready = inBackground(() => createLease(this.#parts, { ttl: ttlMs })).then((lease) => {
      entry.session = new Session(lease);
      return entry.session;
    });
    const entry: ActiveSession = { ttlMs, ready, session: undefined, isReused: false, renewal: undefined, refCount: 0 };
    ready.catch(() => this.#forget(entry));
    return entry;
  }

  /** Keeps later locks from using the session. Returns whether they would have. */
  #forget(entry: ActiveSession): boolean {
    return this.#active.get(entry.ttlMs) === entry && this.#active.delete(entry.ttlMs);
  }

  #createHandle(entry: ActiveSession, session: Session): SessionHandle {
    let released = false;
    return {
      session,
      implicit: true,
      isReused: entry.isReused,
      renewal: entry.renewal?.done,
      release: async (settings) => {
        if (released) return;
        released = true;
        await this.#release(entry, session, settings);
      },
      discard: () => void this.#forget(entry),
    };
  }

  async #release(entry: ActiveSession, session: Session, settings?: CallSettings): Promise<void> {
    if (--entry.refCount > 0) return;
    entry.renewal?.stop.abort();
    // Only a session that is neither discarded nor lost becomes idle.
    const isIdle = this.#forget(entry) && session.held() && this.#idle.tryAdd(entry.ttlMs, session);
    if (!isIdle) await session.close(settings);
  }

  /** For a caller that has stopped waiting. The grant may still succeed, and is revoked unless another caller waits. */
  #releaseOnceGranted(entry: ActiveSession): void {
    const release = (session: Session): Promise<void> => {
      if (entry.refCount === 1) this.#forget(entry);
      return this.#release(entry, session);
    };
    void entry.ready.then(release, () => {});
  }
}
