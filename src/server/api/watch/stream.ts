/**
 * Serves one watch stream (etcd: v3rpc/watch.go). Each watcher is a cursor into the store's history. Its next events
 * are read ("pulled") from the `WatchHub` only while the client keeps reading, so a stalled client costs one cursor per
 * watcher and one bounded buffer (W12).
 * Invariants: A1 (roles limit access), W2, W3, W4, W6, W9 (compaction is reported), W12.
 *
 * The `created` response precedes a watcher's events, and the events of one revision are sent together (W4). A watcher
 * without a start revision gets every change after the revision of that response (W3). No revision at which a client
 * may resume is ahead of an undelivered event (W6), so for a watcher that starts in the past, the `created` response
 * carries the revision before its start.
 */

import { type Linked, LinkedQueue } from '../../../base/collections/linked-queue.ts';
import { receiveSlackBytes, watchersPerStreamMax, watchPullBytesMax } from '../../../base/limits.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import { toKeyRange, type Watcher, type WatchSpec } from '../../../core/state/watch/watcher.ts';
import { type Incoming, type Outgoing, onCallEnd } from '../../../transport/rpc/service.ts';
import type { Client } from '../admission/client.ts';
import { requestCostUs, watcherWeight } from '../admission/costs.ts';
import type { CallContext } from '../call-context.ts';
import { ResponseHeaders } from '../header.ts';
import type { HostTimer } from '../host-clock.ts';
import type { Member } from '../member.ts';
import type { Api } from '../method.ts';
import type { Sparse } from '../wire/codec.ts';
import { toWatchSpec } from '../wire/convert.ts';
import type { LargeResponse } from '../wire/encode/large-response.ts';
import { buildLargeWatchResponses, sendLargeResponses } from '../wire/encode/large-watch-responses.ts';
import { type EventCache, type FieldBytes, WatchResponses, watchIdField } from '../wire/encode/watch-responses.ts';
import { errorText, goErrorText, rpcError, toRpcError } from '../wire/errors.ts';
import { type Int, toBigInt, toInt64 } from '../wire/int64.ts';
import { type WatchCreateRequest, type WatchResponse, wire } from '../wire/messages.ts';
import { isLockWait, isNearCompaction, lockWaitCheckMs } from './lock-wait.ts';

/** Shared by all watch streams of a member. */
export interface SharedWatchState extends Api {
  readonly events: EventCache;
  requestsOverBudget: number;
}

interface StreamWatcher extends Linked<StreamWatcher> {
  readonly id: bigint;
  /** `id`, encoded. */
  readonly idField: FieldBytes;
  readonly watcher: Watcher;
  readonly progressNotify: boolean;
  readonly fragment: boolean;
  /** No event was sent since the last progress response. */
  quiet: boolean;
}

/** The watchers of one stream, by id. */
class StreamWatchers {
  readonly live = new Map<bigint, StreamWatcher>();
  /** Ids of watchers ended by compaction. They stay taken until the client cancels them too, as in etcd. */
  readonly compacted = new Set<bigint>();
  #nextId = 0n;

  get count(): number {
    return this.live.size + this.compacted.size;
  }

  isTaken(id: bigint): boolean {
    return this.live.has(id) || this.compacted.has(id);
  }

