/**
 * Provides the sessions of locks and elections whose caller supplies none: one for each TTL. A session is *active*
 * while any lock has a `SessionHandle` to it, and its lease is then renewed. After the last handle is released, it is
 * *idle* for a few seconds, so that the next lock needs no grant, and then its lease is revoked. An idle lease is not
 * renewed, and so does not keep the process running.
 */
import { onAbort, unlessAborted } from '../abort.ts';
import { inBackground } from '../background.ts';
import { elapsedMs, type Timer } from '../clock.ts';
import { invalidArgument } from '../errors.ts';
import { keepAliveOnce } from '../lease/keep-alive.ts';
import { createLease, type LeaseParts } from '../lease/lease.ts';
import type { Granted } from '../lease/lease-calls.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';
import { defaultSessionTtl, Session } from './session.ts';
import { lostError } from './wait.ts';

/** A counted reference to a session. */
export interface SessionHandle {
  readonly session: Session;
  /** The client created the session, and can replace it. */
  readonly implicit: boolean;
  /** Its lease was idle before, and may have been revoked unnoticed. If it was, `Locks` tries again with another. */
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

interface ActiveSession {
  readonly ttlMs: number;
  /** Resolves when the lease is granted. `session` is set from then on. */
  readonly ready: Promise<Session>;
  readonly isReused: boolean;
  renewal: Promise<void> | undefined;
  /** Cancels `renewal`, whose listener would otherwise keep the lease renewed after its last use. */
  stopRenewal?: AbortController;
  session: Session | undefined;
  refCount: number;
}

interface IdleLease {
  /** Its lease is suspended. */
  readonly session: Session;
  readonly revokeTimer: Timer;
}

/**
 * An idle lease is revoked when this part of its TTL has passed since its last renewal. Once half the TTL has passed,
 * the leader writes the lease's remaining time to the log (a checkpoint), which would be wasted on an unused lease.
 */
const idleTtlFraction = 0.4;
const idleMsMax = 10_000;
/**
 * A lock under a new lease begins with its whole TTL. An idle lease is therefore renewed before its next lock is held,
 * unless less than this part of the TTL has passed.
 */
const freshTtlFraction = 0.01;

export class ImplicitSessions {
  readonly #parts: LeaseParts;
  /** Both by TTL in ms. */
  readonly #active = new Map<number, ActiveSession>();
  readonly #idle = new Map<number, IdleLease>();

  constructor(parts: LeaseParts) {
    this.#parts = parts;
    onAbort(parts.context.closed, () => {
      for (const { revokeTimer } of this.#idle.values()) revokeTimer.cancel();
    });
  }

  /** The IDs of the leases that have no keys, and that the client revokes when it is closed. */
  get idleLeases(): readonly bigint[] {
    return [...this.#idle.values()].map(({ session }) => session.id);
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
      // The caller has stopped waiting, but the grant may still succeed. Its reference is released then, and the lease
      // is revoked unless another caller uses it.
      const abandon = (session: Session): Promise<void> => {
        if (entry.refCount === 1) this.#forget(entry);
        return this.#release(entry, session);
      };
      void entry.ready.then(abandon, () => {});
      throw error;
    }
  }

  #findActive(ttlMs: number): ActiveSession | undefined {
    const found = this.#active.get(ttlMs);
    return found?.session?.held() === false ? undefined : found;
  }

  #reuseIdle(ttlMs: number): ActiveSession | undefined {
    const idle = this.#idle.get(ttlMs);
    if (idle === undefined) return undefined;
    const { context, renewer } = this.#parts;
    const { session } = idle;
    const granted = session.lease.lastConfirmation;
    // The timer is late if the process was paused.
    if (this.#remainingIdleMs(granted) <= 0) {
      this.#revokeIdle(ttlMs);
      return undefined;
    }
    idle.revokeTimer.cancel();
    this.#idle.delete(ttlMs);
    session.lease.resume();
    const ready = Promise.resolve(session);
    const entry: ActiveSession = { ttlMs, ready, isReused: true, renewal: undefined, session, refCount: 0 };
    if (elapsedMs(context.clock, granted.sent) > freshTtlFraction * granted.ttlMs) {
      // A failure needs no handling. If the lease is gone, the session's signal aborts. Otherwise it is still valid.
      const onSettled = (): void => {
        entry.renewal = undefined;
      };
      entry.stopRenewal = new AbortController();
      entry.renewal = keepAliveOnce(context, renewer, granted.id, { signal: entry.stopRenewal.signal }).then(
        onSettled,
        onSettled,
      );
    }
    return entry;
  }

  #grant(ttlMs: number): ActiveSession {
    const ready = inBackground(() => createLease(this.#parts, { ttl: ttlMs })).then((lease) => {
      entry.session = new Session(lease);
      return entry.session;
    });
    const entry: ActiveSession = { ttlMs, ready, isReused: false, renewal: undefined, session: undefined, refCount: 0 };
    ready.catch(() => this.#forget(entry));
    return entry;
  }

  /** Returns whether it was the active session for its TTL. */
  #forget(entry: ActiveSession): boolean {
    return this.#active.get(entry.ttlMs) === entry && this.#active.delete(entry.ttlMs);
  }

  #createHandle(entry: ActiveSession, session: Session): SessionHandle {
    let released = false;
    return {
      session,
      implicit: true,
      isReused: entry.isReused,
      renewal: entry.renewal,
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
    if (entry.renewal !== undefined) entry.stopRenewal?.abort();
    const granted = session.lease.lastConfirmation;
    const idleMs = this.#remainingIdleMs(granted);
    const wasActive = this.#forget(entry);
    // Only a session that is neither discarded nor lost becomes idle.
    if (!wasActive || !session.held() || idleMs <= 0) return await session.close(settings);
    const revokeTimer = this.#parts.context.clock.after(idleMs, () => this.#revokeIdle(entry.ttlMs), 'background');
    this.#idle.set(entry.ttlMs, { session, revokeTimer });
    session.lease.suspend();
  }

  #remainingIdleMs({ sent, ttlMs }: Granted): number {
    return Math.min(idleMsMax, idleTtlFraction * ttlMs - elapsedMs(this.#parts.context.clock, sent));
  }

  #revokeIdle(ttlMs: number): void {
    const idle = this.#idle.get(ttlMs);
    if (idle === undefined) return;
    idle.revokeTimer.cancel();
    this.#idle.delete(ttlMs);
    // If this fails, the lease expires.
    inBackground(() => this.#parts.calls.revoke(idle.session.id)).catch(() => {});
  }
}
