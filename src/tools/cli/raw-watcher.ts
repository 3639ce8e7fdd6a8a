/**
 * A watcher that yields raw responses with their headers. Each event is delivered once and in order, even if members
 * fail. Unlike the client library's watch, it stops when its revision has been compacted, as etcdctl does.
 */
import { retryBackoffMs } from '../../client/backoff.ts';
import type { LeaseError } from '../../client/errors.ts';
import { isRefusal, recordRetry } from '../../client/refusals.ts';
import { Position, type WatchServer } from '../../client/watch/position.ts';
import type { Subscriber } from '../../client/watch/stream.ts';
import type { WatchStreamPool } from '../../client/watch/stream-pool.ts';
import { getHeader, type RequestOf } from '../../client/wire/codec.ts';
import type { WatchResponse } from '../../proto/generated/messages.ts';

export type CreateRequest = NonNullable<RequestOf<'watch'>['createRequest']>;

/** With this many unread responses, the watcher leaves the stream. It resumes from its position once they are read. */
const queuedMax = 100;

export class RawWatcher implements Subscriber {
  readonly #streams: WatchStreamPool;
  readonly #createRequest: CreateRequest;
  /** Tracks the revision to resume from, and drops events that were already delivered. */
  readonly #position: Position;
  #queue: WatchResponse[] = [];
  #isPaused = false;
  #hasRequested = false;
  #end: { readonly error: LeaseError | undefined } | undefined;
  #failures = 0;
  #wake = (): void => {};

  /**
   * `progressNotify` controls only whether progress notifications are yielded. They are always requested, because they
   * advance the revision from which an idle watcher resumes. Without them, that revision could be compacted by the time
   * the watcher reconnects.
   */
  constructor(streams: WatchStreamPool, createRequest: CreateRequest) {
    this.#streams = streams;
    this.#createRequest = createRequest;
    this.#position = new Position(createRequest.startRevision ?? 0n);
    streams.join(this);
  }

  /** Yields responses with events, requested progress notifications, and finally the one that cancels the watch. */
  async *responses(): AsyncGenerator<WatchResponse, void, undefined> {
    for (;;) {
      const next = this.#queue.shift();
      if (next !== undefined) yield next;
      else if (this.#end?.error !== undefined) throw this.#end.error;
      else if (this.#end !== undefined) return;
      else {
        if (this.#isPaused) this.#streams.join(this);
        this.#isPaused = false;
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }

  close(): void {
    this.#finish(undefined);
  }

  // The watch stream calls the following methods of `Subscriber`.

  request(server: WatchServer): CreateRequest {
    this.#position.discardFragments();
    // The first request has exactly the user's revision; later ones continue from the position.
    const startRevision = this.#hasRequested ? this.#position.start(server) : (this.#createRequest.startRevision ?? 0n);
    this.#hasRequested = true;
    return { ...this.#createRequest, startRevision, progressNotify: true };
  }

  created(revision: bigint): void {
    this.#failures = 0;
    this.#position.onCreated(revision);
  }

  answered(response: WatchResponse): void {
    const events = this.#position.take(response);
    const isRequestedProgress = response.events.length === 0 && this.#createRequest.progressNotify === true;
    if (events.length === 0 && !isRequestedProgress) return;
    this.#enqueue({ ...response, events });
    if (this.#queue.length < queuedMax || this.#isPaused) return;
    this.#isPaused = true;
    this.#streams.leave(this);
  }

  /** Progress requested by `WatchStreamPool.requestProgress`. */
  onStreamProgress(response: WatchResponse): void {
    this.#enqueue(response);
  }

  compacted(response: WatchResponse): void {
    this.#finishWith(response);
  }

  cancelled(error: LeaseError, onCreate: boolean, response?: WatchResponse): void {
    if (response === undefined) this.#finish(error);
    else if ((error.retryable && !onCreate) || isRefusal(error)) void this.#retry(error);
    else this.#finishWith(response);
  }

  #finishWith(response: WatchResponse): void {
    this.#enqueue(response);
    this.#finish(undefined);
  }

  async #retry(error: LeaseError): Promise<void> {
    const { context: clientContext } = this.#streams;
    recordRetry(clientContext, 'a watch', error);
    this.#streams.leave(this);
    await new Promise<void>(
      (resolve) => void clientContext.clock.after(retryBackoffMs(clientContext.clock, this.#failures++), resolve),
    );
    if (this.#end === undefined) this.#streams.join(this);
  }

  #enqueue(response: WatchResponse): void {
    this.#queue.push(response);
    this.#wake();
  }

  #finish(error: LeaseError | undefined): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#streams.leave(this);
    this.#wake();
  }
}

export function isProgress(response: WatchResponse): boolean {
  return response.events.length === 0 && !response.canceled && !response.created && getHeader(response).revision !== 0n;
}
