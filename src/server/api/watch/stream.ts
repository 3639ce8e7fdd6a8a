/**
 * Serves one watch stream, on which a client creates and cancels watchers (etcd: v3rpc/watch.go). A watcher is a cursor
 * into the store's history, kept by the member's `WatchHub`. Events reach the client in three steps:
 *
 * 1. When an entry changes a watched key, the hub wakes the watcher, which then *lags*.
 * 2. The stream *pulls* the next events of each lagging watcher from the hub, in a task of the scheduler.
 * 3. It sends them. If the client reads too slowly, the stream is *blocked*: it pulls no events and reads no requests
 *    until the client has caught up. A stalled client thus costs one cursor per watcher and one bounded buffer (W12).
 *
 * A watcher's `created` response precedes its events, and the events of one revision are sent together (W4).
 * `StreamProgress` sends the responses that only report a revision. No response reports a revision whose events the
 * client has yet to get (W6).
 * Invariants: A1 (roles limit access), W3 (no event is skipped), W4, W6, W9 (compaction is reported), W12.
 */

import { receiveSlackBytes, watchersPerStreamMax, watchPullBytesMax } from '../../../base/limits.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import type { WatchRejection } from '../../../core/state/watch/hub.ts';
import { toKeyRange, type WatchSpec } from '../../../core/state/watch/watcher.ts';
import { type Incoming, type Outgoing, onCallEnd } from '../../../transport/rpc/service.ts';
import type { Client } from '../admission/client.ts';
import { requestCostUs, watcherWeight } from '../admission/costs.ts';
import type { CallContext } from '../call-context.ts';
import { ResponseHeaders } from '../header.ts';
import type { Member } from '../member.ts';
import type { Api } from '../method.ts';
import type { Sparse } from '../wire/codec.ts';
import { toWatchSpec } from '../wire/convert.ts';
import type { LargeResponse } from '../wire/encode/large-response.ts';
import { buildLargeWatchResponses, sendLargeResponses } from '../wire/encode/large-watch-responses.ts';
import { type EventCache, watchIdField } from '../wire/encode/watch-responses.ts';
import { errorText, goErrorText, rpcError } from '../wire/errors.ts';
import { type Int, toBigInt, toInt64 } from '../wire/int64.ts';
import { type WatchCreateRequest, type WatchResponse, wire } from '../wire/messages.ts';
import { WatchOutput } from './output.ts';
import { StreamProgress } from './progress.ts';
import { noWatchId, type StreamWatcher, StreamWatchers } from './watchers.ts';

/** Shared by all watch streams of a member. */
export interface SharedWatchState extends Api {
  readonly events: EventCache;
  /** Consecutive requests handled beyond the scheduler's budget. Shared, as a burst may span many streams. */
  requestsOverBudget: number;
}

/** etcd's texts for `cancel_reason`. */
const cancelReasons = {
  emptyRange: 'mvcc: watcher range is empty',
  duplicateId: 'mvcc: duplicate watch ID provided on the WatchStream',
  // etcd treats a negative start revision as compacted.
  negativeStart: errorText('compacted'),
  tooMany: errorText('tooManyWatchers'),
};

/** Responses are flushed at this size, to detect backpressure before more is pulled. */
const flushBytesMin = 16 * 1024;
/** Once the scheduler's budget is spent, streams stop reading after this many requests in total; see `#receive`. */
export const requestsOverBudgetMax = 32;
/** Most streams have fewer watchers, and are freed as they close. */
const removalsPerStep = 16;

/** How much a watcher counts against the limit on all clients' watchers. */
function specWeight({ key, rangeEnd }: WatchSpec): number {
  return watcherWeight(key.length + rangeEnd.length);
}

export class WatchStream {
  readonly watchers = new StreamWatchers();
  isClosed = false;
  readonly #member: Member;
  /** Whether this is a `leasehold.v1.Watch` stream, which reports the causes of deletions. */
  readonly #withCauses: boolean;
  readonly #shared: SharedWatchState;
  readonly #headers: ResponseHeaders;
  readonly #incoming: Incoming;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #client: Client;
  readonly #progress: StreamProgress;
  readonly #output: WatchOutput;
  /** Set from a burst of requests until the scheduler has time. */
  #isThrottled = false;
  #isReadingPaused = false;
  #isScheduled = false;
  /** Emptied at the close, so that a task that waits in the scheduler does not keep the stream in memory. */
  readonly #open: { stream: WatchStream | undefined } = { stream: this };

