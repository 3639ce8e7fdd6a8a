/**
 * Multiplexes a client's watches over a few streams. The pool puts each watch, a `Subscriber`, into a `WatchGroup`, and
 * a group has one `WatchStream` (stream.ts) at a time. A broken stream is reopened with backoff, on another member if
 * necessary, and its watches resume where they were. Permanent errors are passed to the watches. No stream is open
 * while there are no watches.
 *
 * A watch is known to the pool from `add` to `remove`. In between, it is in a group from each `join` to its `leave`.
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
import type { Streams } from '../transport/streams.ts';
import { type CallName, calls } from '../wire/calls.ts';
import type { WatchServer } from './position.ts';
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
  // A rejected token is retryable only if the client has a password with which to get another.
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

  /**
   * Retries a rejected watch with a new auth token, since the old one may have expired. A stream keeps the token with
   * which it was opened, so all watches of the group move to a new stream.
   */
  reauthenticate(subscriber: Subscriber): void {
    this.#groupBySubscriber.get(subscriber)?.reauthenticate();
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
    for (const group of this.#groups) group.closeStream();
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

  /** The requests that a new watch would wait for. Without a stream, every watch is still to be created. */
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
    if (this.#subscribers.size === 0) this.closeStream();
  }

  reauthenticate(): void {
    const stale = new LeaseError('invalid_auth_token', 'a watch was rejected', { retryable: true });
    // Reporting this error makes the client discard its token, so that the next stream gets a new one.
    if (this.#channel !== undefined) this.#context.streams.reportFailure(this.#channel, stale);
    this.#reopen();
  }

  requestProgress(): void {
    this.#stream?.requestProgress();
  }

  closeStream(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#stream?.close();
    this.#stream = undefined;
  }

  #reopen(): void {
    this.closeStream();
    this.#open();
  }

  /**
   * Opens a new stream for all watches. The `WatchStream` exists at once, and queues their requests until its RPC is
   * open. The group may replace it at any time, so each callback that changes the group first compares `#stream`.
   */
  #open(): void {
    const { streams, closed } = this.#context;
    // leasehold's own Watch service also reports why keys were deleted. It is tried unless the member is known to lack
    // it. `streams.open` calls this function once it has chosen the member.
    let server: WatchServer = 'etcd';
    const selectMethod = (features: Features): CallName => {
      server = features.has(calls.watchCauses) === false ? 'etcd' : 'leasehold';
      return server === 'leasehold' ? 'watchCauses' : 'watch';
    };
    const reporter = new StreamReporter(streams);
    const stream: WatchStream = new WatchStream(
      (failure) => this.#onStreamEnded(stream, server, reporter, failure),
      () => reporter.onResponse(),
    );
    this.#stream = stream;
    this.#channel = undefined;
    for (const subscriber of this.#subscribers) stream.create(subscriber);
    const sink: StreamSink = {
      message: (bytes) => stream.message(bytes),
      end: (failure) => stream.end(failure),
      // The client has newer credentials than this stream, so the watches move to a new one.
      outdated: () => {
        if (this.#stream === stream) this.#reopen();
      },
    };
    streams.open(selectMethod, sink, { timeoutMs: openTimeoutMs, signal: closed }).then(
      ({ channel, call }) => {
        if (this.#stream === stream) this.#channel = channel;
        reporter.onOpened(channel);
        stream.attach(call, server);
      },
      (error: unknown) => this.#onStreamLost(stream, wrapError(error)),
    );
  }

  #onStreamEnded(stream: WatchStream, server: WatchServer, reporter: StreamReporter, failure?: CallFailure): void {
    const error = this.#context.calls.classify(streamError(failure));
    if (error.code === 'unimplemented' && server === 'leasehold') {
      // The member is healthy. Its `Features` now show that it lacks our service, so the next stream uses etcd's.
      if (this.#stream === stream) this.#open();
      return;
    }
    reporter.onFailed(error);
    this.#onStreamLost(stream, error);
  }

  /** Opens the next stream after a backoff. After a permanent error, it tells each watch, which then leaves. */
  #onStreamLost(stream: WatchStream, error: LeaseError): void {
    if (this.#stream !== stream) return;
    this.#stream = undefined;
    stream.close();
    if (isPermanentError(error)) {
      for (const subscriber of [...this.#subscribers]) subscriber.cancelled(error, /* onCreate */ false);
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

/**
 * Reports whether one stream works, so that the client leaves a member that fails. A report must name the stream's
 * channel, but a stream can fail before `Streams.open` has returned that. The failure is then kept until it has.
 */
class StreamReporter {
  readonly #streams: Streams;
  #channel: Channel | undefined;
  #failure: LeaseError | undefined;

  constructor(streams: Streams) {
    this.#streams = streams;
  }

  onOpened(channel: Channel): void {
    this.#channel = channel;
    if (this.#failure !== undefined) this.#streams.reportFailure(channel, this.#failure);
  }

  onResponse(): void {
    if (this.#channel !== undefined) this.#streams.reportSuccess(this.#channel);
  }

  onFailed(error: LeaseError): void {
    this.#failure = error;
    if (this.#channel !== undefined) this.#streams.reportFailure(this.#channel, error);
  }
}

function streamError(failure: CallFailure | undefined): LeaseError {
  if (failure !== undefined) return toLeaseError(failure, 'read');
  return new LeaseError('unavailable', 'the member ended the stream', { retryable: true });
}
