/**
 * Keeps a key registered: puts it under a lease, notices its loss, and puts it again until stopped. The first put takes the key from any
 * holder; later ones wait until it is free. So of several clients with one key, the last to start has it, and they do not fight over it.
 * Nothing is put under a lost lease.
 */
import { onAbort } from '../abort.ts';
import { budgetOf } from '../budget.ts';
import { sleep } from '../clock.ts';
import { closedError, LeaseError } from '../errors.ts';
import type { Lease, LeaseParts } from '../lease/lease.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { KeyLike } from '../values.ts';
import type { Lanes } from '../watch/lanes.ts';
import { Watch } from '../watch/watch.ts';
import { type Claim, claim } from './claim.ts';
import type { RegistrationLostReason } from './events.ts';
import type { Tenure } from './tenure.ts';
import type { Wanted } from './wanted.ts';

/** The parts of a client that registrations need. */
export interface RegistrationParts extends LeaseParts {
  readonly lanes: Lanes;
}

export interface KeepingPlan {
  /** The key may contain the lease's id, and then changes with each new lease. */
  readonly keyOf: (lease: bigint) => KeyLike;
  readonly tenure: Tenure;
  readonly wanted: Wanted;
  /** These two must not throw. */
  readonly registered: (revision: bigint) => void;
  readonly lost: (reason: RegistrationLostReason) => void;
}

const pauseMsMin = 100;
const pauseMsMax = 5_000;

/** The key as last put. */
interface Place {
  readonly lease: Lease;
  readonly key: KeyLike;
  readonly revision: bigint;
}

/** Another client has the key. */
interface Taken {
  readonly key: KeyLike;
  /** The revision at which it had the key. */
  readonly revision: bigint;
}

/** Why the key is lost. */
interface Loss {
  readonly reason: RegistrationLostReason;
  readonly taken?: Taken;
}

export class Keeping {
  readonly #parts: RegistrationParts;
  readonly #plan: KeepingPlan;
  readonly #over = new AbortController();
  #place: Place | undefined;
  /** The key of the last attempt. */
  #key: KeyLike | undefined;
  #failure: LeaseError | undefined;
  #kept: Promise<void> = Promise.resolve();

  constructor(parts: RegistrationParts, plan: KeepingPlan) {
    this.#parts = parts;
    this.#plan = plan;
  }

  /** Resolves after the first put. If that fails, rejects and leaves no key behind. */
  async begin(settings: CallSettings): Promise<void> {
    try {
      const put = await this.#put(() => true, budgetOf(this.#parts.core, settings));
      if ('lease' in put) this.#kept = this.#keep(put);
    } catch (error) {
      void this.#plan.tenure.release(this.#key);
      throw error;
    }
  }

  /** The registered key; undefined while it is lost. */
  get place(): Place | undefined {
    return this.#place?.lease.held() === true ? this.#place : undefined;
  }

  /** Error of the last attempt to register again. */
  get failure(): LeaseError | undefined {
    return this.#failure;
  }

  get over(): boolean {
    return this.#over.signal.aborted;
  }

  /** Stops and deletes the key. Never rejects. */
  async end(): Promise<void> {
    this.#over.abort();
    await this.#kept;
  }

