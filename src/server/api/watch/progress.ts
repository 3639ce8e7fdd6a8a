/**
 * Sends the progress responses of one watch stream. Such a response has no events, and tells the client that it has
 * received everything up to the revision in the header. After a reconnect, the client resumes behind that revision, so
 * it must never be ahead of an undelivered event.
 *
 * There are three kinds: one for the whole stream when the client requests it, a periodic one for each idle watcher
 * with `progressNotify`, and one for a Go client that waits for a lock (lock-wait.ts).
 *
 * The member's `WatchHub` *wakes* the watchers for which a revision has events. Each then *lags* until the stream has
 * sent those (stream.ts). The hub does so after each log entry, so `hub.revision` is behind `state.revision`, that of
 * the store, while an entry is partly applied. A progress response carries `hub.revision`. It may be sent for a watcher
 * if `hub.canReportProgress`: the watcher has no events left, and the hub has reached its start.
 *
 * Invariants: W2 (no event is delivered twice), W6 (progress never overtakes events).
 */

import type { Outgoing } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';
import type { HostTimer } from '../host-clock.ts';
import type { Api } from '../method.ts';
import type { Sparse } from '../wire/codec.ts';
import { rpcError, toRpcError } from '../wire/errors.ts';
import { toInt64 } from '../wire/int64.ts';
import type { WatchResponse } from '../wire/messages.ts';
import { isLockWait, isNearCompaction, lockWaitCheckMs } from './lock-wait.ts';
import { noWatchId, type StreamWatcher, type StreamWatchers } from './watchers.ts';

/** How often a progress request is checked while it waits for the end of a partly applied entry. */
const retryMs = 10;

/** The parts of `WatchStream` that are needed here. */
interface Stream {
  readonly watchers: StreamWatchers;
  /** Whether the client has yet to read earlier responses, so that no events are sent. */
  readonly isBlocked: boolean;
  readonly isClosed: boolean;
  send(response: Sparse<WatchResponse>): void;
  /** Sends the events that are due, and then calls `sendIfRequested`. */
  scheduleSend(): void;
}

export class StreamProgress {
  readonly #api: Api;
  readonly #stream: Stream;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  #isRequested = false;
  /** The store's revision at the last create or progress request. No lower one is sent in response to a request. */
  #revisionMin = 0;
  /** The highest revision after which a watcher of this stream has started. It may be ahead of the store. */
  #startsAfterMax = 0;
  /** `#startsAfterMax` before the last barrier. If the store is still behind it, that start lies in the future. */
  #confirmedStartsAfter = 0;
  #awaitsBarrier = false;
  #retryTimer: HostTimer | undefined;
  readonly #periodicTimer: HostTimer;
  #isSendingPeriodic = false;
  /** The watchers that wait for a lock, each with the last revision that it was told. Created on demand. */
  #lockWaits: { readonly revisions: Map<StreamWatcher, number>; readonly timer: HostTimer } | undefined;

  constructor(api: Api, stream: Stream, outgoing: Outgoing, ctx: CallContext, intervalMs: number) {
    this.#api = api;
    this.#stream = stream;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    this.#periodicTimer = api.member.clock.every(intervalMs, () => this.#runSteps(this.#sendPeriodic()));
  }

  /**
   * Call before a `created` response is sent, which may carry the store's revision. A progress request that is already
   * pending must not be answered afterwards with a lower revision than that response has (W10).
   */
  onCreateRequest(): void {
    this.#revisionMin = this.#api.member.state.revision;
  }

