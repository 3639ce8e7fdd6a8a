/**
 * One Watch RPC that many watches share. A watch's create request waits in `#outbox`, and after it is sent, in
 * `#creating`. The server acknowledges creations in order, each with an id that is valid only on this stream. From then
 * on, the id routes each response to its watch. If the stream breaks, stream-pool.ts opens a new one.
 */

import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../../proto/generated/messages.ts';
import { CallFailure, grpcCodes, invalidArgument, type LeaseError, toLeaseError } from '../errors.ts';
import type { StreamCall, StreamSink } from '../transport/channel.ts';
import { encode, getHeader, type Sparse } from '../wire/codec.ts';
import { decodeWatchResponse } from './causes.ts';
import type { WatchServer } from './position.ts';

/** A watch, as its stream sees it. `Subscription` and leasectl's `RawWatcher` implement it. No method may throw. */
export interface Subscriber {
  /** Returns the request that creates the watch at its current position. */
  request(server: WatchServer): Sparse<WatchCreateRequest>;
  /** The watch was created. `revision` is the member's current revision. */
  created(revision: bigint): void;
  /** Receives events or a progress notification for this watch. */
  answered(response: WatchResponse): void;
  /** Receives stream-wide progress. It may be ahead of events in flight, so a watch must not resume from it. */
  onStreamProgress?(response: WatchResponse): void;
  /** The start revision is compacted. The watch is no longer on the stream. */
  compacted(response: WatchResponse): void;
  /**
   * The server rejected the watch (`onCreate`) or cancelled it later, or the stream failed permanently. The watch is
   * off the stream.
   */
  cancelled(error: LeaseError, onCreate: boolean, response?: WatchResponse): void;
}

/** The watch id of responses that apply to all watches. */
const allWatches = -1n;

export class WatchStream implements StreamSink {
  readonly #onFirstResponse: () => void;
  readonly #onEnd: (failure: CallFailure | undefined) => void;
  #call: StreamCall | undefined;
  #server: WatchServer = 'etcd';
  #closed = false;
  #hasResponded = false;
  /** Watches whose creation is not yet acknowledged, in order; undefined for those that have left. */
  #creating: (Subscriber | undefined)[] = [];
  readonly #byId = new Map<bigint, Subscriber>();
  readonly #idBySubscriber = new Map<Subscriber, bigint>();
  /**
   * Unsent requests, in order. A watch stands for its create request, which is built only when it is sent, because it
   * depends on `#server`. It is dropped if the watch leaves first.
   */
  readonly #outbox = new Set<Subscriber | Uint8Array>();
  #awaitingDrain = false;

  /** `onEnd` is called once, unless `close` comes first. */
  constructor(onEnd: (failure: CallFailure | undefined) => void, onFirstResponse: () => void) {
    this.#onEnd = onEnd;
    this.#onFirstResponse = onFirstResponse;
  }

  /** Supplies the RPC once it is open. Requests that were made earlier are sent now. */
  attach(call: StreamCall, server: WatchServer): void {
    [this.#call, this.#server] = [call, server];
    if (this.#closed) call.cancel();
    else this.#flush();
  }

  create(subscriber: Subscriber): void {
    this.#outbox.add(subscriber);
    this.#flush();
  }

  /** Removes a watch, which gets no further calls. */
  leave(subscriber: Subscriber): void {
    const id = this.#idBySubscriber.get(subscriber);
    if (id !== undefined) {
      this.#forget(id);
      this.#send({ cancelRequest: { watchId: id } });
    } else if (!this.#outbox.delete(subscriber)) {
      const i = this.#creating.indexOf(subscriber);
      if (i >= 0) this.#creating[i] = undefined;
    }
  }

  /** Requests a progress notification, which every watch receives through `onStreamProgress`. */
  requestProgress(): void {
    this.#send({ progressRequest: {} });
  }

  /** The number of requests that a new watch would wait for. */
  get backlog(): number {
    return this.#outbox.size + this.#creating.length;
  }

  get hasResponded(): boolean {
    return this.#hasResponded;
  }

  close(): void {
    this.#closed = true;
    this.#outbox.clear();
    this.#call?.cancel();
  }

  message(bytes: Uint8Array): void {
    if (this.#closed) return;
    try {
      this.#dispatch(decodeWatchResponse(bytes));
    } catch (error) {
      this.#call?.cancel();
      this.end(error instanceof CallFailure ? error : new CallFailure(grpcCodes.internal, String(error), true));
    }
  }

  end(failure: CallFailure | undefined): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#outbox.clear();
    this.#onEnd(failure);
  }

  #dispatch(response: WatchResponse): void {
    if (!this.#hasResponded) this.#onFirstResponse();
    this.#hasResponded = true;
    const { watchId } = response;
    if (response.created) {
      this.#onCreated(response);
    } else if (response.canceled) {
      const subscriber = this.#byId.get(watchId);
      if (subscriber === undefined) return;
      this.#forget(watchId);
      // After a compaction, some servers keep the watch id in use until the client cancels the watch.
      if (response.compactRevision > 0n) this.#send({ cancelRequest: { watchId } });
      notifyCancelled(subscriber, response);
    } else if (watchId === allWatches) {
      for (const subscriber of this.#byId.values()) subscriber.onStreamProgress?.(response);
    } else {
      this.#byId.get(watchId)?.answered(response);
    }
  }

  #onCreated(response: WatchResponse): void {
    const { watchId } = response;
    const subscriber = this.#creating.shift();
    if (response.canceled) {
      if (subscriber !== undefined) notifyCancelled(subscriber, response);
    } else if (subscriber === undefined) {
      // The watch left before it had an id, so it can only be cancelled now.
      this.#send({ cancelRequest: { watchId } });
    } else {
      this.#byId.set(watchId, subscriber);
      this.#idBySubscriber.set(subscriber, watchId);
      subscriber.created(getHeader(response).revision);
    }
  }

  #forget(id: bigint): void {
    const subscriber = this.#byId.get(id);
    this.#byId.delete(id);
    if (subscriber !== undefined) this.#idBySubscriber.delete(subscriber);
  }

  #send(request: Sparse<WatchRequest>): void {
    if (this.#closed) return;
    this.#outbox.add(encode('WatchRequest', request));
    this.#flush();
  }

  /** Writes until the stream is full; continues when it has drained. */
  #flush(): void {
    const call = this.#call;
    if (call === undefined || this.#awaitingDrain || this.#closed) return;
    for (const item of this.#outbox) {
      this.#outbox.delete(item);
      const isSubscriber = 'request' in item;
      if (isSubscriber) this.#creating.push(item);
      const bytes = isSubscriber ? encode('WatchRequest', { createRequest: item.request(this.#server) }) : item;
      if (call.write(bytes)) continue;
      this.#awaitingDrain = true;
      void call.whenWritable().then(() => {
        this.#awaitingDrain = false;
        this.#flush();
      });
      return;
    }
  }
}

function notifyCancelled(subscriber: Subscriber, response: WatchResponse): void {
  const reason = response.cancelReason === '' ? 'the server cancelled the watch' : response.cancelReason;
  const error = toLeaseError(new CallFailure(grpcCodes.unknown, reason, true), 'read');
  // The server gives its reason only as text. A creation that is refused for an unknown reason counts as invalid.
  const isRejected = response.created && error.code === 'unknown';
  if (response.compactRevision > 0n || error.code === 'compacted') subscriber.compacted(response);
  else subscriber.cancelled(isRejected ? invalidArgument(reason) : error, response.created, response);
}
