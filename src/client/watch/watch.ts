/**
 * One watch: every event of its range from a revision on, once and in order. Hides broken streams; after a compaction it reads the current
 * keys and yields them as a `resync`. Memory is bounded: a watch whose reader lags leaves the stream, and rejoins where it was when the
 * reader has caught up.
 */
import { onAbort } from '../abort.ts';
import { sleep } from '../clock.ts';
import { asksForToken, LeaseError } from '../errors.ts';
import { listAll } from '../kv/pages.ts';
import { codecOf, type Reading } from '../kv/views.ts';
import { type Stoppable, stoppable } from '../stoppable.ts';
import { type Codec, count64, type KeyRange, type WireRange, wireRange } from '../values.ts';
import type { Sparse } from '../wire/codec.ts';
import type { WatchCreateRequest, WatchResponse } from '../wire/messages.ts';
import { eventOf, type WatchEvent, weightOf } from './events.ts';
import { Feed } from './feed.ts';
import { isFinal, type Lanes, pauseAfter } from './lanes.ts';
import { Position } from './position.ts';
import type { Subscriber } from './stream.ts';

/** Start and content of a watch. */
export interface WatchOptions<T = Uint8Array> {
  /** The first revision to deliver; by default, or if 0, the next one. */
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

/** A stream of events, for `for await`. It ends only through you (`break`, `close` or the signal); any other end throws. */
export class Watch<T = Uint8Array> implements AsyncIterable<WatchEvent<T>>, AsyncDisposable, Subscriber {
  readonly #lanes: Lanes;
  readonly #range: KeyRange;
  readonly #wireRange: WireRange;
  readonly #options: WatchOptions<T>;
  readonly #reading: Reading<T>;
  readonly #position: Position;
  readonly #feed = new Feed<WatchEvent<T>>();
  readonly #over = new AbortController();
  #unlisten = (): void => {};
  /** The first revision to deliver; 0 until it is known. */
  #first: bigint;
  #startWaiters: { readonly resolve: (from: bigint) => void; readonly reject: (error: LeaseError) => void }[] = [];
  /** Off the stream until the reader has caught up. */
  #resting = false;
  #failures = 0;
  /** Refused once, and retried with a new token on a new stream. */
  #renewed = false;

