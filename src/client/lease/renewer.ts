/**
 * Keeps all leases of a client alive, using one stream and one timer. Each lease (`TrackedLease`) is renewed every
 * third of its TTL:
 *
 * 1. When a renewal falls due, `#tick` makes the lease *ready* in the `RenewalSchedule`.
 * 2. When the stream has room, `#flush` sends the ready leases together, in a numbered batch, and schedules the next
 *    renewal of each.
 * 3. `#onResponse` extends the lease's safe deadline, counted from when the batch was sent. If the stream breaks
 *    instead, `#onBroken` makes the lease ready again.
 *
 * A lease is *confirmed* once a member has acknowledged its grant or a renewal. It is *lost* if its safe deadline
 * passes or a member reports it missing. Its listeners are then notified, and it is never renewed again.
 */

import { onAbort } from '../abort.ts';
import { elapsedMs, type Instant, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import type { LeaseError } from '../errors.ts';
import type { HeldKey, KeyDeletion } from '../watch/deletion.ts';
import { DeadlineChecks } from './deadline-checks.ts';
import { RenewalSchedule } from './renewal-schedule.ts';
import { RenewalStream, type RenewalStreamListener } from './renewal-stream.ts';
import { ShortestTtl } from './shortest-ttl.ts';
import { periodMs } from './timing.ts';
import {
  type LeaseListener,
  type LeaseLoss,
  type LostReason,
  pauseFractionMin,
  type RenewalBatch,
  TrackedLease,
} from './tracked-lease.ts';
import { pauseThresholdMs, WakeTimer } from './wake-timer.ts';

export interface TrackOptions {
  /** The lease's grant, or an earlier renewal. */
  readonly confirmation?: { readonly sent: Instant; readonly ttlMs: number } | undefined;
  /** The caller has tracked this lease before, so `confirmation` does not show that its ID was granted again. */
  readonly isResumed?: boolean;
  /** How long to wait for the first response if there is no `confirmation`. */
  readonly timeoutMs: number;
}

/**
 * With the client option `maxBlocked`, a worker thread renews the same leases with a `Renewer` of its own
 * (thread/owner.ts). Each of the two knows the other thread through this interface.
 */
export interface RenewalPartner {
  /** Applies what the other thread has reported. Called before a deadline is checked, and so before each renewal. */
  receive(): void;
  /** A member has acknowledged a grant or renewal of this thread. */
  onConfirmed?(lease: TrackedLease, sent: Instant, ttlMs: number): void;
  /** Called before any listener learns that the lease is lost. */
  onRemoved?(lease: TrackedLease): void;
  /** Has the other thread watch a key. `receive` reports its deletion. Returns a function that ends the watch. */
  watchKey?(held: HeldKey, onDeleted: (deletion: KeyDeletion) => void): () => void;
  /** Says why a pause of this length has cost a lease. */
  explainPause?(pausedMs: number): string;
}

/** The maximum time between comparisons of the two clocks. No timer fires when a machine resumes from suspension. */
const clockCheckIntervalMs = 1_000;
/** The time allowed for reading responses that arrived during a pause. */
const graceMs = 20;
/** A renewal may stay in flight for this fraction of a renewal period. */
const unansweredPeriodsMax = 0.75;
/** How long a stream without leases stays open for new ones. */
const idleTimeoutMs = 1_000;

export class Renewer {
  partner: RenewalPartner | undefined;
  readonly #context: ClientContext;
  readonly #stream: RenewalStream;
  readonly #leases = new Map<bigint, TrackedLease>();
  readonly #schedule: RenewalSchedule;
  readonly #deadlines: DeadlineChecks;
  readonly #shortestTtl = new ShortestTtl();
  readonly #timer: WakeTimer;
  #flushScheduled = false;
  /** When the last lease was removed, in monotonic ms. */
  #idleSinceMs = 0;
  /** The last tick came after a pause of the process, and left its renewals and timeouts to the next. */
  #wasTickPostponed = false;
  #closed = false;
  #lastError: LeaseError | undefined;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#stream = new RenewalStream(context, this.#createStreamListener());
    this.#schedule = new RenewalSchedule(context.clock);
    this.#deadlines = new DeadlineChecks(context.clock);
    this.#timer = new WakeTimer(context.clock, (lateMs) => this.#tick(lateMs));
    onAbort(context.closed, () => this.#close());
  }

  /** The number of batches sent. A renewal requested now is satisfied only by the response to a later batch. */
  get batchCount(): number {
    return this.#stream.batchCount;
  }

  #nextBatch(): number {
    return this.#stream.batchCount + 1;
  }

  /** The stream's last error, if no response has arrived since. */
  get lastError(): LeaseError | undefined {
    return this.#lastError;
  }

  /** Adds a listener and keeps the lease alive until `untrack`. Reports it lost immediately if the client is closed. */
  track(id: bigint, listener: LeaseListener, { confirmation, isResumed, timeoutMs }: TrackOptions): TrackedLease {
    const isNewGrant = confirmation !== undefined && !isResumed;
    if (isNewGrant) this.#loseIfRegranted(id, confirmation.sent);
    // Several listeners can share one lease.
    const lease = this.#leases.get(id) ?? this.#createLease(id, timeoutMs);
    lease.listeners.push(listener);
    if (this.#closed) {
      this.#markLost(lease, 'closed');
      return lease;
    }
    this.#stream.start();
    if (confirmation === undefined) this.#awaitConfirmation(lease, timeoutMs);
    else {
      this.#extend(lease, confirmation.sent, confirmation.ttlMs);
      this.partner?.onConfirmed?.(lease, confirmation.sent, confirmation.ttlMs);
    }
    if (!this.#deadlines.has(lease)) this.#deadlines.schedule(lease);
    this.#scheduleTimer();
    return lease;
  }

  #createLease(id: bigint, timeoutMs: number): TrackedLease {
    const lease = new TrackedLease(id, readClocks(this.#context.clock), timeoutMs, this.#nextBatch());
    this.#leases.set(id, lease);
    return lease;
  }

  /** For a listener that has brought no confirmation. Only a response shows whether the lease exists, and its TTL. */
  #awaitConfirmation(lease: TrackedLease, timeoutMs: number): void {
    const isFirstListener = lease.listeners.length === 1;
    if (isFirstListener) {
      this.#enqueue(lease);
      return;
    }
    // The lease may still be waiting for its first response. This listener gets its whole timeout for that too.
    const waitedMs = elapsedMs(this.#context.clock, lease.since);
    lease.firstResponseTimeoutMs = Math.max(lease.firstResponseTimeoutMs, waitedMs + timeoutMs);
  }

  /** An ID can be granted only if it is free. So a lease that was tracked under it before that grant has ended. */
  #loseIfRegranted(id: bigint, granted: Instant): void {
    const earlier = this.#leases.get(id);
    if (earlier !== undefined && earlier.since.monotonicMs < granted.monotonicMs) this.reportNotFound(earlier);
  }

  /** Removes a listener, which gets no more calls. After the last one, the lease is no longer renewed and expires. */
  untrack(lease: TrackedLease, listener: LeaseListener): void {
    const index = lease.listeners.indexOf(listener);
    if (index >= 0) lease.listeners.splice(index, 1);
    if (lease.listeners.length === 0) this.#remove(lease);
  }

  /** Whether the lease is held. Marks it lost if its safe deadline has passed on the monotonic or the wall clock. */
  checkHeld(lease: TrackedLease): boolean {
    this.partner?.receive();
    if (!lease.removed && lease.remainingMs(this.#context.clock) <= 0) this.#markLost(lease, 'unreachable');
    return !lease.removed;
  }

  /** Returns how long this process was paused or its machine suspended since the last renewal, or 0. */
  pausedMs({ sent, since }: TrackedLease): number {
    const { clock } = this.#context;
    const start = sent ?? since;
    const suspendedMs = elapsedMs(clock, start) - (clock.monotonicMs() - start.monotonicMs);
    return Math.max(this.#timer.pausedMsSince(start.monotonicMs), suspendedMs > pauseThresholdMs ? suspendedMs : 0);
  }

  /** Requests a new renewal. Requests made before the next microtask are sent together. */
  renew(lease: TrackedLease): void {
    if (lease.removed) return;
    // The caller waits for it, so `spreadMissedRenewals` must not delay it after a reconnection.
    lease.requireRenewal(this.#nextBatch());
    this.#enqueue(lease);
  }

  /** Extends the safe deadline by a renewal of the other thread (see `RenewalPartner`). */
  confirm(lease: TrackedLease, sent: Instant, ttlMs: number): void {
    if (!lease.removed) this.#extend(lease, sent, ttlMs);
  }

  /** Marks a lease lost because a member has reported it missing. */
  reportNotFound(lease: TrackedLease, reason = this.#notFoundReason(lease)): void {
    if (!lease.removed) this.#markLost(lease, reason);
  }

  #createStreamListener(): RenewalStreamListener {
    return {
      onOpen: () => {
        this.#schedule.spreadMissedRenewals();
        this.#flush();
        this.#scheduleTimer();
      },
      onWritable: () => this.#flush(),
      onResponse: (id, ttlMs, batch) => this.#onResponse(id, ttlMs, batch),
      onBroken: (unanswered, error) => this.#onBroken(unanswered, error),
      shortestTtlMs: () => this.#shortestTtl.ttlMs,
      leastRemainingMs: () => this.#schedule.leastRemainingMs(),
    };
  }

  #onResponse(id: bigint, ttlMs: number, batch: RenewalBatch): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#lastError = undefined;
    lease.noteResponse(batch);
    // `renew` or `#takeBatch` wanted a renewal while this one was in flight, possibly for an earlier lease with the ID.
    if (lease.requiresRenewal) this.#enqueue(lease);
    // A response for such an earlier lease says nothing about this one.
    if (batch.number < lease.firstBatch) return;
    if (ttlMs <= 0) {
      this.reportNotFound(lease);
      return;
    }
    this.#extend(lease, batch.sent, ttlMs);
    if (!this.checkHeld(lease)) return;
    this.partner?.onConfirmed?.(lease, batch.sent, ttlMs);
    for (const listener of [...lease.listeners]) listener.onRenewed({ id, ttlMs }, batch);
  }

  /** A lease that is gone before its safe deadline must have been revoked. */
  #notFoundReason(lease: TrackedLease): LostReason {
    return lease.confirmed && lease.remainingMs(this.#context.clock) > 0 ? 'revoked' : 'expired';
  }

  #onBroken(unanswered: Iterable<bigint>, error: LeaseError): void {
    this.#lastError = error;
    for (const id of unanswered) {
      const lease = this.#leases.get(id);
      if (lease !== undefined) this.#schedule.bringForward(lease);
    }
    // If access is denied, leases that still await their first response will never get one.
    if (error.code !== 'auth_failed' && error.code !== 'permission_denied') return;
    for (const lease of this.#schedule.readyLeases()) if (!lease.confirmed) this.#markLost(lease, 'unreachable');
  }

  /** Sends as many ready renewals as the stream has capacity for. */
  #flush(): void {
    if (this.#closed) return;
    for (;;) {
      this.#stream.moveIfIdle();
      const capacity = this.#stream.capacity();
      if (capacity === 0 || !this.#schedule.hasReady) break;
      const ids = this.#takeBatch(capacity);
      if (ids.length > 0) this.#stream.send(ids);
    }
    this.#scheduleTimer();
  }

  /** Takes the IDs of at most `capacity` ready leases, and schedules the next renewal of each. */
  #takeBatch(capacity: number): bigint[] {
    const ids: bigint[] = [];
    const sentMs = this.#context.clock.monotonicMs();
    while (ids.length < capacity) {
      const lease = this.#schedule.takeReady();
      if (lease === undefined) break;
      // A lost lease is not renewed: a late success would contradict the loss reported to its listeners.
      if (!this.checkHeld(lease)) continue;
      // An ID has at most one renewal in flight. Another has to wait until `#onResponse` enqueues the lease again.
      if (this.#stream.inFlightBatch(lease.id) === undefined) ids.push(lease.id);
      else lease.requireRenewal(this.#nextBatch());
      if (lease.confirmed) this.#schedule.scheduleNext(lease, sentMs);
    }
    return ids;
  }

  /** Makes the lease ready, and flushes in the next microtask. */
  #enqueue(lease: TrackedLease): void {
    this.#schedule.makeReady(lease);
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    // Jest's fake timers stop `queueMicrotask`, and the test cluster must work with them.
    void Promise.resolve().then(() => {
      this.#flushScheduled = false;
      this.#flush();
    });
  }

  #extend(lease: TrackedLease, sent: Instant, ttlMs: number): void {
    const previousTtlMs = lease.ttlMs;
    lease.extend(sent, ttlMs);
    // Usually the TTL is unchanged. The next renewal is then scheduled already, and the check of the old deadline will
    // find the new one and move there. Only a first or new TTL needs new times.
    if (previousTtlMs === ttlMs) return;
    this.#shortestTtl.change(previousTtlMs, ttlMs);
    this.#deadlines.schedule(lease);
    this.#schedule.startPeriods(lease, sent);
    this.#scheduleTimer();
  }

  #tick(lateMs: number): void {
    this.partner?.receive();
    const now = readClocks(this.#context.clock);
    const nowMs = now.monotonicMs;
    if (this.#deadlines.takeClockJump(now)) {
      for (const lease of [...this.#leases.values()]) if (this.checkHeld(lease)) this.#deadlines.schedule(lease);
    }
    // Losses come first. A lease past its safe deadline is lost, even if a response that is still unread would save it.
    this.#deadlines.takeExpired(nowMs, (lease) => this.#markLost(lease, 'unreachable'));
    // If the process was paused, responses may be waiting in the socket. They are read before the member is judged.
    // This is not done twice in a row, or a process whose timers are always late would never renew.
    this.#wasTickPostponed = lateMs > pauseThresholdMs && !this.#wasTickPostponed;
    if (this.#wasTickPostponed) {
      this.#stream.extendDeadline(lateMs);
      this.#timer.schedule(nowMs + graceMs);
      return;
    }
    this.#abandonIfSilent(nowMs);
    this.#schedule.readyDue(nowMs, (lease) => this.#abandonIfUnanswered(lease, nowMs));
    this.#flush();
    if (this.#leases.size === 0 && nowMs - this.#idleSinceMs >= idleTimeoutMs) this.#stream.stop();
    this.#scheduleTimer();
  }

  #abandonIfSilent(nowMs: number): void {
    const deadlineMs = this.#stream.responseDeadlineMs();
    if (deadlineMs !== undefined && deadlineMs <= nowMs) this.#stream.abandon('the member stopped responding');
  }

  /** A member that responds for other leases is not silent, but may still leave the renewal of this one unanswered. */
  #abandonIfUnanswered(due: TrackedLease, nowMs: number): void {
    const batch = this.#stream.inFlightBatch(due.id);
    if (batch !== undefined && nowMs - batch.sent.monotonicMs > unansweredPeriodsMax * periodMs(due.ttlMs)) {
      this.#stream.abandon('a renewal timed out');
    }
  }

  /** Sets the timer for the next renewal, deadline or timeout. */
  #scheduleTimer(): void {
    if (this.#closed) return;
    if (this.#leases.size === 0) {
      if (this.#stream.started) this.#timer.schedule(this.#idleSinceMs + idleTimeoutMs);
      return;
    }
    const responseDeadlineMs = this.#stream.responseDeadlineMs() ?? Number.POSITIVE_INFINITY;
    const nextMs = Math.min(this.#schedule.nextMs(), this.#deadlines.nextMs(), responseDeadlineMs);
    const nowMs = this.#context.clock.monotonicMs();
    this.#timer.schedule(Math.min(nextMs, nowMs + clockCheckIntervalMs));
  }

  #markLost(lease: TrackedLease, reason: LostReason): void {
    const cause = reason === 'unreachable' ? this.#lastError : undefined;
    const pause = this.#findPause(lease, reason);
    const loss: LeaseLoss = { reason, cause, pause, pauseAdvice: pause && this.partner?.explainPause?.(pause.ms) };
    const listeners = lease.listeners.splice(0);
    this.#remove(lease);
    for (const listener of listeners) listener.onLost(loss);
  }

  #findPause(lease: TrackedLease, reason: LostReason): LeaseLoss['pause'] {
    if (!lease.confirmed || reason === 'revoked' || reason === 'closed') return undefined;
    const ms = this.pausedMs(lease);
    return ms >= pauseFractionMin * lease.ttlMs ? { ms, ttlMs: lease.ttlMs } : undefined;
  }

  #remove(lease: TrackedLease): void {
    if (lease.removed) return;
    lease.removed = true;
    this.partner?.onRemoved?.(lease);
    if (this.#leases.get(lease.id) === lease) this.#leases.delete(lease.id);
    this.#schedule.remove(lease);
    this.#deadlines.remove(lease);
    this.#shortestTtl.change(lease.ttlMs, 0);
    if (this.#leases.size > 0 || this.#closed) return;
    this.#idleSinceMs = this.#context.clock.monotonicMs();
    this.#timer.cancel();
    this.#scheduleTimer();
  }

  #close(): void {
    this.#closed = true;
    this.#stream.stop();
    this.#timer.cancel();
    for (const lease of [...this.#leases.values()]) this.#markLost(lease, 'closed');
  }
}
