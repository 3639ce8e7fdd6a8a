/**
 * A subscription passes every event in its range from a start revision to a listener, exactly once and in order, across
 * broken streams. `Watch` adds a buffer and an iterator. Locks and schedules use a subscription directly, because a
 * client may have thousands that are idle.
 *
 * Its `Position` has the next revision to deliver, so it can leave its stream (stream-pool.ts) and join again at any
 * time. It leaves while the listener is full, during the backoff after an error, and if its next revision has been
 * compacted. In that last case it lists the current keys, passes them as a `resync` event, and continues from there.
 */

import { FilterType } from '../../proto/generated/enums.ts';
import type { WatchCreateRequest, WatchResponse } from '../../proto/generated/messages.ts';
import { onAbort } from '../abort.ts';
import { retryBackoffMs } from '../backoff.ts';
import { sleep } from '../clock.ts';
import { type LeaseError, needsNewToken, wrapError } from '../errors.ts';
import { listAll } from '../kv/pages.ts';
import { type DecodeOptions, decodeOptions } from '../kv/results.ts';
import { recordRetry } from '../refusals.ts';
import { type Codec, checkNonNegativeInt64, type KeyRange, type WireRange, wireRange } from '../values.ts';
import type { Sparse } from '../wire/codec.ts';
import { toWatchEvent, type WatchEvent } from './events.ts';
import { Position, type WatchServer } from './position.ts';
import type { Subscriber } from './stream.ts';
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

/** Its methods are called while a response is handled, and must not throw. */
export interface WatchListener<T> {
  onEvent(event: WatchEvent<T>): void;
  /** Called each time that a member has created the watch, with the next revision to deliver. */
  onCreated?(next: bigint): void;
  /** Asked after each response. If it is full, the subscription leaves the stream until `resume`. */
  isFull?(): boolean;
  /**
   * Called once, perhaps by the constructor. `failed` follows an error that no retry would fix. `closed` has an error
   * only if the client was closed.
   */
  onEnd?(how: 'failed' | 'closed', error: LeaseError | undefined): void;
}

export class Subscription<T = Uint8Array> implements Subscriber {
  readonly #pool: WatchStreamPool;
  readonly #range: KeyRange;
  readonly #wireRange: WireRange;
  readonly #options: WatchOptions<T>;
  readonly #listener: WatchListener<T>;
  readonly #decoding: DecodeOptions<T>;
  readonly #position: Position;
  #hasEnded = false;
  /** Aborts a resync or a backoff. It is created on first use, because most never need it, and a signal is large. */
  #stop: AbortController | undefined;
  readonly #unsubscribe: (() => void) | undefined;
  /** True while it is off the stream, waiting for the listener to catch up. */
  #paused = false;
  #failures = 0;
  /** True if the watch was rejected and has been retried with a new token. */
  #reauthenticated = false;

  /** Starts at once. Throws `invalid_argument`. */
  constructor(pool: WatchStreamPool, range: KeyRange, options: WatchOptions<T>, listener: WatchListener<T>) {
    const { from = 0n, codec, signal } = options;
    const { namespace } = pool.context;
    this.#pool = pool;
    this.#range = range;
    this.#wireRange = wireRange(range, namespace);
    this.#options = options;
    this.#listener = listener;
    this.#decoding = decodeOptions(namespace, codec);
    this.#position = new Position(checkNonNegativeInt64(from, 'from'));
    pool.add(this);
    // If the client is closed, `add` has ended this watch already.
    if (signal !== undefined && !this.#hasEnded) this.#unsubscribe = onAbort(signal, () => this.close());
    this.#join();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Continues after the listener was full. */
  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#join();
  }

  close(): void {
    this.#end('closed', undefined);
  }

  // The methods of `Subscriber`, which the stream calls

  /** Returns the request that creates the watch on a stream, at its current position. */
  request(server: WatchServer): Sparse<WatchCreateRequest> {
    // A large response arrives in fragments. If a stream broke among them, the next one sends them all again.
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

  created(revision: bigint): void {
    this.#failures = 0;
    this.#reauthenticated = false;
    this.#position.onCreated(revision);
    this.#listener.onCreated?.(this.#position.next);
  }

  /** Receives events, or a progress notification, which is a response without any. */
  answered(response: WatchResponse): void {
    for (const wire of this.#position.take(response)) {
      const event = toWatchEvent(wire, this.#decoding);
      if (event !== undefined) this.#listener.onEvent(event);
    }
    if (response.events.length === 0 && this.#options.progress === true) {
      this.#listener.onEvent({ type: 'progress', revision: this.#position.next - 1n });
    }
    if (this.#listener.isFull?.() !== true) return;
    this.#paused = true;
    this.#pool.leave(this);
  }

  compacted(): void {
    this.#pool.leave(this);
    void this.#resync();
  }

  /** The member has rejected the watch (`onCreate`) or ended it later, or the stream has failed for good. */
  cancelled(cause: LeaseError, onCreate: boolean): void {
    const error = this.#pool.context.calls.classify(cause);
    // Older versions of etcd return "permission denied" for an expired auth token.
    const mayBeStaleToken = needsNewToken(error) || (error.code === 'permission_denied' && onCreate);
    const hasNoOtherToken = error.code === 'invalid_auth_token' && !error.retryable;
    if (mayBeStaleToken && !hasNoOtherToken && !this.#reauthenticated) {
      this.#reauthenticated = true;
      this.#pool.reauthenticate(this);
      return;
    }
    this.#pool.leave(this);
    if (isPermanentError(error)) this.#end('failed', error);
    else void this.#rejoin(error);
  }

  clientClosed(error: LeaseError): void {
    this.#end('closed', error);
  }

  #join(): void {
    if (!this.#hasEnded) this.#pool.join(this);
  }

  /** Reads all current keys at one revision, and continues after it. */
  async #resync(): Promise<void> {
    const { context } = this.#pool;
    const { codec } = this.#options;
    while (!this.#hasEnded) {
      try {
        const { items, revision } = await listAll(context, this.#range, { codec, signal: this.#stopSignal() });
        if (this.#hasEnded) return;
        this.#position.restart(revision);
        this.#listener.onEvent({ type: 'resync', items, revision });
        return this.#join();
      } catch (cause) {
        const error = wrapError(cause);
        if (isPermanentError(error)) this.#end('failed', error);
        else await this.#backOff(error);
      }
    }
  }

  async #rejoin(error: LeaseError): Promise<void> {
    await this.#backOff(error);
    this.#reauthenticated = false;
    this.#join();
  }

  async #backOff(error: LeaseError): Promise<void> {
    const { context } = this.#pool;
    recordRetry(context, 'a watch', error);
    await sleep(context.clock, retryBackoffMs(context.clock, this.#failures++), this.#stopSignal());
  }

  #stopSignal(): AbortSignal {
    this.#stop ??= new AbortController();
    if (this.#hasEnded) this.#stop.abort();
    return this.#stop.signal;
  }

  #end(how: 'failed' | 'closed', error: LeaseError | undefined): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#stop?.abort();
    this.#unsubscribe?.();
    this.#pool.leave(this);
    this.#pool.remove(this);
    this.#listener.onEnd?.(how, error);
  }
}
