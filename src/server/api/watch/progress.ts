/**
 * Sends the progress responses of one watch stream. Such a response has no events, and tells the client that it has
 * received everything up to the revision in the header. After a reconnect, the client resumes behind that revision, so
 * it must never be ahead of an undelivered event.
 *
 * One for the whole stream is sent when the client requests it, and one for each idle watcher with `progressNotify` is
 * sent periodically. `LockWaits` sends a third kind.
 *
 * The member's `WatchHub` *wakes* the watchers for which a revision has events. Each then *lags* until the stream has
 * sent those (stream.ts). The hub does so after each log entry, so `hub.revision` is behind `state.revision`, that of
 * the store, while an entry is partly applied. A progress response carries `hub.revision`.
 *
 * Invariants: W2 (no event is delivered twice), W6 (progress never overtakes events), W10 (nothing precedes a
 * watcher's start).
 */

import type { Outgoing } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';
import type { HostTimer } from '../host-clock.ts';
import type { Api } from '../method.ts';
import { reportIfBug } from '../wire/errors.ts';
import { toInt64 } from '../wire/int64.ts';
import { isLockWait, LockWaits } from './lock-wait.ts';
import { noWatchId, type ProgressStream, type StreamWatcher } from './watchers.ts';

/** How often a progress request is checked while it waits for the end of a partly applied entry. */
const retryMs = 10;

export class StreamProgress {
  readonly #api: Api;
  readonly #stream: ProgressStream;
  readonly #outgoing: Outgoing;
  readonly #ctx: CallContext;
  /** Requests that arrive before the response share it. */
  #request: 'none' | 'pending' | 'awaitingBarrier' = 'none';
  /** The store's revision at the last create or progress request. No lower one is sent in response to a request. */
  #revisionMin = 0;
  /** The highest `startsAfter` of the watchers that were added since the last barrier; 0 if there are none. */
  #resumeRevisionMax = 0;
  #retryTimer: HostTimer | undefined;
  readonly #periodicTimer: HostTimer;
  #isSendingPeriodic = false;
  /** Created on demand. */
  #lockWaits: LockWaits | undefined;

  constructor(api: Api, stream: ProgressStream, outgoing: Outgoing, ctx: CallContext, intervalMs: number) {
    this.#api = api;
    this.#stream = stream;
    this.#outgoing = outgoing;
    this.#ctx = ctx;
    const { clock, scheduler } = api.member;
    this.#periodicTimer = clock.every(
      intervalMs,
      () => void scheduler.runSteps('bulk', this.#sendPeriodic(), ctx.peer),
    );
  }

  onWatcherAdded(entry: StreamWatcher): void {
    const { member } = this.#api;
    const { spec, startsAfter } = entry.watcher;
    this.#resumeRevisionMax = Math.max(this.#resumeRevisionMax, startsAfter);
    if (!isLockWait(spec, this.#ctx, member)) return;
    this.#lockWaits ??= new LockWaits(member, this.#stream, this.#outgoing, this.#ctx);
    this.#lockWaits.add(entry);
  }

  onWatcherRemoved(entry: StreamWatcher): void {
    this.#lockWaits?.remove(entry);
  }

  close(): void {
    this.#lockWaits?.close();
    this.#periodicTimer.cancel();
    this.#retryTimer?.cancel();
  }

  // ── on request ──

  onProgressRequest(): void {
    if (this.#request === 'none') this.#request = 'pending';
    this.#revisionMin = this.#api.member.state.revision;
    this.sendIfRequested();
  }

  /** A `created` response may carry the store's revision, so no later progress response may have a lower one (W10). */
  onCreatedResponse(): void {
    this.#revisionMin = this.#api.member.state.revision;
  }

  /** Responds to a pending progress request. Each branch that puts the response off leads to another call. */
  sendIfRequested(): void {
    if (this.#request !== 'pending') return;
    // Events come first. The stream calls this again once it has sent them.
    if (this.#stream.isBlocked || !this.#stream.watchers.lagging.isEmpty) return;
    const { hub } = this.#api.member;
    if (hub.revision < this.#revisionMin) {
      // An entry is partly applied. Its end wakes this stream only if it has events for it, so the stream polls.
      this.#retrySoon();
    } else if (hub.waking) {
      // The hub is still waking watchers, so some may have events without being in `watchers.lagging` yet.
      this.#stream.scheduleSend();
    } else if (hub.revision < this.#resumeRevisionMax) {
      void this.#retryAfterBarrier();
    } else {
      this.#request = 'none';
      this.#stream.send({ watchId: noWatchId });
    }
  }

  #retrySoon(): void {
    this.#retryTimer ??= this.#api.member.clock.after(retryMs, () => {
      this.#retryTimer = undefined;
      this.#stream.scheduleSend();
    });
  }

  /**
   * A watcher may have resumed from a member that is ahead of this one, say after revision 100 while this one is at 90.
   * If it were told 90, Go's client would resume from there next time, and get events twice (W2). So this member first
   * catches up through a read barrier. If that fails, the request gets no response, as on etcd.
   */
  async #retryAfterBarrier(): Promise<void> {
    this.#request = 'awaitingBarrier';
    // One barrier per watcher suffices: a revision that is missing after it does not exist on any member yet.
    const resumeRevision = this.#resumeRevisionMax;
    this.#resumeRevisionMax = 0;
    try {
      await this.#api.member.barrier(this.#ctx);
    } catch (error) {
      this.#request = 'none';
      this.#resumeRevisionMax = Math.max(this.#resumeRevisionMax, resumeRevision);
      reportIfBug(error, this.#api.onBug);
      return;
    }
    this.#request = 'pending';
    if (this.#stream.isClosed) return;
    this.#revisionMin = this.#api.member.state.revision;
    this.sendIfRequested();
  }

  // ── periodically ──

  /** Spares the watcher the next periodic response. */
  onEventsSent(entry: StreamWatcher): void {
    entry.isIdle = false;
  }

  *#sendPeriodic(): Generator<void> {
    if (this.#isSendingPeriodic || this.#stream.isBlocked) return;
    this.#isSendingPeriodic = true;
    const { hub } = this.#api.member;
    for (const entry of this.#stream.watchers.live.values()) {
      if (this.#stream.isClosed) break;
      if (!entry.progressNotify || !hub.canReportProgress(entry.watcher)) continue;
      if (entry.isIdle) this.#stream.send({ watchId: toInt64(entry.id) });
      entry.isIdle = true;
      yield;
    }
    this.#isSendingPeriodic = false;
  }
}