  constructor(
    shared: SharedWatchState,
    incoming: Incoming,
    outgoing: Outgoing,
    ctx: CallContext,
    progressIntervalMs: number,
    withCauses: boolean,
  ) {
    const { member } = shared;
    this.#member = member;
    this.#withCauses = withCauses;
    this.#shared = shared;
    // Not `shared.headers`: that caches one encoded header, and each stream may be at a different revision.
    this.#headers = new ResponseHeaders(member);
    this.#incoming = incoming;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#client = shared.admission.getClient(ctx);
    this.#output = new WatchOutput(outgoing, () => {
      this.#adjustReading();
      if (!this.isBlocked) this.scheduleSend();
    });
    this.#progress = new StreamProgress(shared, this, outgoing, ctx, progressIntervalMs);
    onCallEnd(ctx, () => this.#close());
    // As in etcd, a half-close is ignored: events continue until the client cancels.
    incoming.listen({ message: (bytes) => this.#receive(bytes), end: () => {} });
  }

  get isBlocked(): boolean {
    return this.#output.isBlocked;
  }

  // ── requests ──

  /**
   * A client may create a watcher and then write a key on the same connection. The write must not overtake the watcher,
   * so a request is handled at once, and never waits for the scheduler. A burst of requests is slowed down afterwards,
   * by reading no further ones until the scheduler has time.
   */
  #receive(bytes: Uint8Array): void {
    this.#handle(bytes);
    const { scheduler } = this.#member;
    const shared = this.#shared;
    shared.requestsOverBudget = scheduler.isSpent() ? shared.requestsOverBudget + 1 : 0;
    if (shared.requestsOverBudget < requestsOverBudgetMax || this.#isThrottled) return;
    this.#isThrottled = true;
    this.#adjustReading();
    void scheduler.pauseInOrder('watchRequests').then(() => {
      shared.requestsOverBudget = 0;
      this.#isThrottled = false;
      this.#adjustReading();
    });
  }

  #adjustReading(): void {
    const pause = this.#isThrottled || this.isBlocked;
    if (this.isClosed || pause === this.#isReadingPaused) return;
    this.#isReadingPaused = pause;
    if (pause) this.#incoming.pause();
    else this.#incoming.resume();
  }

  #handle(bytes: Uint8Array): void {
    if (this.isClosed || this.#endIfCredentialsAreStale()) return;
    this.#client.recordRequest(bytes.length, requestCostUs(bytes.length));
    const message = wire.WatchRequest.decode(bytes);
    const kind = message.requestUnion;
    if (kind === 'createRequest' && message.createRequest !== null) this.#create(message.createRequest);
    else if (kind === 'cancelRequest' && message.cancelRequest !== null) this.#cancel(message.cancelRequest.watchId);
    else if (kind === 'progressRequest') this.#progress.onProgressRequest();
  }

  /**
   * The stream's user may have been deleted or given a new password. Clients never resume a canceled watcher, so this
   * ends the whole stream with Unavailable instead, after which they resume their watchers with a new auth token.
   */
  #endIfCredentialsAreStale(): boolean {
    const { authorizer } = this.#member.state;
    if (!authorizer.enabled || authorizer.checkCaller(this.#ctx.caller) === undefined) return false;
    this.#outgoing.fail(rpcError('usersChanged'));
    return true;
  }

  // ── creating and canceling watchers ──

  #create(message: WatchCreateRequest): void {
    const { hub } = this.#member;
    const requestedId = toBigInt(message.watchId);
    const spec = toWatchSpec(message);
    const cancelReason = this.#checkCreate(spec, requestedId);
    if (cancelReason !== undefined || !this.#client.tryReserve('watchers', specWeight(spec))) {
      this.#rejectCreate(cancelReason ?? cancelReasons.tooMany);
      return;
    }
    const watcher = hub.watch(spec, () => this.#wake(entry));
    if ('type' in watcher) {
      this.#client.release('watchers', specWeight(spec));
      this.#onHubRejection(watcher, spec, requestedId);
      return;
    }
    const id = this.watchers.chooseId(requestedId);
    const { progressNotify, fragment } = message;
    const entry: StreamWatcher = { id, idField: watchIdField(id), watcher, progressNotify, fragment, isIdle: true };
    this.watchers.live.set(id, entry);
    this.#progress.onWatcherAdded(entry);
    this.#sendCreated(id, spec);
    // The hub wakes a watcher only for new events. One that starts in the past lags from the beginning.
    if (!hub.isSynced(watcher)) this.#wake(entry);
  }

  #onHubRejection(rejection: WatchRejection, spec: WatchSpec, requestedId: bigint): void {
    if (rejection.type === 'compacted') {
      const id = this.watchers.chooseId(requestedId);
      this.#sendCreated(id, spec);
      this.#cancelCompacted(id, rejection.compacted);
    } else this.#rejectCreate(cancelReasons[rejection.type]);
  }

  #rejectCreate(cancelReason: string): void {
    this.send({ watchId: noWatchId, created: true, canceled: true, cancelReason });
  }

  /**
   * A client that loses its connection before the first event resumes after the revision of this response. So a watcher
   * that starts at 50 is told 49, even if the store is at 80 (W6).
   */
  #sendCreated(id: bigint, spec: WatchSpec): void {
    const { hub } = this.#member;
    this.#progress.onCreatedResponse();
    this.send({ watchId: toInt64(id), created: true }, hub.createdRevision(spec));
  }

  /** Validates a create request in etcd's order, before the hub's own checks. Returns a cancel reason if invalid. */
  #checkCreate(spec: WatchSpec, requestedId: bigint): string | undefined {
    if (toKeyRange(spec) === undefined) return cancelReasons.emptyRange;
    if (requestedId !== 0n && this.watchers.isTaken(requestedId)) return cancelReasons.duplicateId;
    if (spec.startRevision < 0) return cancelReasons.negativeStart;
    const isFull = this.watchers.count >= watchersPerStreamMax;
    return this.#checkPermission(spec) ?? (isFull ? cancelReasons.tooMany : undefined);
  }

  /** Returns a cancel reason if the caller may not watch this range. Checked at creation and before each pull (A1). */
  #checkPermission(spec: WatchSpec): string | undefined {
    const { authorizer } = this.#member.state;
    const denial = authorizer.enabled ? authorizer.checkRead(this.#ctx.caller, spec) : undefined;
    if (denial === undefined) return undefined;
    this.#shared.metrics.access.rejected('not_permitted');
    return goErrorText(denial);
  }

  /** Ignores an unknown id, as etcd does. */
  #cancel(watchId: Int): void {
    const id = toBigInt(watchId);
    const entry = this.watchers.live.get(id);
    if (entry !== undefined) this.#remove(entry);
    else if (!this.watchers.compacted.delete(id)) return;
    this.send({ watchId, canceled: true });
    // A progress response may have waited only for this watcher.
    this.scheduleSend();
  }

  #remove(entry: StreamWatcher): void {
    if (!entry.watcher.cancelled) this.#client.release('watchers', specWeight(entry.watcher.spec));
    this.#member.hub.cancel(entry.watcher);
    this.watchers.live.delete(entry.id);
    this.#progress.onWatcherRemoved(entry);
    this.watchers.lagging.remove(entry);
  }

  /**
   * Cancels a watcher whose next revision was compacted, and notifies the client (W9). As in etcd, the header has no
   * revision, and the id stays taken until the client cancels it too. It counts against `watchersPerStreamMax`.
   */
  #cancelCompacted(id: bigint, compactRevision: number): void {
    this.watchers.compacted.add(id);
    this.send({ watchId: toInt64(id), canceled: true, compactRevision }, /* headerRevision */ 0);
  }

  // ── pulling events ──

  /** The hub calls this while the node applies entries, so it only queues the watcher for sending. */
  #wake(entry: StreamWatcher): void {
    if (this.isClosed) return;
    this.watchers.lagging.add(entry);
    if (!this.isBlocked) this.scheduleSend();
  }

  scheduleSend(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const open = this.#open;
    const send = (): void => (open.stream === undefined ? undefined : open.stream.#sendEvents());
    void this.#member.scheduler.runSoon('watch', send, this.#ctx.peer);
  }

  /** Pulls and sends for each watcher in turn, until none lags, the client is slow, or the time is up. */
  #sendEvents(): void {
    this.#isScheduled = false;
    if (this.#endIfCredentialsAreStale()) return;
    // A watcher that still lags after its pull is added again, and so comes last in this loop.
    while (!this.watchers.lagging.isEmpty && !this.isBlocked && !this.isClosed) {
      this.#pull(this.watchers.lagging.take() as StreamWatcher);
      if (this.#output.batch.bytes >= flushBytesMin) this.#output.flush();
      if (!this.watchers.lagging.isEmpty && this.#member.scheduler.isSpent()) break;
    }
    this.#output.flush();
    if (this.isBlocked || this.isClosed) return;
    if (!this.watchers.lagging.isEmpty) this.scheduleSend();
    else this.#progress.sendIfRequested();
  }

  /** Turns the next events of one watcher into a response, or cancels the watcher if it cannot continue. */
  #pull(entry: StreamWatcher): void {
    const cancelReason = this.#checkPermission(entry.watcher.spec);
    if (cancelReason !== undefined) {
      this.#remove(entry);
      this.send({ watchId: toInt64(entry.id), canceled: true, cancelReason });
      return;
    }
    const { hub } = this.#member;
    const pulled = hub.pull(entry.watcher, watchPullBytesMax);
    if (pulled.type === 'compacted') {
      this.#remove(entry);
      this.#cancelCompacted(entry.id, pulled.compacted);
      return;
    }
    if (!hub.isSynced(entry.watcher)) this.watchers.lagging.add(entry);
    if (pulled.type === 'events' && pulled.events.length === 0) return;
    const header = this.#headers.field(pulled.revision).bytes;
    const frame = { header, watchId: entry.idField, withCauses: this.#withCauses };
    const bytesMax = entry.fragment ? this.#member.options.maxRequestBytes + receiveSlackBytes : undefined;
    if (pulled.type === 'large') {
      this.#sendLarge(entry, buildLargeWatchResponses(frame, pulled.steps, bytesMax));
      return;
    }
    this.#progress.onEventsSent(entry);
    const encoded = this.#shared.events.encode(pulled.events);
    if (bytesMax === undefined) this.#output.batch.add(frame, encoded);
    else this.#output.batch.addFragmented(frame, encoded, bytesMax);
  }

  // ── sending ──

  /** Sends a revision with very many changes in steps, so that other work runs. The stream is blocked meanwhile. */
  #sendLarge(entry: StreamWatcher, responses: Steps<readonly LargeResponse[]>): void {
    this.#output.beginLarge();
    const { scheduler } = this.#member;
    sendLargeResponses(responses, this.#outgoing, scheduler, this.#ctx.peer, () => this.isClosed).then((sent) => {
      if (sent > 0) this.#progress.onEventsSent(entry);
      this.#output.endLarge();
    });
  }

  /** Sends pulled events first, then this response. */
  send(response: Sparse<WatchResponse>, headerRevision = this.#member.hub.revision): void {
    this.#output.write(wire.WatchResponse.encode({ header: this.#headers.at(headerRevision), ...response }));
  }

  // ── closing ──

  #close(): void {
    this.isClosed = true;
    this.#open.stream = undefined;
    this.#progress.close();
    void this.#member.scheduler.runSteps('bulk', this.#removeAll(), this.#ctx.peer);
  }

  *#removeAll(): Generator<void> {
    const pauses = new PauseCounter(removalsPerStep);
    for (const entry of this.watchers.live.values()) {
      this.#remove(entry);
      if (pauses.due()) yield;
    }
  }
}
