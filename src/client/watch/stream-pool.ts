/**
 * Multiplexes a client's watches over a few streams. The pool puts each watch, a `Subscriber`, into a `WatchGroup`, and
 * a group has one `WatchStream` (stream.ts) at a time. A broken stream is reopened with backoff, on another member if
 * necessary, and its watches resume where they were. Permanent errors are passed to the watches. No stream is open
 * while there are no watches.
 */

import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import { retryBackoffMs } from '../backoff.ts';
import type { Timer } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { type CallFailure, closedError, LeaseError, toLeaseError, wrapError } from '../errors.ts';
import { recordRetry } from '../refusals.ts';
import type { Channel, StreamSink } from '../transport/channel.ts';
import type { Features } from '../transport/features.ts';
import { type CallName, calls } from '../wire/calls.ts';
import { type Subscriber, WatchStream } from './stream.ts';

/** The maximum number of watches per stream. Members reject more than 10,000. */
const watchesPerStreamMax = 5_000;
/**
 * grpc-js sends only one message per stream in each event loop iteration, so a burst of watches is created faster on
 * several streams. A stream counts as busy when this many of its requests are pending.
 */
const busyBacklog = 2;
/** Maximum time to reach a member, per attempt. Attempts continue while the client is open. */
const openTimeoutMs = 5_000;

/** Errors that no retry, on any member, would fix. */
export function isPermanentError({ code, retryable }: LeaseError): boolean {
  if (code === 'invalid_auth_token') return !retryable;
  return ['permission_denied', 'auth_failed', 'unimplemented', 'invalid_argument', 'closed'].includes(code);
}

/** A watch that has not ended. It may be on no stream for a while, for example until its consumer has caught up. */
interface OpenWatch {
  clientClosed(error: LeaseError): void;
}

export class WatchStreamPool {
  readonly context: ClientContext;
  readonly #openWatches = new Set<OpenWatch>();
  readonly #groups: WatchGroup[] = [];
  readonly #groupBySubscriber = new Map<Subscriber, WatchGroup>();
  readonly #parallelStreams: number;

