/**
 * Provides the sessions of locks and elections whose caller supplies none: one for each TTL. After its last use, a
 * session's lease is kept for a few seconds, so that the next lock needs no grant. It is not renewed meanwhile, and so
 * does not keep the process running.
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
  /** Its lease was idle before, and may have been revoked unnoticed. */
  readonly isReused?: boolean;
  /** Set while the first renewal after an idle time is pending. Never rejects. */
  readonly renewal?: Promise<void> | undefined;
  /** Releases this reference. Idempotent; never rejects. */
  release(settings?: CallSettings): Promise<void>;
  /**
   * Keeps later calls from using an implicit session, and revokes it after the last reference: its lease was not found,
   * or has a key that must not outlast its users.
   */
  discard(): void;
}

interface ActiveSession {
  readonly ttlMs: number;
  readonly ready: Promise<Session>;
  readonly isReused: boolean;
  renewal: Promise<void> | undefined;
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
 * An idle lease is revoked when this much has passed since its last renewal. At half the TTL, the leader would write a
 * checkpoint for it.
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
      // If the lease is granted later and has no other user, it is revoked.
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
    if (this.#remainingIdleMs(granted) <= 0) return void this.#revokeIdle(ttlMs);
    idle.revokeTimer.cancel();
    this.#idle.delete(ttlMs);
    session.lease.resume();
    const ready = Promise.resolve(session);
    const entry: ActiveSession = { ttlMs, ready, isReused: true, renewal: undefined, session, refCount: 0 };
    if (elapsedMs(context.clock, granted.sent) > freshTtlFraction * granted.ttlMs) {
      // A loss aborts the session's signal. After any other failure, the lease is still valid.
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
    if (!this.#forget(entry) || !session.held() || idleMs <= 0) return await session.close(settings);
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
