/**
 * A session is one lease shared by the locks, elections and registrations of a process, so that only one lease needs
 * renewing. `Sessions` manages the implicit sessions that the client creates when the caller supplies none.
 */

import { unlessAborted } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import type { Clock } from '../clock.ts';
import { invalidArgument } from '../errors.ts';
import type { Lease, LeaseOptions } from '../lease/lease.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';
import { lostError } from './wait.ts';

type LeaseFactory = (options: LeaseOptions) => Promise<Lease>;

export interface SessionOptions extends CallSettings {
  /**
   * How long the cluster waits for a process that stopped renewing, before others may take its locks and terms; 15 s by
   * default.
   */
  readonly ttl?: Duration | undefined;
  /** Grants the TTL with millisecond precision, at least 100 ms. Not supported by etcd. */
  readonly exact?: boolean | undefined;
}

export const defaultSessionTtl: Duration = '15s';

/**
 * One lease for everything that a process holds. When it ends, whether closed or lost, every lock and term under it is
 * lost.
 * @example
 * await using session = await client.session({ ttl: '10s' });
 * await client.lock('a', { session }, async () => client.lock('b', { session }, work));
 */
export class Session implements AsyncDisposable {
  /** The session's lease, to which you can attach other keys. */
  readonly lease: Lease;
  #lastSerial: bigint;
  #isSingleKey = false;

  /** Use `client.session()`. */
  constructor(lease: Lease, lastSerial = 0n) {
    this.lease = lease;
    this.#lastSerial = lastSerial;
  }

  /** The lease's id. */
  get id(): bigint {
    return this.lease.id;
  }

  /** Granted TTL in milliseconds. */
  get ttl(): number {
    return this.lease.ttl;
  }

  /**
   * Aborts before the cluster can expire the lease. Its reason is a `LeaseError` with code `lease_lost`. Reading it
   * checks whether the lease has timed out.
   */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /**
   * Whether the lease is still held. Compares elapsed time with the TTL, sends no request, and is correct even after a
   * process pause.
   */
  held(): boolean {
    return this.lease.held();
  }

  /** Revokes the lease, which releases every lock and term under it. Rejects as `client.revoke` does. */
  revoke(settings?: CallSettings): Promise<void> {
    return this.lease.revoke(settings);
  }

  /** Like `revoke`, but never rejects: if no member can be reached, the lease expires after its TTL. */
  async close(settings?: CallSettings): Promise<void> {
    await this.revoke(settings).catch(() => {});
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * @internal Names the next key `<name>/<hex lease ID>` as etcd's clients do, with no `-<serial>` suffix. For
   * single-key sessions only.
   */
  nameAsEtcd(): void {
    this.#lastSerial = -1n;
    this.#isSingleKey = true;
  }

  /** @internal Whether `nameAsEtcd` was called. */
  get isSingleKey(): boolean {
    return this.#isSingleKey;
  }

  /** Internal: a number that distinguishes the session's keys; never repeats. */
  nextSerial(): bigint {
    return ++this.#lastSerial;
  }
}

checkMethods(Session.prototype, ['await session.revoke(settings?)', 'await session.close(settings?)']);

/** A counted reference to a session. */
export interface SessionHandle {
  readonly session: Session;
  /** The client created the session, and can replace it. */
  readonly implicit: boolean;
  /** Releases this reference. Releasing the last one closes an implicit session. Idempotent; never rejects. */
  release(settings?: CallSettings): Promise<void>;
  /** Keeps later calls from using an implicit session: its lease was not found, or has a key that must expire. */
  discard(): void;
}

interface ImplicitSession {
  readonly ttlMs: number;
  readonly ready: Promise<Session>;
  session: Session | undefined;
  refCount: number;
}

/** Opens sessions for the user, and shares one implicit session per TTL among locks and elections. */
export class Sessions {
  readonly #createLease: LeaseFactory;
  readonly #clock: Clock;
  readonly #implicitByTtl = new Map<number, ImplicitSession>();

  constructor(createLease: LeaseFactory, clock: Clock) {
    this.#clock = clock;
    this.#createLease = createLease;
  }

  async open({ ttl = defaultSessionTtl, ...settings }: SessionOptions): Promise<Session> {
    // The options of a lease are accepted too. A chosen ID may have been used before, and the keys of that session must
    // not be used again.
    const lastSerial = 'id' in settings ? BigInt(Math.floor(this.#clock.random() * 2 ** 48)) : 0n;
    return new Session(await this.#createLease({ ttl, ...settings }), lastSerial);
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
    const entry = this.#getOrCreate(ttlMs);
    entry.refCount++;
    try {
      const session = await unlessAborted(entry.ready, signal);
      return this.#createHandle(entry, session);
    } catch (error) {
      // If the lease is granted later and has no other user, it is revoked.
      void entry.ready.then(
        (session) => this.#release(entry, session),
        () => {},
      );
      throw error;
    }
  }

  /** Whether an implicit session for this TTL exists or is being created. */
  hasImplicit(ttl: Duration): boolean {
    const found = this.#implicitByTtl.get(durationMs(ttl, 'ttl'));
    return found !== undefined && found.session?.held() !== false;
  }

  #getOrCreate(ttlMs: number): ImplicitSession {
    const found = this.#implicitByTtl.get(ttlMs);
    if (found !== undefined && found.session?.held() !== false) return found;
    const entry: ImplicitSession = {
      ttlMs,
      ready: this.#createLease({ ttl: ttlMs }).then((lease) => {
        entry.session = new Session(lease);
        return entry.session;
      }),
      session: undefined,
      refCount: 0,
    };
    entry.ready.catch(() => this.#forget(entry));
    this.#implicitByTtl.set(ttlMs, entry);
    return entry;
  }

  #forget(entry: ImplicitSession): void {
    if (this.#implicitByTtl.get(entry.ttlMs) === entry) this.#implicitByTtl.delete(entry.ttlMs);
  }

  #createHandle(entry: ImplicitSession, session: Session): SessionHandle {
    let released = false;
    return {
      session,
      implicit: true,
      release: async (settings) => {
        if (released) return;
        released = true;
        await this.#release(entry, session, settings);
      },
      discard: () => this.#forget(entry),
    };
  }

  async #release(entry: ImplicitSession, session: Session, settings?: CallSettings): Promise<void> {
    if (--entry.refCount > 0) return;
    this.#forget(entry);
    await session.close(settings);
  }
}