  async #keep(first: Place): Promise<void> {
    const { closed, clock } = this.#parts.core;
    const { tenure, wanted, lost, registered } = this.#plan;
    const undo = onAbort(closed, () => this.#over.abort());
    for (let place: Place | undefined = first, failures = 0; place !== undefined; ) {
      const beganMs = clock.monotonicMs();
      const loss = await this.#untilLost(place);
      this.#place = undefined;
      if (this.over) break;
      lost(loss.reason);
      failures = clock.monotonicMs() - beganMs > pauseMsMax ? 0 : failures + 1;
      place = await this.#restore(loss, failures);
      if (place !== undefined) registered(place.revision);
    }
    undo();
    this.#over.abort();
    if (!closed.aborted) await tenure.release(this.#key);
    wanted.end(closedError('the registration', true));
    lost('closed');
  }

  /** Resolves when the key is lost or the registration is closed. Writes new values meanwhile. */
  async #untilLost(place: Place): Promise<Loss> {
    const { lease } = place;
    const stop = new AbortController();
    const undoes = [
      onAbort(lease.signal, () => stop.abort({ reason: lease.lost ?? 'closed' } satisfies Loss)),
      onAbort(this.#over.signal, () => stop.abort({ reason: 'closed' } satisfies Loss)),
    ];
    await Promise.all([
      this.#followed(place, stop.signal).then((loss) => stop.abort(loss)),
      this.#written(place, stop.signal).then((loss) => stop.abort(loss)),
    ]);
    for (const undo of undoes) undo();
    return stop.signal.reason as Loss;
  }

  /** Resolves when the key is deleted or taken by another client; with any value when the signal fires. */
  async #followed({ key, lease, revision }: Place, signal: AbortSignal): Promise<Loss> {
    try {
      for await (const event of new Watch(this.#parts.lanes, key, { from: revision + 1n, signal })) {
        if (event.type === 'delete') return { reason: 'deleted' };
        if (event.type === 'progress') continue;
        const kv = event.type === 'put' ? event.kv : event.items[0];
        if (kv === undefined) return { reason: 'deleted' };
        if (kv.lease !== lease.id) return { reason: 'replaced', taken: { key, revision: event.revision } };
      }
    } catch (error) {
      // The key cannot be watched, perhaps for lack of permission. The end of its lease is still noticed.
      this.#failure = errorOf(error);
    }
    await new Promise<void>((resolve) => onAbort(signal, resolve));
    return { reason: 'closed' };
  }

  /** Writes each new value. Resolves when a write shows that the key is lost; with any value when the signal fires. */
  async #written({ lease, key }: Place, signal: AbortSignal): Promise<Loss> {
    const mayTake: Claim['mayTake'] = (there) => there?.lease === lease.id;
    for (let failures = 0; ; ) {
      const wanted = await this.#plan.wanted.next(signal);
      if (wanted === undefined) return { reason: 'closed' };
      try {
        const claimed = await claim(this.#parts.core, { key, value: wanted.value, lease, mayTake }, () => ({ signal }));
        if (!claimed.there) return { reason: 'deleted' };
        if (!claimed.ours) return { reason: 'replaced', taken: { key, revision: claimed.revision } };
        wanted.written();
        failures = 0;
      } catch (error) {
        const { code } = errorOf(error);
        if (code === 'lease_not_found') return { reason: 'deleted' };
        if (isPermanent(errorOf(error))) wanted.rejected(errorOf(error));
        else await this.#pause(failures++, signal);
      }
    }
  }

  /** Puts the key again; undefined if the registration is over. */
  async #restore({ taken }: Loss, failuresBefore: number): Promise<Place | undefined> {
    const { signal } = this.#over;
    const { tenure } = this.#plan;
    for (let failures = failuresBefore, wait = taken; ; failures++) {
      if (wait !== undefined) await this.#untilFree(wait, signal);
      if (!tenure.over) await this.#pause(failures, signal);
      if (signal.aborted || tenure.over) return undefined;
      try {
        const put = await this.#put(
          (there) => there === undefined || tenure.owns(there.lease),
          () => ({ signal }),
        );
        if ('lease' in put) return put;
        wait = put;
      } catch (error) {
        this.#failure = errorOf(error);
      }
    }
  }

  /** Puts the key under a held lease, if `mayTake` allows it. */
  async #put(mayTake: Claim['mayTake'], settings: () => CallSettings): Promise<Place | Taken> {
    const { tenure, keyOf, wanted } = this.#plan;
    const lease = await tenure.lease(settings());
    const key = keyOf(lease.id);
    this.#key = key;
    const taken = wanted.take();
    try {
      const claimed = await claim(this.#parts.core, { key, value: taken.value, lease, mayTake }, settings);
      if (!claimed.ours) {
        tenure.idle();
        return { key, revision: claimed.revision };
      }
      this.#place = { lease, key, revision: claimed.revision };
      this.#failure = undefined;
      taken.written();
      tenure.settled();
      return this.#place;
    } catch (error) {
      if (isPermanent(errorOf(error))) taken.rejected(errorOf(error));
      if (errorOf(error).code !== 'lease_not_found' || !tenure.ended()) throw error;
      return await this.#put(mayTake, settings);
    }
  }

  /** Resolves when the key seems to be free. */
  async #untilFree({ key, revision }: Taken, signal: AbortSignal): Promise<void> {
    try {
      for await (const event of new Watch(this.#parts.lanes, key, { from: revision + 1n, signal }))
        if (event.type === 'delete' || (event.type === 'resync' && event.items.length === 0)) return;
    } catch (error) {
      this.#failure = errorOf(error);
    }
  }

  async #pause(failures: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts.core;
    const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** Math.min(failures, 16)) * (0.5 + clock.random());
    await sleep(clock, pauseMs, signal);
  }
}

function errorOf(error: unknown): LeaseError {
  return error instanceof LeaseError ? error : new LeaseError('internal', String(error), { cause: error });
}

/** Whether the cluster has rejected a value, and would do so again. */
function isPermanent({ code, mayHaveApplied }: LeaseError): boolean {
  return code === 'request_too_large' || (code === 'permission_denied' && !mayHaveApplied);
}