  /** Starts at once. Throws `invalid_argument`. */
  constructor(lanes: Lanes, range: KeyRange, options: WatchOptions<T>) {
    const { from = 0n, codec, signal } = options;
    const { namespace } = lanes.core;
    this.#lanes = lanes;
    this.#range = range;
    this.#wireRange = wireRange(range, namespace);
    this.#options = options;
    this.#reading = { namespace, codec: codecOf(codec) };
    this.#position = new Position(count64(from, 'from'));
    this.#first = from;
    lanes.add(this);
    if (this.#over.signal.aborted) return;
    if (signal !== undefined) this.#unlisten = onAbort(signal, () => this.close());
    if (signal?.aborted !== true) lanes.join(this);
  }

  /**
   * Yields events as they arrive. Leaving the loop, or calling `return` on the iterator, ends the watch, also on the server. Two loops at a
   * time share the events.
   */
  [Symbol.asyncIterator](): Stoppable<WatchEvent<T>> {
    return stoppable(undefined, (stop) => {
      onAbort(stop, () => this.close());
      return this.#events();
    });
  }

  /** @internal Waits for an event, and returns all buffered ones; undefined at the end. */
  async batch(): Promise<readonly WatchEvent<T>[] | undefined> {
    const events = await this.#feed.drain();
    this.#refill();
    return events;
  }

  /**
   * Resolves with the first revision that the watch delivers: `from` or, without it, the next one once a member has created the watch.
   * Later writes are certain to be seen. Rejects if the watch ends before.
   */
  started(): Promise<bigint> {
    if (this.#first !== 0n) return Promise.resolve(this.#first);
    if (this.#over.signal.aborted) return Promise.reject(new LeaseError('closed', 'the watch is over'));
    return new Promise((resolve, reject) => this.#startWaiters.push({ resolve, reject }));
  }

  /** Ends the watch and its loop; unread events are dropped. */
  close(): void {
    this.#end(undefined, true);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  /** @internal */
  request(): Sparse<WatchCreateRequest> {
    this.#position.lost();
    const { prevKv = false, only } = this.#options;
    return {
      ...this.#wireRange,
      startRevision: this.#position.start,
      prevKv,
      fragment: true,
      // Always requested: a quiet watch that knows its progress survives a compaction.
      progressNotify: true,
      filters: only === undefined ? [] : [only === 'put' ? noDelete : noPut],
    };
  }

  /** @internal */
  created(revision: bigint): void {
    this.#failures = 0;
    this.#renewed = false;
    this.#position.created(revision);
    if (this.#first === 0n) this.#first = this.#position.next;
    for (const { resolve } of this.#startWaiters.splice(0)) resolve(this.#first);
  }

  /** @internal */
  answered(answer: WatchResponse): void {
    for (const wire of this.#position.take(answer)) {
      const event = eventOf(wire, this.#reading);
      if (event !== undefined) this.#feed.push(event, weightOf(event));
    }
    if (answer.events.length === 0 && this.#options.progress === true) {
      const event = { type: 'progress', revision: this.#position.next - 1n } as const;
      this.#feed.push(event, weightOf(event));
    }
    if (!this.#feed.full) return;
    this.#resting = true;
    this.#lanes.leave(this);
  }

  /** @internal */
  compacted(): void {
    this.#lanes.leave(this);
    void this.#resync();
  }

  /** @internal */
  cancelled(cause: LeaseError, atOnce: boolean): void {
    const error = this.#lanes.core.calls.classify(cause);
    // Older servers say "permission denied" to an expired token.
    const renewable = asksForToken(error) || (error.code === 'permission_denied' && atOnce);
    if (renewable && !this.#renewed) {
      this.#renewed = true;
      this.#lanes.renew(this);
      return;
    }
    this.#lanes.leave(this);
    if (isFinal(error)) this.#end(error, false);
    else void this.#rejoin();
  }

  /** @internal */
  clientClosed(error: LeaseError): void {
    this.#end(error, true);
  }

  /** Reads all current keys at one revision, and continues after it. */
  async #resync(): Promise<void> {
    const { core } = this.#lanes;
    const { signal } = this.#over;
    const { codec } = this.#options;
    while (!signal.aborted) {
      try {
        const { items, revision } = await listAll(core, this.#range, { codec, signal });
        if (signal.aborted) return;
        this.#position.restart(revision);
        const event = { type: 'resync', items, revision } as const;
        this.#feed.push(event, weightOf(event));
        this.#lanes.join(this);
        return;
      } catch (cause) {
        const error = cause instanceof LeaseError ? cause : new LeaseError('internal', String(cause), { cause });
        if (isFinal(error)) this.#end(error, false);
        else await this.#pause();
      }
    }
  }

  async *#events(): AsyncGenerator<WatchEvent<T>, void, undefined> {
    for (let event = await this.#feed.shift(); event !== undefined; event = await this.#feed.shift()) {
      this.#refill();
      yield event;
    }
  }

  async #rejoin(): Promise<void> {
    await this.#pause();
    this.#renewed = false;
    if (!this.#over.signal.aborted) this.#lanes.join(this);
  }

  async #pause(): Promise<void> {
    const { core } = this.#lanes;
    await sleep(core.clock, pauseAfter(core, this.#failures++), this.#over.signal);
  }

  #refill(): void {
    if (!this.#resting || !this.#feed.low || this.#over.signal.aborted) return;
    this.#resting = false;
    this.#lanes.join(this);
  }

  #end(error: LeaseError | undefined, now: boolean): void {
    if (this.#over.signal.aborted) return;
    this.#over.abort();
    this.#unlisten();
    this.#lanes.leave(this);
    this.#lanes.remove(this);
    this.#feed.end(error, now);
    const reason = error ?? new LeaseError('closed', 'the watch is over');
    for (const { reject } of this.#startWaiters.splice(0)) reject(reason);
  }
}

/** etcd's filters: the kind of event to leave out. */
const noPut = 0;
const noDelete = 1;
