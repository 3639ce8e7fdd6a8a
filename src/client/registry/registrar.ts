/**
 * Keeps the key of a `Registration` in the cluster until it is stopped. After the first put, `#run` repeats two steps:
 *
 * 1. `#waitForLoss` watches the key and writes new values, until the lease is lost or the key is deleted or replaced.
 * 2. `#reregister` puts the key again, with a backoff, and under a new lease if the old one is lost.
 *
 * Two clients may register the same key, and would overwrite each other forever. So only the first put overwrites
 * another holder, and later puts wait until the key is free. The client that started last therefore keeps the key.
 *
 * A `LeaseSource` hides whether the key is under a session, or under leases that are granted for it alone. Those are
 * replaced when lost, and revoked once the key is put again. A session is not: its end leaves the source *exhausted*.
 *
 * Updates and later puts run in `repeatInBackground`. An attempt that returns `succeeded` is followed by the next at
 * once, one that returns `failed` after a backoff, and any other result ends the loop.
 */
import { onAbort } from '../abort.ts';
import { backoffMs } from '../backoff.ts';
import { closedError, type LeaseError, wrapError } from '../errors.ts';
import type { Lease, LeaseParts } from '../lease/lease.ts';
import type { Limiter } from '../limiter.ts';
import { recordRetry } from '../refusals.ts';
import { type Attempt, repeatInBackground } from '../repeat.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { KeyLike } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Watch } from '../watch/watch.ts';
import type { ConditionalPut } from './conditional-put.ts';
import type { DesiredValue } from './desired-value.ts';
import type { RegistrationLostReason } from './events.ts';
import type { LeaseSource } from './lease-source.ts';

export interface RegistrationParts extends LeaseParts {
  readonly watchPool: WatchStreamPool;
  /** Limits the registrations of a client that are making their first put. The others wait before they get a lease. */
  readonly starting: Limiter;
}

export interface RegistrarOptions {
  /** The key may contain the lease's id, as in go-zero's layout, and then changes with each new lease. */
  readonly keyOf: (lease: bigint) => KeyLike;
  readonly leaseSource: LeaseSource;
  /** The latest value that the application has asked for. */
  readonly desired: DesiredValue;
  /** These two callbacks must not throw. The end of the registration is reported as a last loss, `closed`. */
  readonly onRegistered: (revision: bigint) => void;
  readonly onLost: (reason: RegistrationLostReason) => void;
}

/** The backoff is reset once the key has stayed registered for this long. */
const stableMsMin = 5_000;

/** The key as last put. */
interface RegisteredKey {
  readonly lease: Lease;
  readonly key: KeyLike;
  readonly revision: bigint;
}

/** Another client has the key. */
interface Conflict {
  readonly key: KeyLike;
  /** A revision at which the other client had the key. */
  readonly revision: bigint;
}

interface Loss {
  readonly reason: RegistrationLostReason;
  readonly conflict?: Conflict;
}

export class Registrar {
  readonly #parts: RegistrationParts;
  readonly #options: RegistrarOptions;
  readonly #stop = new AbortController();
  #current: RegisteredKey | undefined;
  #failure: LeaseError | undefined;
  #loop: Promise<void> = Promise.resolve();