  /** Generated ids count up and are not used twice. */
  allocateId(): bigint {
    while (this.isTaken(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }
}

/** etcd's texts for `cancel_reason`. */
const cancelReasons = {
  emptyRange: 'mvcc: watcher range is empty',
  duplicateId: 'mvcc: duplicate watch ID provided on the WatchStream',
  negativeStart: errorText('compacted'),
  tooMany: errorText('tooManyWatchers'),
};

/** The watch id of a rejected creation, or of a progress response for all watchers. */
const noWatchId = -1;

/** Responses are flushed at this size, to detect backpressure before more is pulled. */
const flushBytesMin = 16 * 1024;
/** Once the scheduler's budget is spent, streams stop reading after this many requests in total. */
export const requestsOverBudgetMax = 32;
/** How often a progress request is checked while it waits for the end of a partly applied entry. */
const progressRetryMs = 10;

/** Most streams have fewer watchers, and are freed as they close. */
const removalsPerStep = 16;

function specWeight({ key, rangeEnd }: WatchSpec): number {
  return watcherWeight(key.length + rangeEnd.length);
}

export class WatchStream {
  readonly #member: Member;
  /** Whether this is a `leasehold.v1.Watch` stream, which reports the causes of deletions. */
  readonly #withCauses: boolean;
  readonly #shared: SharedWatchState;
  readonly #headers: ResponseHeaders;
  readonly #incoming: Incoming;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  readonly #client: Client;
  readonly #watchers = new StreamWatchers();
  /** Watchers with events to pull, in round-robin order. While there are any, this stream is blocked or scheduled. */
  readonly #lagging = new LinkedQueue<StreamWatcher>();
  /** Responses with events that have been pulled but not yet sent. */
  readonly #responses = new WatchResponses();
  readonly #progressTimer: HostTimer;
  /** The watchers for which `isLockWait` holds, each with the last revision that it was told. Created on demand. */
  #lockWaits: { readonly revisions: Map<StreamWatcher, number>; readonly timer: HostTimer } | undefined;
  /** No requests are read until the scheduler has time. */
  #isThrottled = false;
  #isScheduled = false;
  /** Emptied at the close, so that a task that waits in the scheduler does not keep the stream in memory. */
  readonly #open: { stream: WatchStream | undefined } = { stream: this };
  #progressRequested = false;
  /** The store's revision at the last create or progress request. Requested progress is never lower. */
  #progressRevisionMin = 0;
  #progressRetry: HostTimer | undefined;
  /** The highest `startsAfter` of any watcher so far. */
  #startsAfterMax = 0;
  #awaitsBarrier = false;
  #isNotifyingProgress = false;
  /** The send buffer is full, or a large response is being sent. */
  #blocked = false;
  /** Responses queued behind a large response; undefined unless one is being sent. */
  #deferred: Uint8Array[] | undefined;
  #closed = false;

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
    this.#progressTimer = member.clock.every(progressIntervalMs, () => this.#runSteps(this.#notifyProgress()));
    onCallEnd(ctx, () => this.#close());
    // As in etcd, a half-close is ignored: events continue until the client cancels.
    incoming.listen({ message: (bytes) => this.#receive(bytes), end: () => {} });
  }

  /** A request is handled at once, so that a write that follows it on the connection does not overtake it. */
  #receive(bytes: Uint8Array): void {
    this.#handle(bytes);
    const { scheduler } = this.#member;
    const shared = this.#shared;
    shared.requestsOverBudget = scheduler.isSpent() ? shared.requestsOverBudget + 1 : 0;
    if (shared.requestsOverBudget < requestsOverBudgetMax || this.#isThrottled) return;
    this.#isThrottled = true;
    this.#incoming.pause();
    void scheduler.pauseInOrder('watchRequests').then(() => {
      shared.requestsOverBudget = 0;
      this.#isThrottled = false;
      this.#resumeRequests();
    });
  }

  #resumeRequests(): void {
    if (!this.#isThrottled && !this.#blocked && !this.#closed) this.#incoming.resume();
  }

  #handle(bytes: Uint8Array): void {
    if (this.#closed || this.#endIfCredentialsAreStale()) return;
    this.#client.recordRequest(bytes.length, requestCostUs(bytes.length));
    const message = wire.WatchRequest.decode(bytes);
    if (message.requestUnion === 'createRequest' && message.createRequest !== null) this.#create(message.createRequest);
    else if (message.requestUnion === 'cancelRequest' && message.cancelRequest !== null) {
      this.#cancel(message.cancelRequest.watchId);
    } else if (message.requestUnion === 'progressRequest') {
      if (this.#startsAfterMax > this.#member.state.revision) void this.#requestProgressAfterBarrier();
      else this.#requestProgress();
    }
  }

  #requestProgress(): void {
    this.#progressRequested = true;
    this.#progressRevisionMin = this.#member.state.revision;
    if (this.#lagging.isEmpty && !this.#blocked) this.#sendRequestedProgress();
  }

  /**
   * A watcher may have resumed from a member that is ahead of this one. Go's client would resume again after the lower
   * revision of this one, and get events twice (W2). A request gets its response even if the barrier fails.
   */
  async #requestProgressAfterBarrier(): Promise<void> {
    if (this.#awaitsBarrier) return;
    this.#awaitsBarrier = true;
    try {
      await this.#member.barrier(this.#ctx);
    } catch (error) {
      toRpcError(error, this.#shared.onBug);
    }
    this.#awaitsBarrier = false;
    if (!this.#closed) this.#requestProgress();
  }

  /**
   * Ends the whole stream with Unavailable, after which clients resume their watchers with a new auth token. They would
   * never resume a canceled watcher.
   */
  #endIfCredentialsAreStale(): boolean {
    const { authorizer } = this.#member.state;
    if (!authorizer.enabled || authorizer.checkCaller(this.#ctx.caller) === undefined) return false;
    this.#outgoing.fail(rpcError('usersChanged'));
    return true;
  }

  #create(message: WatchCreateRequest): void {
    const { hub } = this.#member;
    const requestedId = toBigInt(message.watchId);
    const spec = toWatchSpec(message);
    let entry: StreamWatcher | undefined;
    const result = this.#checkCreate(spec, requestedId) ?? this.#watch(spec, () => this.#wake(entry));
    if (typeof result === 'string') {
      this.#send({ watchId: noWatchId, created: true, canceled: true, cancelReason: result });
      return;
    }
    const id = requestedId === 0n ? this.#watchers.allocateId() : requestedId;
    this.#progressRevisionMin = this.#member.state.revision;
    this.#send({ watchId: toInt64(id), created: true }, hub.createdRevision(spec));
    if ('compacted' in result) {
      this.#cancelCompacted(id, result.compacted);
      return;
    }
    // Sending that response may have closed the stream of a client that does not read.
    if (this.#closed) {
      this.#unwatch(result);
      return;
    }
    const { progressNotify, fragment } = message;
    entry = { id, idField: watchIdField(id), watcher: result, progressNotify, fragment, quiet: true };
    this.#watchers.live.set(id, entry);
    this.#startsAfterMax = Math.max(this.#startsAfterMax, result.startsAfter);
    if (isLockWait(spec, this.#ctx, this.#member)) this.#addLockWait(entry, spec.startRevision);
    if (hub.isSynced(result)) return;
    this.#lagging.add(entry);
    this.#scheduleSend();
  }

  /** Returns the new watcher, the compacted revision if it would start before that, or a cancel reason. */
  #watch(spec: WatchSpec, wake: () => void): Watcher | { readonly compacted: number } | string {
    if (!this.#client.tryReserve('watchers', specWeight(spec))) return cancelReasons.tooMany;
    const result = this.#member.hub.watch(spec, wake);
    if (!('type' in result)) return result;
    this.#client.release('watchers', specWeight(spec));
    return result.type === 'compacted' ? result : cancelReasons[result.type];
  }

  #unwatch(watcher: Watcher): void {
    if (!watcher.cancelled) this.#client.release('watchers', specWeight(watcher.spec));
    this.#member.hub.cancel(watcher);
  }

  /** Validates a create request in etcd's order, before the hub's own checks. Returns a cancel reason if invalid. */
  #checkCreate(spec: WatchSpec, requestedId: bigint): string | undefined {
    if (toKeyRange(spec) === undefined) return cancelReasons.emptyRange;
    if (requestedId !== 0n && this.#watchers.isTaken(requestedId)) return cancelReasons.duplicateId;
    if (spec.startRevision < 0) return cancelReasons.negativeStart;
    const isFull = this.#watchers.count >= watchersPerStreamMax;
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
    const entry = this.#watchers.live.get(id);
    if (entry !== undefined) this.#remove(entry);
    else if (!this.#watchers.compacted.delete(id)) return;
    this.#send({ watchId, canceled: true });
    // A progress response may have waited only for this watcher.
    this.#scheduleSend();
  }

  #remove(entry: StreamWatcher): void {
    this.#unwatch(entry.watcher);
    this.#watchers.live.delete(entry.id);
    this.#lockWaits?.revisions.delete(entry);
    this.#lagging.remove(entry);
  }

  /** Cancels a watcher whose next revision was compacted, and notifies the client (W9). */
  #cancelCompacted(id: bigint, compactRevision: number): void {
    this.#watchers.compacted.add(id);
    this.#send({ watchId: toInt64(id), canceled: true, compactRevision }, /* headerRevision */ 0);
  }

  /** Called while the node applies entries, so it only queues the watcher for sending. */
  #wake(entry: StreamWatcher | undefined): void {
    if (entry === undefined || this.#closed) return;
    if (this.#lagging.isEmpty && !this.#blocked) this.#scheduleSend();
    this.#lagging.add(entry);
  }

  #scheduleSend(): void {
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
    while (!this.#lagging.isEmpty && !this.#blocked && !this.#closed) {
      this.#pull(this.#lagging.take() as StreamWatcher);
      if (this.#responses.bytes >= flushBytesMin) this.#flush();
      if (!this.#lagging.isEmpty && this.#member.scheduler.isSpent()) break;
    }
    this.#flush();
    if (this.#blocked || this.#closed) return;
    if (!this.#lagging.isEmpty) this.#scheduleSend();
    else this.#sendRequestedProgress();
  }

  #pull(entry: StreamWatcher): void {
    const cancelReason = this.#checkPermission(entry.watcher.spec);
    if (cancelReason !== undefined) {
      this.#remove(entry);
      this.#send({ watchId: toInt64(entry.id), canceled: true, cancelReason });
      return;
    }
    const { hub } = this.#member;
    const pulled = hub.pull(entry.watcher, watchPullBytesMax);
    if (pulled.type === 'compacted') {
      this.#remove(entry);
      this.#cancelCompacted(entry.id, pulled.compacted);
      return;
    }
    if (!hub.isSynced(entry.watcher)) this.#lagging.add(entry);
    if (pulled.type === 'events' && pulled.events.length === 0) return;
    const header = this.#headers.field(pulled.revision).bytes;
    const frame = { header, watchId: entry.idField, withCauses: this.#withCauses };
    const bytesMax = entry.fragment ? this.#member.options.maxRequestBytes + receiveSlackBytes : undefined;
    if (pulled.type === 'large') {
      this.#sendLarge(entry, buildLargeWatchResponses(frame, pulled.steps, bytesMax));
      return;
    }
    entry.quiet = false;
    const encoded = this.#shared.events.encode(pulled.events);
    if (bytesMax === undefined) this.#responses.add(frame, encoded);
    else this.#responses.addFragmented(frame, encoded, bytesMax);
  }

  /** Sends a large revision in steps, interleaved with other requests. This stream is blocked meanwhile. */
  #sendLarge(entry: StreamWatcher, responses: Steps<readonly LargeResponse[]>): void {
    this.#flush();
    const deferred: Uint8Array[] = [];
    this.#deferred = deferred;
    this.#blocked = true;
    this.#incoming.pause();
    sendLargeResponses(responses, this.#outgoing, this.#member.scheduler, this.#ctx.peer, () => this.#closed).then(
      (sent) => {
        if (sent > 0) entry.quiet = false;
        this.#deferred = undefined;
        for (const response of deferred) this.#outgoing.write(response);
        this.#unblock();
      },
    );
  }

  /** Sends pulled events first, then this response. */
  #send(response: Sparse<WatchResponse>, headerRevision = this.#member.hub.revision): void {
    const bytes = wire.WatchResponse.encode({ header: this.#headers.at(headerRevision), ...response });
    if (this.#deferred !== undefined) this.#deferred.push(bytes);
    else {
      this.#flush();
      this.#applyBackpressure(this.#outgoing.write(bytes));
    }
  }

  #flush(): void {
    const messages = this.#responses.take();
    if (messages !== undefined) this.#applyBackpressure(messages.send(this.#outgoing));
  }

  #applyBackpressure(isWritable: boolean): void {
    if (isWritable || this.#blocked) return;
    // The client is slow. Until it has caught up, no events are pulled and no requests are read.
    this.#blocked = true;
    this.#incoming.pause();
    this.#outgoing.whenWritable().then(() => {
      if (this.#deferred === undefined) this.#unblock();
    });
  }

  #unblock(): void {
    this.#blocked = false;
    this.#resumeRequests();
    this.#scheduleSend();
  }

  /** Responds to a pending progress request. Call it only when no watcher lags. */
  #sendRequestedProgress(): void {
    if (!this.#progressRequested) return;
    const { hub, clock } = this.#member;
    if (hub.revision < this.#progressRevisionMin) {
      // The end of the entry wakes this stream only if it has events for it.
      this.#progressRetry ??= clock.after(progressRetryMs, () => {
        this.#progressRetry = undefined;
        this.#scheduleSend();
      });
      return;
    }
    // While the hub is still notifying watchers of new events, some may lag without being queued yet.
    this.#progressRequested = hub.waking;
    if (this.#progressRequested) this.#scheduleSend();
    else this.#send({ watchId: noWatchId });
  }

  /** Sends periodic progress to watchers that requested it, are synced, and received no event since the last one. */
  *#notifyProgress(): Generator<void> {
    if (this.#isNotifyingProgress || this.#blocked) return;
    this.#isNotifyingProgress = true;
    const { hub } = this.#member;
    for (const entry of this.#watchers.live.values()) {
      if (this.#closed) break;
      if (!entry.progressNotify || !hub.canReportProgress(entry.watcher)) continue;
      if (entry.quiet) this.#send({ watchId: toInt64(entry.id) });
      entry.quiet = true;
      yield;
    }
    this.#isNotifyingProgress = false;
  }

  #addLockWait(entry: StreamWatcher, revision: number): void {
    // A member that is cut off would never report that the waiter owns the lock. Go resumes the watch elsewhere.
    const check = (): void => {
      if (this.#member.isCutOff && this.#lockWaits?.revisions.size !== 0) this.#outgoing.fail(rpcError('memberLags'));
      else this.#runSteps(this.#notifyLockWaits());
    };
    this.#lockWaits ??= { revisions: new Map(), timer: this.#member.clock.every(lockWaitCheckMs, check) };
    this.#lockWaits.revisions.set(entry, revision);
  }

  *#notifyLockWaits(): Generator<void> {
    const { hub } = this.#member;
    for (const [entry, revision] of this.#lockWaits?.revisions ?? []) {
      if (this.#closed || this.#blocked) return;
      if (!isNearCompaction(revision, this.#member) || hub.waking || !hub.canReportProgress(entry.watcher)) continue;
      this.#lockWaits?.revisions.set(entry, hub.revision);
      yield this.#send({ watchId: toInt64(entry.id) });
    }
  }

  #runSteps(steps: Generator<void>): void {
    void this.#member.scheduler.runSteps('bulk', steps, this.#ctx.peer);
  }

  #close(): void {
    this.#closed = true;
    this.#open.stream = undefined;
    this.#lockWaits?.timer.cancel();
    this.#progressTimer.cancel();
    this.#progressRetry?.cancel();
    this.#runSteps(this.#removeAll());
  }

  *#removeAll(): Generator<void> {
    const pauses = new PauseCounter(removalsPerStep);
    for (const entry of this.#watchers.live.values()) {
      this.#remove(entry);
      if (pauses.due()) yield;
    }
  }
}
