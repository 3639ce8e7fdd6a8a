/**
 * A watch delivers every event in its range from a start revision, exactly once and in order, across broken streams.
 * After a compaction it lists the current keys and yields them as a `resync`. Memory is bounded: if the consumer lags,
 * the watch leaves the stream and resumes once the consumer has caught up.
 */

import { FilterType } from '../../proto/generated/enums.ts';
import type { WatchCreateRequest, WatchResponse } from '../../proto/generated/messages.ts';
import { onAbort } from '../abort.ts';
import { retryBackoffMs } from '../backoff.ts';
import { sleep } from '../clock.ts';
import { closedError, type LeaseError, needsNewToken, wrapError } from '../errors.ts';
import { listAll } from '../kv/pages.ts';
import { type DecodeOptions, decodeOptions } from '../kv/results.ts';
import { recordRetry } from '../refusals.ts';
import { type Stoppable, stoppable } from '../stoppable.ts';
import { type Codec, checkNonNegativeInt64, type KeyRange, type WireRange, wireRange } from '../values.ts';
import type { Sparse } from '../wire/codec.ts';
import { EventBuffer } from './event-buffer.ts';
import { estimateBytes, toWatchEvent, type WatchEvent } from './events.ts';
import { Position, type WatchServer } from './position.ts';
import { isPermanentError, type WatchStreamPool } from './stream-pool.ts';

/** Options of `client.watch`. */
export interface WatchOptions<T = Uint8Array> {
  /** The first revision to deliver; by default, or if 0, the one after the member's current revision. */
  readonly from?: bigint | undefined;
  /** Decodes values; by default they are bytes. */
  readonly codec?: Codec<T> | undefined;
  /** Include the previous key and value in each event. */
  readonly prevKv?: boolean | undefined;
  /** Only puts, or only deletes. A `resync` still lists all keys. */
  readonly only?: 'put' | 'delete' | undefined;
  /** Also yield progress events, when the server sends them (etcd: about every ten minutes without an event). */
  readonly progress?: boolean | undefined;
  /** Ends the watch without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** An event stream for `for await`. It ends normally only on `break`, `close` or the signal; any other end throws. */
export class Watch<T = Uint8Array> implements AsyncIterable<WatchEvent<T>>, AsyncDisposable {
  readonly #pool: WatchStreamPool;
  readonly #range: KeyRange;
  readonly #wireRange: WireRange;
  readonly #options: WatchOptions<T>;
  readonly #decoding: DecodeOptions<T>;
  readonly #position: Position;
  readonly #buffer = new EventBuffer<WatchEvent<T>>();
  readonly #closed = new AbortController();
  #unsubscribe = (): void => {};
  /** The first revision to deliver; 0 until it is known. */
  #firstRevision: bigint;
  #startWaiters: { readonly resolve: (from: bigint) => void; readonly reject: (error: LeaseError) => void }[] = [];
  /** True while the watch is off the stream, waiting for the consumer to catch up. */
  #paused = false;
  #failures = 0;
  /** True if the watch was rejected and has been retried with a new token. */
  #reauthenticated = false;

