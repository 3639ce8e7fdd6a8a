/**
 * A lock or term that is held. It is held until it is released, its session's lease ends, or its key is deleted. Every query checks the
 * clocks instead of trusting a timer, so the first one after a pause of the process is right.
 */
import { onAbort } from '../abort.ts';
import { elapsedMs, instantOf } from '../clock.ts';
import { LeaseError } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import type { CallSettings } from '../transport/calls.ts';
import { withoutNamespace } from '../values.ts';
import { Watch } from '../watch/watch.ts';
import type { Place, QueueParts } from './queue.ts';
import { heldCompares } from './queue-wire.ts';
import { lostError } from './wait.ts';

/** A lock that is held; terms of elections extend it. */
export class Held implements AsyncDisposable {
  /** Its key, without the client's namespace. */
  readonly key: Uint8Array;
  /**
   * Fencing token: unique, and increasing in queue order. That of an exclusive lock is greater than that of every earlier holder: send it
   * with each request to the protected resource, which should reject tokens smaller than the greatest it has seen.
   */
  readonly token: bigint;
  /** @internal */
  protected readonly parts: QueueParts;
  /** @internal */
  protected readonly place: Place;
  readonly #lost = new AbortController();
  readonly #undo: (() => void)[] = [];
  #released: Promise<void> | undefined;
  /** The last request to delete the key failed. */
  #releaseFailed = false;

  /** Internal: created for an admitted key. */
  constructor(parts: QueueParts, place: Place) {
    this.parts = parts;
    this.place = place;
    this.key = withoutNamespace(place.key, parts.core.namespace);
    this.token = place.token;
    const { session } = place.use;
    this.#undo.push(onAbort(session.signal, () => this.end(lostError(session.signal))));
    void this.#watchKey();
  }

  /**
   * Aborts before another client can own the lock, and when it is released. Its reason is a `LeaseError`: `lease_lost`, or `not_held` if
   * the key was deleted or the lock released. Reading it checks the clocks.
   */
  get signal(): AbortSignal {
    return this.lost();
  }

  /** @internal The revision at which it was acquired. */
  get revision(): bigint {
    return this.place.revision;
  }

  /** Whether it is still held. Checks the clocks and sends nothing. */
  held(): boolean {
    return !this.lost().aborted && this.place.use.session.held();
  }

  /**
   * A condition for `client.txn().if(held.guard)`: the txn takes effect only while the cluster sees this as held. Throws `lease_lost` or
   * `not_held` if it is certainly lost, both when read and when put into a txn.
   */
  get guard(): Guard {
    const { place } = this;
    const check = (): void => this.check();
    check();
    return {
      get compare(): Guard['compare'] {
        check();
        return heldCompares(place.key, place.token, place.use.session.id);
      },
    };
  }

  /**
   * Releases it by deleting its key; a newer holder's key is never touched. Rejects with `lease_lost` or `not_held` if it was lost before.
   * If the request fails, rejects with its error and retries in the background; calling it again then sends a new request. Otherwise
   * further calls return the first one's result.
   */
  release(settings: CallSettings = {}): Promise<void> {
    if (this.#releaseFailed) this.#released = this.#releaseAgain(settings);
    this.#released ??= this.#release(settings);
    return this.#released;
  }

  /** Like `release`, but never rejects, so that it hides no error of the block it ends. */
  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#released ?? this.release()).catch(() => {});
  }

  /** @internal Runs the callback and releases the lock. Rejects only if the callback does, or if the lock was lost before it finished. */
  async run<T>(callback: (held: Held) => T | Promise<T>): Promise<T> {
    let result: T;
    try {
      result = await callback(this);
    } catch (error) {
      await this[Symbol.asyncDispose]();
      throw error;
    }
    await (this.#released ?? this.release()).catch((cause: LeaseError) => {
      if (this.#releaseFailed) return;
      const message = `the callback ran, but the lock was lost: ${cause.message}`;
      throw new LeaseError(cause.code, message, { mayHaveApplied: true, cause });
    });
    return result;
  }

  /** Throws if it is no longer held. */
  protected check(): void {
    if (!this.held()) throw lostError(this.lost());
  }

  /** Fires when it is no longer held. */
  protected lost(): AbortSignal {
    // Reading this signal may fire it, which ends ours too; the next line does so if our listener has not run yet.
    const { signal } = this.place.use.session;
    if (signal.aborted && !this.#lost.signal.aborted) this.end(lostError(signal));
    return this.#lost.signal;
  }

  /** Marks it as no longer held. */
  protected end(reason: LeaseError): void {
    for (const undo of this.#undo.splice(0)) undo();
    this.#lost.abort(reason);
  }

  async #release(settings: CallSettings): Promise<void> {
    const lost = this.held() ? undefined : lostError(this.lost());
    const { core, cleanup } = this.parts;
    const began = instantOf(core.clock);
    const { remaining } = this.place.use.session.lease;
    this.end(new LeaseError('not_held', 'it was released'));
    if (lost !== undefined) {
      cleanup.remove(this.place).catch(() => {});
      throw lost;
    }
    const found = await cleanup.remove(this.place, settings).catch((error) => this.#failed(error));
    // The key may expire during a slow release. That does not mean that it was lost before the release.
    if (!found && elapsedMs(core.clock, began) < remaining) throw gone();
  }

  async #releaseAgain(settings: CallSettings): Promise<void> {
    this.#releaseFailed = false;
    await this.parts.cleanup.delete(this.place, settings).catch((error) => this.#failed(error));
  }

  #failed(error: unknown): never {
    this.#releaseFailed = true;
    throw error;
  }

  /** Notices when the key is deleted by an operator or another user of the lease. */
  async #watchKey(): Promise<void> {
    const options = { from: this.place.revision + 1n, only: 'delete', signal: this.#lost.signal } as const;
    try {
      for await (const event of new Watch(this.parts.lanes, this.key, options)) {
        const stays =
          event.type === 'resync' && event.items.some(({ createRevision }) => createRevision === this.token);
        if (!stays && event.type !== 'progress') this.end(gone());
      }
    } catch {
      // The key may not be watched, or the client is closed. The lease still protects the holder.
    }
  }
}

function gone(): LeaseError {
  return new LeaseError('not_held', 'its key was deleted by somebody else');
}
