/**
 * A session: one lease that the locks, elections and registrations of a process share, so that the cluster renews one lease and not many.
 * `Sessions` owns those that the client makes itself.
 */
import { unlessAborted } from '../abort.ts';
import { LeaseError } from '../errors.ts';
import type { Lease } from '../lease/lease.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';
import { lostError } from './wait.ts';

/** Grants a lease and keeps it alive. */
export type KeepLease = (ttl: Duration, settings: CallSettings) => Promise<Lease>;

export interface SessionOptions extends CallSettings {
  /** How long the cluster waits for a process that stopped renewing, before others may take its locks and terms; 15 s by default. */
  readonly ttl?: Duration | undefined;
  /** Grants the TTL to the millisecond, from 100 ms on. etcd cannot. */
  readonly exact?: boolean | undefined;
}

export const sessionTtl: Duration = '15s';

/**
 * One lease for everything that a process holds. When it ends, whether closed or lost, every lock and term under it is lost.
 * @example
 * await using session = await client.session({ ttl: '10s' });
 * await client.lock('a', { session }, async () => client.lock('b', { session }, work));
 */
export class Session implements AsyncDisposable {
  /** The session's lease; also puts and deletes keys that end with it. */
  readonly lease: Lease;
  #lastSerial = 0n;

  /** Made by `client.session()`. */
  constructor(lease: Lease) {
    this.lease = lease;
  }

  /** The lease's id. */
  get id(): bigint {
    return this.lease.id;
  }

  /** Granted TTL in milliseconds. */
  get ttl(): number {
    return this.lease.ttl;
  }

  /** Aborts before the cluster can end the lease. Its reason is a `LeaseError` with code `lease_lost`. Reading it checks the clocks. */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /** Whether the lease is still held. Checks the clocks and sends nothing, so it is right even after a pause of the process. */
  held(): boolean {
    return this.lease.held();
  }

  /** Ends the lease, and with it every lock and term under it. Rejects as `client.revoke` does. */
  revoke(settings?: CallSettings): Promise<void> {
    return this.lease.revoke(settings);
  }

  /** Like `revoke`, but never rejects: if no member can be reached, the TTL ends the lease. */
  async close(settings?: CallSettings): Promise<void> {
    await this.revoke(settings).catch(() => {});
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal Names the next key as etcd's own clients do, without a number. Only for a session with a single key. */
  nameAsEtcd(): void {
    this.#lastSerial = -1n;
  }

  /** Internal: a number that distinguishes the session's keys; never repeats. */
  nextSerial(): bigint {
    return ++this.#lastSerial;
  }
}

/** One use of a session, and how to end it. */
export interface SessionUse {
  readonly session: Session;
  /** The client created the session, and can replace it. */
  readonly implicit: boolean;
  /** Ends this use; the last use of a client's own session closes it. Never rejects; only the first call counts. */
  giveBack(settings?: CallSettings): Promise<void>;
  /** Reports that the cluster does not know the lease, so that the session is not used again. */
  discard(): void;
}

interface OwnSession {
  readonly made: Promise<Session>;
  session: Session | undefined;
  uses: number;
}

/** The client's own sessions, one per TTL. */
export class Sessions {
  readonly #keep: KeepLease;
  readonly #own = new Map<number, OwnSession>();

  constructor(keep: KeepLease) {
    this.#keep = keep;
  }

  async open({ ttl = sessionTtl, ...settings }: SessionOptions): Promise<Session> {
    return new Session(await this.#keep(ttl, settings));
  }

  /** The given session, else the client's own for that TTL. Rejects with `lease_lost` or with the signal's reason. */
  async use(given: Session | undefined, ttl: Duration | undefined, signal: AbortSignal): Promise<SessionUse> {
    if (given !== undefined) {
      if (ttl !== undefined)
        throw new LeaseError('invalid_argument', 'both session and ttl; a session has its own ttl');
      if (!given.held()) throw lostError(given.signal);
      return givenUse(given);
    }
    const ttlMs = durationMs(ttl ?? sessionTtl, 'ttl');
    const own = this.#ownOf(ttlMs);
    own.uses++;
    try {
      const session = await unlessAborted(own.made, signal);
      return this.#useOf(own, session, ttlMs);
    } catch (error) {
      // If the lease is granted later and has no other user, it is revoked.
      void own.made.then(
        (session) => this.#unused(own, session, ttlMs, undefined),
        () => {},
      );
      throw error;
    }
  }

  /** Whether the client has a session of its own for this TTL, or is getting one. */
  hasOwn(ttl: Duration): boolean {
    const found = this.#own.get(durationMs(ttl, 'ttl'));
    return found !== undefined && found.session?.held() !== false;
  }

  #ownOf(ttlMs: number): OwnSession {
    const found = this.#own.get(ttlMs);
    if (found !== undefined && found.session?.held() !== false) return found;
    const made: OwnSession = {
      made: this.#keep(ttlMs, {}).then((lease) => {
        made.session = new Session(lease);
        return made.session;
      }),
      session: undefined,
      uses: 0,
    };
    made.made.catch(() => this.#forget(made, ttlMs));
    this.#own.set(ttlMs, made);
    return made;
  }

  #forget(own: OwnSession, ttlMs: number): void {
    if (this.#own.get(ttlMs) === own) this.#own.delete(ttlMs);
  }

  #useOf(own: OwnSession, session: Session, ttlMs: number): SessionUse {
    let over = false;
    return {
      session,
      implicit: true,
      giveBack: async (settings) => {
        if (over) return;
        over = true;
        await this.#unused(own, session, ttlMs, settings);
      },
      discard: () => this.#forget(own, ttlMs),
    };
  }

  async #unused(own: OwnSession, session: Session, ttlMs: number, settings: CallSettings | undefined): Promise<void> {
    if (--own.uses > 0) return;
    this.#forget(own, ttlMs);
    await session.close(settings);
  }
}

function givenUse(session: Session): SessionUse {
  return { session, implicit: false, giveBack: async () => {}, discard: () => {} };
}
