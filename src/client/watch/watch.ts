/**
 * A watch lets a consumer read the events of a `Subscription` at its own pace. Memory is bounded: if the consumer lags,
 * the watch leaves the stream and resumes once the consumer has caught up.
 */

import { onAbort } from '../abort.ts';
import { closedError, type LeaseError } from '../errors.ts';
import { type Stoppable, stoppable } from '../stoppable.ts';
import type { KeyRange } from '../values.ts';
import { EventBuffer } from './event-buffer.ts';
import { estimateBytes, type WatchEvent } from './events.ts';
import type { WatchStreamPool } from './stream-pool.ts';
import { Subscription, type WatchOptions } from './subscription.ts';

/** An event stream for `for await`. It ends normally only on `break`, `close` or the signal; any other end throws. */
export class Watch<T = Uint8Array> implements AsyncIterable<WatchEvent<T>>, AsyncDisposable {
  readonly #subscription: Subscription<T>;
  readonly #buffer = new EventBuffer<WatchEvent<T>>();
  /** The first revision to deliver; 0 until it is known. */
  #firstRevision: bigint;
  #startWaiters: { readonly resolve: (from: bigint) => void; readonly reject: (error: LeaseError) => void }[] = [];

  /** @internal Starts at once. Throws `invalid_argument`. */
  constructor(pool: WatchStreamPool, range: KeyRange, options: WatchOptions<T>) {
    this.#firstRevision = options.from ?? 0n;
    this.#subscription = new Subscription(pool, range, options, {
      onEvent: (event) => this.#buffer.push(event, estimateBytes(event)),
      isFull: () => this.#buffer.full,
      onCreated: (next) => {
        if (this.#firstRevision === 0n) this.#firstRevision = next;
        for (const { resolve } of this.#startWaiters.splice(0)) resolve(this.#firstRevision);
      },
      onEnd: (how, error) => {
        this.#buffer.end(error, how === 'failed' ? 'keepUnread' : 'discardUnread');
        for (const { reject } of this.#startWaiters.splice(0)) reject(error ?? closedError('the watch'));
      },
    });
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
    if (this.#subscription.hasEnded) return Promise.reject(closedError('the watch'));
    return new Promise((resolve, reject) => this.#startWaiters.push({ resolve, reject }));
  }

  /** Ends the watch and its loop; unread events are dropped. */
  close(): void {
    this.#subscription.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async *#events(): AsyncGenerator<WatchEvent<T>, void, undefined> {
    for (let event = await this.#buffer.shift(); event !== undefined; event = await this.#buffer.shift()) {
      this.#resumeIfDrained();
      yield event;
    }
  }

  #resumeIfDrained(): void {
    if (this.#buffer.low) this.#subscription.resume();
  }
}
