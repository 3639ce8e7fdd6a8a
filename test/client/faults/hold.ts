/** A common interface for locks, terms and leased keys, and the functions that acquire each kind. */
import type { Client, Held, LockOptions } from '../../../src/client/client.ts';
import { type Clock, sleep } from '../../../src/client/clock.ts';
import type { Lease } from '../../../src/client/lease/lease.ts';
import type { Kind } from './plan.ts';

/** The requested mode: a read lock, or a semaphore with this limit. Undefined for exclusive holds. */
export type Sharing = 'read' | number | undefined;

export interface Hold {
  readonly sharing?: Sharing;
  readonly token: bigint;
  /** The granted TTL. */
  readonly ttlMs: number;
  held(): boolean;
  readonly readSignal: () => AbortSignal;
  /** The signal as read at acquisition. */
  readonly cachedSignal: AbortSignal;
  /** Whether the signal's listeners have been called. It reads no clock. */
  readonly hasFired: () => boolean;
  /** Throws if it is not held. */
  readonly guard: unknown;
  /** Releases the hold. `choice` in [0, 1) selects the method. */
  release(choice: number): Promise<void>;
}

/** All keys in the queue of the contended lock begin with this name and a slash. */
export const lockName = 'faults';

export interface HoldRequest {
  readonly client: Client;
  readonly clock: Clock;
  readonly ttlMs: number;
  readonly stop: AbortSignal;
  readonly limit?: number | undefined;
}

/** Acquires without the lock API, by creating a leased key if it is absent. Returns undefined if stopped. */
async function acquireLeasedKey({ client, clock, ttlMs, stop }: HoldRequest): Promise<Hold | undefined> {
  const lease = await client.lease({ ttl: ttlMs, signal: stop });
  const key = `${lockName}/bare`;
  try {
    while (!stop.aborted && lease.held()) {
      const result = await client
        .txn()
        .if((c) => c.key(key).missing())
        .then((t) => t.put(key, 'held', { lease }))
        .commit({ signal: stop });
      if (result.succeeded) return wrapLease(lease, result.revision, key);
      await sleep(clock, 100 + 200 * clock.random(), stop);
    }
  } catch (error) {
    // The key may have been created.
    await lease.close();
    throw error;
  }
  await lease.close();
  return undefined;
}

function acquire(client: Client, sharing: Sharing, options: LockOptions): Promise<Held> {
  if (typeof sharing === 'number') return client.semaphore(lockName, { ...options, limit: sharing });
  return sharing === 'read' ? client.readLock(lockName, options) : client.lock(lockName, options);
}

function tryAcquire(client: Client, sharing: Sharing, options: LockOptions): Promise<Held | undefined> {
  if (typeof sharing === 'number') return client.trySemaphore(lockName, { ...options, limit: sharing });
  return sharing === 'read' ? client.tryReadLock(lockName, options) : client.tryLock(lockName, options);
}

/** A shared hold or, with probability `exclusiveShare`, an exclusive one on the same name. */
async function acquireMixed(request: HoldRequest, defaultSharing: Sharing, exclusiveShare: number): Promise<Hold> {
  const sharing = request.clock.random() < exclusiveShare ? undefined : defaultSharing;
  return Object.assign(await acquireLock(request, sharing), { sharing });
}

/** Acquires a lock by a try, or by waiting under an implicit or explicit session. */
async function acquireLock({ client, clock, ttlMs, stop }: HoldRequest, sharing?: Sharing): Promise<Hold> {
  const random = clock.random();
  if (random < 0.3) {
    const held = await tryAcquire(client, sharing, { ttl: ttlMs, signal: stop });
    if (held !== undefined) return wrapHeld(held, ttlMs, () => held.release());
  }
  if (random < 0.5) {
    const held = await acquire(client, sharing, { ttl: ttlMs, signal: stop });
    return wrapHeld(held, ttlMs, () => held.release());
  }
  const session = await client.session({ ttl: ttlMs, signal: stop });
  try {
    const held = await acquire(client, sharing, { session, signal: stop });
    return wrapHeld(held, ttlMs, async (choice) => {
      if (choice < 0.7) await held.release().finally(() => session.close());
      else await session.close();
    });
  } catch (error) {
    await session.close();
    throw error;
  }
}

/** Acquires one term of an election. */
async function acquireTerm({ client, ttlMs, stop }: HoldRequest): Promise<Hold | undefined> {
  const campaign = client.election(lockName, { ttl: ttlMs }).campaign('leads', { signal: stop });
  const { value: term } = await campaign.next();
  if (term === undefined) return undefined;
  return wrapHeld(term, ttlMs, async (choice) => {
    if (choice < 0.5) await term.resign().finally(() => campaign.close());
    else await campaign.close();
  });
}

export const acquireByKind: Readonly<Record<Kind, (request: HoldRequest) => Promise<Hold | undefined>>> = {
  bare: acquireLeasedKey,
  lock: acquireLock,
  election: acquireTerm,
  semaphore: (request) => acquireMixed(request, request.limit, 0.05),
  'read-write': (request) => acquireMixed(request, 'read', 0.3),
};

function keep(cachedSignal: AbortSignal): Pick<Hold, 'cachedSignal' | 'hasFired'> {
  let hasFired = cachedSignal.aborted;
  cachedSignal.addEventListener('abort', () => (hasFired = true));
  return { cachedSignal, hasFired: () => hasFired };
}

function wrapHeld(held: Held, ttlMs: number, release: (choice: number) => Promise<void>): Hold {
  return {
    token: held.token,
    ttlMs,
    held: () => held.held(),
    readSignal: () => held.signal,
    ...keep(held.signal),
    get guard() {
      return held.guard;
    },
    release,
  };
}

export function wrapLease(lease: Lease, token: bigint, key: string): Hold {
  return {
    token,
    ttlMs: lease.ttl,
    held: () => lease.held(),
    readSignal: () => lease.signal,
    ...keep(lease.signal),
    get guard() {
      return lease.guard(key);
    },
    release: async (choice) => {
      if (choice < 0.4) await lease.revoke();
      else if (choice < 0.8) await lease.close();
      else await lease.detach();
    },
  };
}