  /** While all streams are busy, further ones are opened, up to `parallelStreams`. */
  constructor(context: ClientContext, parallelStreams = 1) {
    this.context = context;
    this.#parallelStreams = parallelStreams;
    onAbort(context.closed, () => this.#close());
  }

  /** Registers a watch to be notified when the client is closed. `join` puts it on a stream. */
  add(watch: OpenWatch): void {
    if (this.context.closed.aborted) watch.clientClosed(closedError('the client'));
    else this.#openWatches.add(watch);
  }

  remove(watch: OpenWatch): void {
    this.#openWatches.delete(watch);
  }

  /** Creates the watch on a stream, and on a new stream whenever that one breaks, until `leave` is called. */
  join(subscriber: Subscriber): void {
    if (this.context.closed.aborted) return;
    const group = this.#chooseGroup();
    this.#groupBySubscriber.set(subscriber, group);
    group.join(subscriber);
  }

  leave(subscriber: Subscriber): void {
    this.#groupBySubscriber.get(subscriber)?.leave(subscriber);
    this.#groupBySubscriber.delete(subscriber);
  }

  /** Retries a rejected watch on a new stream with a new auth token, since the old token may have expired. */
  reauthenticate(subscriber: Subscriber): void {
    this.#groupBySubscriber.get(subscriber)?.reauthenticate(subscriber);
  }

  /** Requests the progress of all watches on open streams. */
  requestProgress(): void {
    for (const group of this.#groups) group.requestProgress();
  }

  #chooseGroup(): WatchGroup {
    const withRoom = this.#groups.filter(({ size }) => size < watchesPerStreamMax);
    const idle = withRoom.find(({ backlog }) => backlog < busyBacklog);
    if (idle !== undefined) return idle;
    if (withRoom.length >= this.#parallelStreams) return withRoom.reduce((a, b) => (b.backlog < a.backlog ? b : a));
    const group = new WatchGroup(this.context);
    this.#groups.push(group);
    return group;
  }

  #close(): void {
    for (const group of this.#groups) group.close();
    this.#groupBySubscriber.clear();
    for (const watch of [...this.#openWatches]) watch.clientClosed(closedError('the client'));
  }
}

/** A group of watches that share one stream, which is reopened when it breaks. */
class WatchGroup {
  readonly #context: ClientContext;
  readonly #subscribers = new Set<Subscriber>();
  #stream: WatchStream | undefined;
  /** The connection of `#stream`, once that is open. */
  #channel: Channel | undefined;
  /** Consecutive streams that have failed without any response. */
  #failures = 0;
  /** Set during the backoff before the next stream. */
  #timer: Timer | undefined;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  get size(): number {
    return this.#subscribers.size;
  }

  get backlog(): number {
    return this.#stream?.backlog ?? this.size;
  }

  join(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    if (this.#stream !== undefined) this.#stream.create(subscriber);
    else if (this.#timer === undefined) inBackground(() => this.#open());
  }

  leave(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    this.#stream?.leave(subscriber);
    if (this.#subscribers.size === 0) this.close();
  }

  reauthenticate(subscriber: Subscriber): void {
    const stale = new LeaseError('invalid_auth_token', 'a watch was rejected', { retryable: true });
    // Reporting this error makes the client discard its token, so that the next stream gets a new one.
    if (this.#channel !== undefined) this.#context.streams.reportFailure(this.#channel, stale);
    this.#subscribers.add(subscriber);
    this.close();
    this.#open();
  }

  requestProgress(): void {
    this.#stream?.requestProgress();
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#stream?.close();
    this.#stream = undefined;
  }

  /** Opens a new stream for all watches. Its callbacks may run after it has been replaced, so they check `#stream`. */
  #open(): void {
    const { streams, closed } = this.#context;
    let channel: Channel | undefined;
    let streamFailure: LeaseError | undefined;
    // leasehold's own Watch service also reports why keys were deleted. It is tried unless the member is known to lack
    // it. If it turns out to be unimplemented, `features` remembers that, and the stream is opened again with etcd's.
    let requestsCauses = false;
    const select = (features: Features): CallName => {
      requestsCauses = features.has(calls.watchCauses) !== false;
      return requestsCauses ? 'watchCauses' : 'watch';
    };
    const onEnd = (failure: CallFailure | undefined): void => {
      const error = this.#context.calls.classify(streamError(failure));
      if (error.code === 'unimplemented' && requestsCauses) {
        if (this.#stream === stream) this.#open();
        return;
      }
      streamFailure = error;
      if (channel !== undefined) streams.reportFailure(channel, streamFailure);
      this.#onStreamLost(stream, streamFailure);
    };
    const stream = new WatchStream(onEnd, () => channel && streams.reportSuccess(channel));
    this.#stream = stream;
    this.#channel = undefined;
    for (const subscriber of this.#subscribers) stream.create(subscriber);
    // The client has newer credentials than this stream, so the watches move to a new one.
    const outdated = (): void => {
      if (this.#stream !== stream) return;
      this.close();
      this.#open();
    };
    const sink: StreamSink = {
      message: (bytes) => stream.message(bytes),
      end: (failure) => stream.end(failure),
      outdated,
    };
    streams.open(select, sink, { timeoutMs: openTimeoutMs, signal: closed }).then(
      (opened) => {
        channel = opened.channel;
        if (this.#stream === stream) this.#channel = channel;
        // The stream may have failed before its channel was known here, and `onEnd` could then not report it.
        if (streamFailure !== undefined) streams.reportFailure(channel, streamFailure);
        stream.attach(opened.call, requestsCauses ? 'leasehold' : 'etcd');
      },
      (error: unknown) => this.#onStreamLost(stream, wrapError(error)),
    );
  }

  #onStreamLost(stream: WatchStream, error: LeaseError): void {
    if (this.#stream !== stream) return;
    this.#stream = undefined;
    stream.close();
    if (isPermanentError(error)) {
      for (const subscriber of [...this.#subscribers]) subscriber.cancelled(error, false);
      return;
    }
    recordRetry(this.#context, 'a watch', error);
    this.#failures = stream.hasResponded ? 0 : this.#failures + 1;
    this.#timer = this.#context.clock.after(retryBackoffMs(this.#context.clock, this.#failures), () => {
      this.#timer = undefined;
      if (this.#subscribers.size > 0 && !this.#context.closed.aborted) this.#open();
    });
  }
}

function streamError(failure: CallFailure | undefined): LeaseError {
  if (failure !== undefined) return toLeaseError(failure, 'read');
  return new LeaseError('unavailable', 'the member ended the stream', { retryable: true });
}