  /** @internal Starts at once. Throws `invalid_argument`. */
  constructor(pool: WatchStreamPool, range: KeyRange, options: WatchOptions<T>) {
    const { from = 0n, codec, signal } = options;
    const { namespace } = pool.core;
    this.#pool = pool;
    this.#range = range;
    this.#wireRange = wireRange(range, namespace);
    this.#options = options;
    this.#decoding = decodeOptions(namespace, codec);
    this.#position = new Position(checkNonNegativeInt64(from, 'from'));
    this.#firstRevision = from;
    pool.add(this);
    if (this.#closed.signal.aborted) return;
    this.#unsubscribe = onAbort(signal, () => this.close());
    if (signal?.aborted !== true) pool.join(this);
  }

  /**
   * Yields events as they arrive. Leaving the loop, or calling `return` on the iterator, ends the watch, also on the
   * server. Two loops at a time share the events.
   */
  [Symbol.asyncIterator](): Stoppable<WatchEvent<T>> {
    return stoppable(undefined, (stop) => {
      onAbort(stop, () => this.close());
      return this.#events();
    });
  }

  /** @internal Waits for an event, and returns all buffered ones; undefined at the end. */
  async batch(): Promise<readonly WatchEvent<T>[] | undefined> {
    const events = await this.#buffer.drain();
    this.#resumeIfDrained();
    return events;
  }

  /**
   * Resolves with the first revision that the watch delivers. Without `from`, it waits until a member has created the
   * watch. Later writes are certain to be seen. Rejects if the watch ends first.
   */
  started(): Promise<bigint> {
    if (this.#firstRevision !== 0n) return Promise.resolve(this.#firstRevision);
    if (this.#closed.signal.aborted) return Promise.reject(closedError('the watch'));
    return new Promise((resolve, reject) => this.#startWaiters.push({ resolve, reject }));
  }

  /** Ends the watch and its loop; unread events are dropped. */
  close(): void {
    this.#end(undefined, 'discardUnread');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** @internal Returns the request that creates the watch on a stream, at its current position. */
  request(server: WatchServer): Sparse<WatchCreateRequest> {
    this.#position.discardFragments();
    const { prevKv = false, only } = this.#options;
    return {
      ...this.#wireRange,
      startRevision: this.#position.start(server),
      prevKv,
      fragment: true,
      // Progress advances the position of an idle watch, so that after a reconnection it is less likely to start at a
      // compacted revision.
      progressNotify: true,
      filters: only === undefined ? [] : [only === 'put' ? FilterType.NODELETE : FilterType.NOPUT],
    };
  }

  /** @internal Called when the member has created the watch. */
  created(revision: bigint): void {
    this.#failures = 0;
    this.#reauthenticated = false;
    this.#position.onCreated(revision);
    if (this.#firstRevision === 0n) this.#firstRevision = this.#position.next;
    for (const { resolve } of this.#startWaiters.splice(0)) resolve(this.#firstRevision);
  }

  /** @internal Called with each response that has events or a progress notification. */
  answered(response: WatchResponse): void {
    for (const wire of this.#position.take(response)) {
      const event = toWatchEvent(wire, this.#decoding);
      if (event !== undefined) this.#push(event);
    }
    if (response.events.length === 0 && this.#options.progress === true) {
      this.#push({ type: 'progress', revision: this.#position.next - 1n });
    }
    if (!this.#buffer.full) return;
    this.#paused = true;
    this.#pool.leave(this);
  }

  /** @internal Called if the start revision has been compacted. */
  compacted(): void {
    this.#pool.leave(this);
    void this.#resync();
  }

  /** @internal Called when the member rejects the watch (`onCreate`) or cancels it later. */
  cancelled(cause: LeaseError, onCreate: boolean): void {
    const error = this.#pool.core.calls.classify(cause);
    // Older versions of etcd return "permission denied" for an expired auth token.
    const mayBeStaleToken = needsNewToken(error) || (error.code === 'permission_denied' && onCreate);
    if (mayBeStaleToken && !this.#reauthenticated) {
      this.#reauthenticated = true;
      this.#pool.reauthenticate(this);
      return;
    }
    this.#pool.leave(this);
    if (isPermanentError(error)) this.#end(error, 'keepUnread');
    else void this.#rejoin(error);
  }

  /** @internal */
  clientClosed(error: LeaseError): void {
    this.#end(error, 'discardUnread');
  }

  #push(event: WatchEvent<T>): void {
    this.#buffer.push(event, estimateBytes(event));
  }

  /** Reads all current keys at one revision, and continues after it. */
  async #resync(): Promise<void> {
    const { core } = this.#pool;
    const { signal } = this.#closed;
    const { codec } = this.#options;
    while (!signal.aborted) {
      try {
        const { items, revision } = await listAll(core, this.#range, { codec, signal });
        if (signal.aborted) return;
        this.#position.restart(revision);
        this.#push({ type: 'resync', items, revision });
        this.#pool.join(this);
        return;
      } catch (cause) {
        const error = wrapError(cause);
        if (isPermanentError(error)) this.#end(error, 'keepUnread');
        else await this.#backOff(error);
      }
    }
  }

  async *#events(): AsyncGenerator<WatchEvent<T>, void, undefined> {
    for (let event = await this.#buffer.shift(); event !== undefined; event = await this.#buffer.shift()) {
      this.#resumeIfDrained();
      yield event;
    }
  }

  async #rejoin(error: LeaseError): Promise<void> {
    await this.#backOff(error);
    this.#reauthenticated = false;
    if (!this.#closed.signal.aborted) this.#pool.join(this);
  }

  async #backOff(error: LeaseError): Promise<void> {
    const { core } = this.#pool;
    recordRetry(core, 'a watch', error);
    await sleep(core.clock, retryBackoffMs(core.clock, this.#failures++), this.#closed.signal);
  }

  #resumeIfDrained(): void {
    if (!this.#paused || !this.#buffer.low || this.#closed.signal.aborted) return;
    this.#paused = false;
    this.#pool.join(this);
  }

  #end(error: LeaseError | undefined, unread: 'keepUnread' | 'discardUnread'): void {
    if (this.#closed.signal.aborted) return;
    this.#closed.abort();
    this.#unsubscribe();
    this.#pool.leave(this);
    this.#pool.remove(this);
    this.#buffer.end(error, unread);
    const reason = error ?? closedError('the watch');
    for (const { reject } of this.#startWaiters.splice(0)) reject(reason);
  }
}
