/**
 * Keeps the implicit sessions that no lock uses, one for each TTL, and revokes their leases after a few seconds. An
 * idle lease is not renewed, and so does not keep the process running.
 */
import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import { elapsedMs, type Timer } from '../clock.ts';
import type { LeaseParts } from '../lease/lease.ts';
import type { Session } from './session.ts';

/**
 * An idle lease is revoked when this part of its TTL has passed since its last renewal. Once half the TTL has passed,
 * the leader writes the lease's remaining time to the log (a checkpoint), which would be wasted on an unused lease.
 */
const idleTtlFraction = 0.4;
const idleMsMax = 10_000;

interface IdleSession {
  readonly session: Session;
  readonly revokeTimer: Timer;
}

export class IdleSessions {
  readonly #parts: LeaseParts;
  readonly #byTtlMs = new Map<number, IdleSession>();

  constructor(parts: LeaseParts) {
    this.#parts = parts;
    onAbort(parts.context.closed, () => {
      for (const { revokeTimer } of this.#byTtlMs.values()) revokeTimer.cancel();
    });
  }

  get leaseIds(): readonly bigint[] {
    return [...this.#byTtlMs.values()].map(({ session }) => session.id);
  }

  /** Suspends the session's lease and keeps it. Returns false if its last renewal is too old for that. */
  tryAdd(ttlMs: number, session: Session): boolean {
    const idleMs = this.#remainingIdleMs(session);
    if (idleMs <= 0) return false;
    const revokeTimer = this.#parts.context.clock.after(idleMs, () => this.#revoke(ttlMs), 'background');
    this.#byTtlMs.set(ttlMs, { session, revokeTimer });
    session.lease.suspend();
    return true;
  }

  /** Removes the session for that TTL, if there is one, and resumes its lease. */
  take(ttlMs: number): IdleSession | undefined {
    const idle = this.#byTtlMs.get(ttlMs);
    if (idle === undefined) return undefined;
    // The timer is late if the process was paused.
    if (this.#remainingIdleMs(idle.session) <= 0) {
      this.#revoke(ttlMs);
      return undefined;
    }
    this.#remove(ttlMs);
    idle.session.lease.resume();
    return idle;
  }

  #remainingIdleMs({ lease }: Session): number {
    const { sent, ttlMs } = lease.lastConfirmation;
    return Math.min(idleMsMax, idleTtlFraction * ttlMs - elapsedMs(this.#parts.context.clock, sent));
  }

  #remove(ttlMs: number): Session | undefined {
    const idle = this.#byTtlMs.get(ttlMs);
    idle?.revokeTimer.cancel();
    this.#byTtlMs.delete(ttlMs);
    return idle?.session;
  }

  /** If this fails, the lease expires. */
  #revoke(ttlMs: number): void {
    const session = this.#remove(ttlMs);
    if (session !== undefined) inBackground(() => this.#parts.calls.revoke(session.id)).catch(() => {});
  }
}
