/**
 * Keeps all leases of a client alive, using one stream and one timer. Each lease (`TrackedLease`) is renewed every
 * third of its TTL. Each renewal goes through these states:
 *
 * 1. It waits in `#times` until it is due (`#tick`).
 * 2. It waits in `#ready` until the stream has room. `#flush` sends the ready renewals together, in a numbered batch,
 *    and puts the lease's next renewal into `#times` at once.
 * 3. It is in flight. The response extends the lease's safe deadline, counted from when the batch was sent. If the
 *    stream breaks instead, the renewal returns to `#ready`, and the next one is taken out of `#times` again.
 *
 * A lease has at most one renewal in flight. Suppose that this is in batch 7, the last one sent, and that a caller asks
 * for a renewal or the next one falls due. The lease then notes `awaitedBatch = 8`. The response to batch 7 does not
 * satisfy that, so it returns the lease to `#ready`. A response to batch 8 or later resets the note to 0, for "none".
 *
 * A lease is *confirmed* once a member has acknowledged its grant or a renewal. It is *lost* if its safe deadline
 * passes or a member reports it missing. Its listeners are then notified, and it is never renewed again.
 */

import { onAbort } from '../abort.ts';
import { type Clock, elapsedMs, type Instant, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import type { LeaseError } from '../errors.ts';
import type { HeldKey, KeyDeletion } from '../watch/deletion.ts';
import { ReadyQueue } from './ready-queue.ts';
import { RenewalStream, type RenewalStreamListener } from './renewal-stream.ts';
import { RenewalTimes } from './renewal-times.ts';
import { ShortestTtl } from './shortest-ttl.ts';
import { catchUpMs, firstDueMs, nextDueMs, periodMs } from './timing.ts';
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
/** The wall clock jumped if it gained more than this on the monotonic clock. */
const clockJumpThresholdMs = 20;
/** The time allowed for reading responses that arrived during a pause. */
const graceMs = 20;
/**
 * The stream is abandoned if a lease is due again and its last renewal has been in flight for this fraction of a
 * renewal period.
 */
const unansweredPeriodsMax = 0.75;
/** How long a stream without leases stays open for new ones. */
const idleTimeoutMs = 1_000;

export class Renewer {
  partner: RenewalPartner | undefined;
  readonly #context: ClientContext;
  readonly #stream: RenewalStream;
  readonly #leases = new Map<bigint, TrackedLease>();
  readonly #times: RenewalTimes;
  /** Renewals that are due but not yet sent. */
  readonly #ready: ReadyQueue;
  readonly #shortestTtl = new ShortestTtl();
  readonly #timer: WakeTimer;
  #flushScheduled = false;
  /** The wall clock minus the monotonic clock, as `#checkWallClock` last recorded it. */
  #wallAheadMs: number;
  /** When the last lease was removed, in monotonic ms. */
  #idleSinceMs = 0;
  /** The timer last fired late, and its work was postponed. */
  #postponed = false;
  #closed = false;
  #lastError: LeaseError | undefined;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#stream = new RenewalStream(context, this.#createStreamListener());
    this.#times = new RenewalTimes(context.clock);
    this.#ready = new ReadyQueue(context.clock);
    this.#timer = new WakeTimer(context.clock, (lateMs) => this.#tick(lateMs));
    const { monotonicMs, wallMs } = readClocks(context.clock);
    this.#wallAheadMs = wallMs - monotonicMs;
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
  track(id: bigint, listener: LeaseListener, { confirmation, timeoutMs }: TrackOptions): TrackedLease {
    const { clock } = this.#context;
    // Several listeners can share one lease.
    const existing = this.#findUnlessRegranted(id, confirmation?.sent);
    const lease = existing ?? new TrackedLease(id, readClocks(clock), timeoutMs, this.#nextBatch());
    lease.listeners.push(listener);
    if (this.#closed) {
      this.#markLost(lease, 'closed');
      return lease;
    }
    if (existing === undefined) this.#leases.set(id, lease);
    this.#stream.start();
    if (confirmation !== undefined) {
      this.#extend(lease, confirmation.sent, confirmation.ttlMs);
      this.partner?.onConfirmed?.(lease, confirmation.sent, confirmation.ttlMs);
    } else if (existing === undefined) {
      // Only a response can show whether the lease exists, and what its TTL is.
      this.#enqueue(lease);
    } else {
      // The lease may still be waiting for its first response. This listener gets its whole timeout for that too.
      lease.firstResponseTimeoutMs = Math.max(lease.firstResponseTimeoutMs, timeoutMs + elapsedMs(clock, lease.since));
    }
    const hasDeadlineCheck = lease.deadlineSlot !== undefined;
    if (!hasDeadlineCheck) this.#times.scheduleDeadlineCheck(lease);
    this.#scheduleTimer();
    return lease;
  }

  /**
   * Returns the tracked lease with this ID. If the ID was granted again after that tracking began, the tracked lease
   * must have expired or been revoked. It is then marked lost, and not returned.
   */
  #findUnlessRegranted(id: bigint, granted: Instant | undefined): TrackedLease | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined || granted === undefined || lease.since.monotonicMs >= granted.monotonicMs) return lease;
    this.#markLost(lease, this.#notFoundReason(lease));
    return undefined;
  }

  /** Removes a listener, which gets no more calls. After the last one, the lease is no longer renewed and expires. */
  untrack(lease: TrackedLease, listener: LeaseListener): void {
    const index = lease.listeners.indexOf(listener);
    if (index >= 0) lease.listeners.splice(index, 1);
    if (lease.listeners.length === 0) this.#remove(lease);
  }

  /** Whether the lease is held. Marks it lost if its safe deadline has passed on the monotonic or the wall clock. */
  held(lease: TrackedLease): boolean {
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
    lease.awaitedBatch = this.#nextBatch();
    this.#enqueue(lease);
  }

  /** Extends the safe deadline by a renewal of the other thread (see `RenewalPartner`). */
  confirm(lease: TrackedLease, sent: Instant, ttlMs: number): void {
    if (!lease.removed) this.#extend(lease, sent, ttlMs);
  }

  /** Marks a lease lost because another RPC returned `lease_not_found`. */
  reportNotFound(lease: TrackedLease, reason = this.#notFoundReason(lease)): void {
    if (!lease.removed) this.#markLost(lease, reason);
  }

  #createStreamListener(): RenewalStreamListener {
    return {
      onOpen: () => {
        spreadMissedRenewals(this.#ready, this.#times, this.#context.clock);
        this.#flush();
        this.#scheduleTimer();
      },
      onWritable: () => this.#flush(),
      onResponse: (id, ttlMs, batch) => this.#onResponse(id, ttlMs, batch),
      onBroken: (unanswered, error) => this.#onBroken(unanswered, error),
      shortestTtlMs: () => this.#shortestTtl.ttlMs,
      leastRemainingMs: () => this.#ready.leastRemainingMs(),
    };
  }

  #onResponse(id: bigint, ttlMs: number, batch: RenewalBatch): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#lastError = undefined;
    // If another renewal was requested while this one was in flight, it can be sent now.
    if (lease.awaitedBatch > batch.number) this.#enqueue(lease);
    else lease.awaitedBatch = 0;
    // A batch from before this lease was tracked has renewed an earlier lease with the same ID.
    if (batch.number < lease.firstBatch) return;
    if (ttlMs <= 0) {
      this.#markLost(lease, this.#notFoundReason(lease));
      return;
    }
    this.#extend(lease, batch.sent, ttlMs);
    if (!this.held(lease)) return;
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
      if (lease === undefined) continue;
      this.#times.cancelRenewal(lease);
      this.#ready.add(lease);
    }
    // If access is denied, leases that still await their first response will never get one.
    if (error.code !== 'auth_failed' && error.code !== 'permission_denied') return;
    for (const lease of [...this.#ready]) if (!lease.confirmed) this.#markLost(lease, 'unreachable');
  }

  /** Sends as many ready renewals as the stream has capacity for. */
  #flush(): void {
    if (this.#closed) return;
    for (;;) {
      this.#stream.moveIfIdle();
      const capacity = this.#stream.capacity();
      if (capacity === 0 || this.#ready.size === 0) break;
      const ids: bigint[] = [];
      const sentMs = this.#context.clock.monotonicMs();
      for (let lease = this.#ready.take(); lease !== undefined; lease = this.#ready.take()) {
        // A lost lease is not renewed: a late success would contradict the loss reported to its listeners.
        if (!this.held(lease)) continue;
        // An id has at most one renewal in flight. Setting `awaitedBatch` makes `#onResponse` enqueue the lease again.
        if (this.#stream.inFlightBatch(lease.id) === undefined) ids.push(lease.id);
        else lease.awaitedBatch = this.#nextBatch();
        if (lease.confirmed) this.#setDue(lease, nextDueMs(lease.dueMs, sentMs, lease.ttlMs));
        if (ids.length === capacity) break;
      }
      if (ids.length > 0) this.#stream.send(ids);
    }
    this.#scheduleTimer();
  }

  #enqueue(lease: TrackedLease): void {
    this.#ready.add(lease);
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
    this.#times.scheduleDeadlineCheck(lease);
    // A lease that is ready needs no timer. `#flush` will schedule its next renewal at whole periods from `dueMs`.
    if (this.#ready.has(lease)) lease.dueMs = sent.monotonicMs;
    else this.#setDue(lease, firstDueMs(sent.monotonicMs, ttlMs, this.#context.clock.random()));
    this.#scheduleTimer();
  }

  /** Schedules the next renewal. Later ones follow at whole periods from `dueMs`. */
  #setDue(lease: TrackedLease, dueMs: number): void {
    lease.dueMs = dueMs;
    this.#times.renewAt(lease, dueMs);
  }

  /** Also abandons the stream if the lease's previous renewal has been in flight for too long. */
  #onRenewalDue(lease: TrackedLease, nowMs: number): void {
    this.#ready.add(lease);
    const sentMs = this.#stream.inFlightBatch(lease.id)?.sent.monotonicMs ?? nowMs;
    if (nowMs - sentMs > unansweredPeriodsMax * periodMs(lease.ttlMs)) this.#stream.fail('a renewal timed out');
  }

  #tick(lateMs: number): void {
    this.partner?.receive();
    const { monotonicMs: nowMs, wallMs } = readClocks(this.#context.clock);
    this.#checkWallClock(wallMs - nowMs);
    // As in `held`, a lease past its safe deadline is lost, even if a response is waiting in the socket.
    this.#times.takeExpired(nowMs, (lease) => this.#markLost(lease, 'unreachable'));
    const postpone = lateMs > pauseThresholdMs && !this.#postponed;
    this.#postponed = postpone;
    if (postpone) {
      // The process was paused, so responses may be waiting in the socket. Read them before deciding that the member is
      // unresponsive. This is not done twice in a row, or a process whose timers are always late would never renew.
      this.#stream.extendDeadline(lateMs);
      this.#timer.schedule(nowMs + graceMs);
      return;
    }
    const responseDeadlineMs = this.#stream.responseDeadlineMs();
    if (responseDeadlineMs !== undefined && responseDeadlineMs <= nowMs) {
      this.#stream.fail('the member stopped responding');
    }
    this.#times.takeRenewals(nowMs, (lease) => this.#onRenewalDue(lease, nowMs));
    this.#flush();
    if (this.#leases.size === 0 && nowMs - this.#idleSinceMs >= idleTimeoutMs) this.#stream.stop();
    this.#scheduleTimer();
  }

  /**
   * Reschedules all deadline checks if the wall clock has jumped ahead of the monotonic clock. The machine may have
   * been suspended, which stops the monotonic clock and its timers while TTLs keep running on the members.
   */
  #checkWallClock(aheadMs: number): void {
    const gainMs = aheadMs - this.#wallAheadMs;
    const hasJumped = gainMs > clockJumpThresholdMs;
    // A small gain is not recorded, so that several add up to a jump.
    if (hasJumped || gainMs <= 0) this.#wallAheadMs = aheadMs;
    if (!hasJumped) return;
    for (const lease of [...this.#leases.values()]) if (this.held(lease)) this.#times.scheduleDeadlineCheck(lease);
  }

  /** Sets the timer for the next renewal, deadline or timeout. */
  #scheduleTimer(): void {
    if (this.#closed) return;
    if (this.#leases.size === 0) {
      if (this.#stream.started) this.#timer.schedule(this.#idleSinceMs + idleTimeoutMs);
      return;
    }
    const nextMs = Math.min(this.#times.nextMs(), this.#stream.responseDeadlineMs() ?? Number.POSITIVE_INFINITY);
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
    this.#ready.delete(lease);
    this.#times.remove(lease);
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

/**
 * After an outage, most renewals are overdue, and sending them all at once would flood the new member. So when a stream
 * opens, this moves them from `ready` to later times. Leases that are urgent, that a caller waits for, or that are not
 * confirmed stay in `ready`. So does the most urgent of the others, whose renewal shows whether the member responds.
 */
function spreadMissedRenewals(ready: ReadyQueue, times: RenewalTimes, clock: Clock): void {
  const nowMs = clock.monotonicMs();
  let mostUrgent: TrackedLease | undefined;
  let leastRemainingMs = Number.POSITIVE_INFINITY;
  for (const lease of ready) {
    if (!lease.confirmed || lease.awaitedBatch > 0) continue;
    const remainingMs = lease.remainingMs(clock);
    const atMs = catchUpMs(lease.dueMs, nowMs, remainingMs, lease.ttlMs);
    if (remainingMs < leastRemainingMs) {
      leastRemainingMs = remainingMs;
      mostUrgent = lease;
    }
    if (atMs <= nowMs) continue;
    ready.delete(lease);
    // Only this renewal moves. `dueMs` stays, so the later ones keep their times.
    times.renewAt(lease, atMs);
  }
  if (mostUrgent === undefined) return;
  times.cancelRenewal(mostUrgent);
  ready.add(mostUrgent);
}