  constructor(parts: RegistrationParts, options: RegistrarOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  /** Resolves after the first put. If that fails, rejects and leaves no key behind. */
  async start(settings: CallSettings): Promise<void> {
    try {
      // The first put overwrites any holder, so it meets no conflict.
      const result = await this.#put(() => true, settings);
      if (isRegistered(result)) this.#loop = this.#run(result);
    } catch (error) {
      void this.#options.leaseSource.release();
      throw error;
    }
  }

  /** The registered key; undefined while it is lost. */
  get current(): RegisteredKey | undefined {
    return this.#current?.lease.held() === true ? this.#current : undefined;
  }

  /** Error of the last attempt to register again, or of a watch on the key. The next registration clears it. */
  get failure(): LeaseError | undefined {
    return this.#failure;
  }

  get stopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /** Stops and deletes the key. Never rejects. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#loop;
  }

  async #run(first: RegisteredKey): Promise<void> {
    const { closed, clock } = this.#parts.context;
    const { leaseSource, desired, onLost, onRegistered } = this.#options;
    const unsubscribe = onAbort(closed, () => this.#stop.abort());
    let current: RegisteredKey | undefined = first;
    // How many times in a row the key was lost soon after its put.
    let earlyLosses = 0;
    while (current !== undefined) {
      const startMs = clock.monotonicMs();
      const loss = await this.#waitForLoss(current);
      this.#current = undefined;
      if (this.stopped) break;
      onLost(loss.reason);
      earlyLosses = clock.monotonicMs() - startMs > stableMsMin ? 0 : earlyLosses + 1;
      current = await this.#reregister(loss, earlyLosses);
      if (current !== undefined) onRegistered(current.revision);
    }
    unsubscribe();
    this.#stop.abort();
    if (!closed.aborted) await leaseSource.release();
    desired.end(closedError('the registration', { mayHaveApplied: true }));
    onLost('closed');
  }

  /** Resolves when the key is lost or the registration is closed. Writes new values meanwhile. */
  async #waitForLoss(current: RegisteredKey): Promise<Loss> {
    const { lease } = current;
    // The first of the four causes below aborts this signal, with its `Loss` as the reason, and so ends the others.
    const stop = new AbortController();
    const unsubscribes = [
      onAbort(lease.signal, () => stop.abort({ reason: lease.lost ?? 'closed' } satisfies Loss)),
      onAbort(this.#stop.signal, () => stop.abort({ reason: 'closed' } satisfies Loss)),
    ];
    await Promise.all([
      this.#watchKey(current, stop.signal).then((loss) => loss && stop.abort(loss)),
      this.#writeUpdates(current, stop.signal).then((loss) => stop.abort(loss)),
    ]);
    for (const unsubscribe of unsubscribes) unsubscribe();
    return stop.signal.reason as Loss;
  }

  /** Resolves when the key is deleted or taken by another client, or to undefined if the watch ends first. */
  async #watchKey({ key, lease, revision }: RegisteredKey, signal: AbortSignal): Promise<Loss | undefined> {
    try {
      for await (const event of new Watch(this.#parts.watchPool, key, { from: revision + 1n, signal })) {
        if (event.type === 'delete') return { reason: 'deleted' };
        if (event.type === 'progress') continue;
        // A `resync` replaces events that were compacted, and lists the key if it still exists.
        const kv = event.type === 'put' ? event.kv : event.items[0];
        if (kv === undefined) return { reason: 'deleted' };
        if (kv.lease !== lease.id) return { reason: 'replaced', conflict: { key, revision: event.revision } };
      }
    } catch (error) {
      // The key cannot be watched, perhaps for lack of permission. The loss of its lease is still detected.
      this.#failure = wrapError(error);
    }
    return undefined;
  }

  /** Writes each new value. Resolves when a write shows the key's loss. After an abort, the result is meaningless. */
  async #writeUpdates({ lease, key }: RegisteredKey, signal: AbortSignal): Promise<Loss> {
    const canWrite: ConditionalPut['canWrite'] = (existing) => existing?.lease === lease.id;
    const attempt = async (): Promise<Attempt<Loss>> => {
      const write = await this.#options.desired.next(signal);
      if (write === undefined) return { reason: 'closed' };
      try {
        const put = { key, value: write.value, lease, canWrite };
        const result = await this.#options.leaseSource.put(put, { signal });
        // The result describes the key after the put, which `canWrite` has skipped if the key was not ours.
        if (!result.exists) return { reason: 'deleted' };
        if (!result.owned) return { reason: 'replaced', conflict: { key, revision: result.revision } };
        write.onWritten();
      } catch (cause) {
        const error = wrapError(cause);
        // The lease has ended before a renewal has shown it, and the cluster has deleted the key with it.
        if (error.code === 'lease_not_found') return { reason: 'deleted' };
        if (!isPermanent(error)) {
          recordRetry(this.#parts.context, 'the update of a registration', error);
          return 'failed';
        }
        write.onRejected(error);
      }
      return 'succeeded';
    };
    return (
      (await repeatInBackground(this.#parts.context.clock, { signal, backoffMs }, attempt)) ?? { reason: 'closed' }
    );
  }

  /** Puts the key again. Returns undefined if the registration is closed. */
  async #reregister({ conflict }: Loss, earlyLosses: number): Promise<RegisteredKey | undefined> {
    const { context } = this.#parts;
    const { signal } = this.#stop;
    const { leaseSource } = this.#options;
    const canWrite: ConditionalPut['canWrite'] = (existing) =>
      existing === undefined || leaseSource.owns(existing.lease);
    const attempt = async (): Promise<Attempt<RegisteredKey | 'done'>> => {
      try {
        if (leaseSource.exhausted) return 'done';
        const result = await this.#put(canWrite, { signal });
        if (isRegistered(result)) return result;
        await this.#waitUntilFree(result, signal);
      } catch (error) {
        this.#failure = wrapError(error);
        recordRetry(context, 'a registration', this.#failure);
      }
      return leaseSource.exhausted ? 'done' : 'failed';
    };
    if (conflict !== undefined) await this.#waitUntilFree(conflict, signal);
    if (leaseSource.exhausted) return undefined;
    // The loss itself counts as a failure too, so that even the first attempt follows a pause.
    const failures = earlyLosses + 1;
    const result = await repeatInBackground(context.clock, { signal, backoffMs, failures }, attempt);
    return result === 'done' ? undefined : result;
  }

  /** Puts the key under a held lease, if `canWrite` allows it. */
  async #put(canWrite: ConditionalPut['canWrite'], settings: CallSettings): Promise<RegisteredKey | Conflict> {
    const { leaseSource, keyOf, desired } = this.#options;
    const lease = await leaseSource.lease(settings);
    const key = keyOf(lease.id);
    const write = desired.latestWrite();
    try {
      const result = await leaseSource.put({ key, value: write.value, lease, canWrite }, settings);
      if (!result.owned) {
        // Another client has the key, so the lease need not be renewed while this one waits.
        leaseSource.detach();
        return { key, revision: result.revision };
      }
      this.#current = { lease, key, revision: result.revision };
      this.#failure = undefined;
      write.onWritten();
      leaseSource.onRegistered();
      return this.#current;
    } catch (cause) {
      const error = wrapError(cause);
      if (isPermanent(error)) write.onRejected(error);
      if (error.code !== 'lease_not_found') throw cause;
      // The key may have been lost because its lease ended, and no renewal has shown that yet. This put has then reused
      // the dead lease, and is repeated at once with a new one. That happens only once, because the source refuses if
      // it has just granted the lease.
      const mayTryNewLease = leaseSource.onLeaseNotFound();
      if (!mayTryNewLease) throw cause;
      return await this.#put(canWrite, settings);
    }
  }

  /** Resolves when the key is deleted, the watch fails or `signal` aborts. The caller's put checks that it is free. */
  async #waitUntilFree({ key, revision }: Conflict, signal: AbortSignal): Promise<void> {
    try {
      for await (const event of new Watch(this.#parts.watchPool, key, { from: revision + 1n, signal })) {
        if (event.type === 'delete' || (event.type === 'resync' && event.items.length === 0)) return;
      }
    } catch (error) {
      this.#failure = wrapError(error);
    }
  }
}

function isRegistered(result: RegisteredKey | Conflict): result is RegisteredKey {
  return 'lease' in result;
}

/** Whether the cluster has rejected a value, and would do so again. */
function isPermanent({ code, mayHaveApplied }: LeaseError): boolean {
  return code === 'request_too_large' || (code === 'permission_denied' && !mayHaveApplied);
}