  onWatcherAdded(entry: StreamWatcher): void {
    const { spec, startsAfter } = entry.watcher;
    this.#startsAfterMax = Math.max(this.#startsAfterMax, startsAfter);
    if (isLockWait(spec, this.#ctx, this.#api.member)) this.#addLockWait(entry, spec.startRevision);
  }

  onWatcherRemoved(entry: StreamWatcher): void {
    this.#lockWaits?.revisions.delete(entry);
  }

  close(): void {
    this.#lockWaits?.timer.cancel();
    this.#periodicTimer.cancel();
    this.#retryTimer?.cancel();
  }

  // ── on request ──

  onProgressRequest(): void {
    this.#isRequested = true;
    this.#revisionMin = this.#api.member.state.revision;
    if (this.#stream.watchers.lagging.isEmpty && !this.#stream.isBlocked) this.sendIfRequested();
  }

  /** Responds to a pending progress request. Call it only when no watcher lags. */
  sendIfRequested(): void {
    if (!this.#isRequested) return;
    const { hub, clock } = this.#api.member;
    // The hub is behind the store while an entry is partly applied. The end of that entry wakes this stream only if it
    // has events for it, so the stream polls.
    if (hub.revision < this.#revisionMin) {
      this.#retryTimer ??= clock.after(retryMs, () => {
        this.#retryTimer = undefined;
        this.#stream.scheduleSend();
      });
      return;
    }
    // While the hub is still waking watchers for new events, some may lag without being in `watchers.lagging` yet.
    if (hub.waking) {
      this.#stream.scheduleSend();
      return;
    }
    this.#isRequested = false;
    const mayBeBehindWatcher = this.#startsAfterMax > Math.max(hub.revision, this.#confirmedStartsAfter);
    if (mayBeBehindWatcher) void this.#requestAfterBarrier();
    else this.#stream.send({ watchId: noWatchId });
  }

  /**
   * A watcher may have resumed from a member that is ahead of this one, say after revision 100 while this one is at 90.
   * If it were told 90, Go's client would resume from there next time, and get events twice (W2). So this member first
   * catches up through a read barrier. If that fails, the request gets no response, as on etcd.
   */
  async #requestAfterBarrier(): Promise<void> {
    if (this.#awaitsBarrier) return;
    this.#awaitsBarrier = true;
    const startsAfter = this.#startsAfterMax;
    try {
      await this.#api.member.barrier(this.#ctx);
    } catch (error) {
      // No client gets this error. The conversion only reports it if it is a bug.
      toRpcError(error, this.#api.onBug);
      return;
    } finally {
      this.#awaitsBarrier = false;
    }
    this.#confirmedStartsAfter = startsAfter;
    if (!this.#stream.isClosed) this.onProgressRequest();
  }

  // ── periodically ──

  /** Notifies the watchers that are `quiet`: they have had no event since the last period. */
  *#sendPeriodic(): Generator<void> {
    if (this.#isSendingPeriodic || this.#stream.isBlocked) return;
    this.#isSendingPeriodic = true;
    const { hub } = this.#api.member;
    for (const entry of this.#stream.watchers.live.values()) {
      if (this.#stream.isClosed) break;
      if (!entry.progressNotify || !hub.canReportProgress(entry.watcher)) continue;
      if (entry.quiet) this.#stream.send({ watchId: toInt64(entry.id) });
      entry.quiet = true;
      yield;
    }
    this.#isSendingPeriodic = false;
  }

  // ── for Go clients that wait for a lock ──

  #addLockWait(entry: StreamWatcher, revision: number): void {
    const { member } = this.#api;
    // A member that is cut off would never report that the waiter owns the lock. So it ends the stream, and Go's client
    // resumes the watch on another member.
    const check = (): void => {
      if (member.isCutOff && this.#lockWaits?.revisions.size !== 0) this.#outgoing.fail(rpcError('memberLags'));
      else this.#runSteps(this.#sendToLockWaits());
    };
    this.#lockWaits ??= { revisions: new Map(), timer: member.clock.every(lockWaitCheckMs, check) };
    this.#lockWaits.revisions.set(entry, revision);
  }

  /** Tells a waiter the current revision before compaction removes the one from which it would resume. */
  *#sendToLockWaits(): Generator<void> {
    const { member } = this.#api;
    const { hub } = member;
    for (const [entry, revision] of this.#lockWaits?.revisions ?? []) {
      if (this.#stream.isClosed || this.#stream.isBlocked) return;
      if (!isNearCompaction(revision, member) || hub.waking || !hub.canReportProgress(entry.watcher)) continue;
      this.#lockWaits?.revisions.set(entry, hub.revision);
      this.#stream.send({ watchId: toInt64(entry.id) });
      yield;
    }
  }

  #runSteps(steps: Generator<void>): void {
    void this.#api.member.scheduler.runSteps('bulk', steps, this.#ctx.peer);
  }
}
