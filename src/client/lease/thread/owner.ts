/**
 * With the client option `maxBlocked`, a worker thread (keeper.ts) also renews the client's leases, so that they
 * survive a blocked event loop (docs/decisions/0077). This is the side in the client's own thread. It tells the worker
 * thread which leases to renew, and counts the renewals that members have acknowledged to that thread. Only this side
 * decides whether a lease is held.
 *
 * A process that stays blocked must lose its leases. So this side sends heartbeats, and the worker thread stops
 * renewing when they have been missing for `maxBlocked`.
 * Invariants: F16 (leases are kept during a blocked event loop).
 */

import { onAbort } from '../../abort.ts';
import type { Clock, Instant } from '../../clock.ts';
import { formatSeconds } from '../../errors.ts';
import { warn } from '../../warnings.ts';
import type { HeldKey, KeyDeletion } from '../../watch/deletion.ts';
import type { LeaseParts } from '../lease.ts';
import type { RenewalPartner, Renewer } from '../renewer.ts';
import type { LostReason, TrackedLease } from '../tracked-lease.ts';
import { WakeTimer } from '../wake-timer.ts';
import type { FromWorker, Port, ToWorker } from './messages.ts';

/** A failure of the worker thread. It is cleared when that thread next reports a member's response to a renewal. */
interface Failure {
  readonly reason: string;
  /** Its first and last report, in monotonic ms. */
  readonly sinceMs: number;
  readonly lastMs: number;
  /** When the client's own thread sent its first successful grant or renewal after `sinceMs`. */
  servedMs?: number;
  hasWarned?: boolean;
}

const heartbeatMsMin = 10;
const heartbeatMsMax = 1_000;
/** After an outage, the worker thread may need this much longer than this one to reach a member. */
const recoveryMsMax = 5_000;
/**
 * A worker thread that reports no failure for this long is taken to have reconnected, even if no renewal was due to
 * show it. Its next failure counts as a new one.
 */
const failureGapMsMax = 15_000;

export class LeaseOwner implements RenewalPartner {
  readonly #clock: Clock;
  readonly #renewer: Renewer;
  readonly #port: Port<FromWorker, ToWorker>;
  readonly #maxBlockedMs: number;
  readonly #heartbeatMs: number;
  readonly #timer: WakeTimer;
  /** A lease ID can be granted again, so messages name a lease by a serial number that is used only once. */
  readonly #serials = new Map<TrackedLease, number>();
  readonly #leases = new Map<number, TrackedLease>();
  /** The listeners of the keys that the worker thread watches, by serial. */
  readonly #watches = new Map<number, (deletion: KeyDeletion) => void>();
  #lastSerial = 0;
  #lastWatchSerial = 0;
  #failure: Failure | undefined;

  constructor({ context, renewer }: LeaseParts, port: Port<FromWorker, ToWorker>, maxBlockedMs: number) {
    this.#clock = context.clock;
    this.#renewer = renewer;
    this.#port = port;
    this.#maxBlockedMs = maxBlockedMs;
    this.#heartbeatMs = Math.min(heartbeatMsMax, Math.max(heartbeatMsMin, maxBlockedMs / 10));
    this.#timer = new WakeTimer(context.clock, () => this.#sendHeartbeat(), 'background');
    renewer.partner = this;
    port.listen(() => this.receive());
    onAbort(context.closed, () => this.#timer.cancel());
  }

  receive(): void {
    const missing = new Map<TrackedLease, LostReason>();
    const deleted = new Map<number, KeyDeletion>();
    for (const message of this.#port.take()) {
      if (message.type === 'deleted') {
        deleted.set(message.serial, message.deletion);
        continue;
      }
      if (message.type === 'failed') {
        this.#onFailed(message.reason);
        continue;
      }
      // Any other message reports a member's response, so the worker thread no longer fails.
      this.#failure = undefined;
      const lease = this.#leases.get(message.serial);
      if (lease === undefined) continue;
      if (message.type === 'renewed') this.#renewer.confirm(lease, message.sent, message.ttlMs);
      else missing.set(lease, message.reason);
    }
    // The listener of a lost lease or a deleted key may check whether other leases are held. Those could seem expired
    // if their renewals had not been counted yet, so losses and deletions are reported last.
    for (const [lease, reason] of missing) this.#renewer.reportNotFound(lease, reason);
    for (const [serial, deletion] of deleted) this.#watches.get(serial)?.(deletion);
  }

  watchKey({ key, token, revision }: HeldKey, onDeleted: (deletion: KeyDeletion) => void): () => void {
    const serial = ++this.#lastWatchSerial;
    this.#watches.set(serial, onDeleted);
    // The key may be a view of a larger buffer, all of which a message would carry. So the key is copied.
    this.#port.send({ type: 'watch', serial, held: { key: Uint8Array.from(key), token, revision } });
    return () => {
      if (this.#watches.delete(serial)) this.#port.send({ type: 'unwatch', serial });
    };
  }

  onConfirmed(lease: TrackedLease, sent: Instant, ttlMs: number): void {
    const serial = this.#serials.getOrInsertComputed(lease, () => ++this.#lastSerial);
    this.#leases.set(serial, lease);
    this.#port.send({ type: 'keep', serial, id: lease.id, sent, ttlMs, untilMs: this.#scheduleHeartbeat() });
    const failure = this.#failure;
    if (failure !== undefined && sent.monotonicMs > failure.sinceMs) failure.servedMs ??= sent.monotonicMs;
  }

  onRemoved(lease: TrackedLease): void {
    const serial = this.#serials.get(lease);
    if (serial === undefined) return;
    this.#serials.delete(lease);
    this.#leases.delete(serial);
    this.#port.send({ type: 'drop', serial });
  }

  explainPause(pausedMs: number): string {
    const failure = this.#failure;
    if (failure !== undefined) return describeFailure(failure.reason);
    const setting = `maxBlocked is ${formatSeconds(this.#maxBlockedMs)}`;
    if (pausedMs > this.#maxBlockedMs) return `${setting}; raise it if synchronous work takes longer`;
    return `${setting}, but its thread renewed nothing either: the whole process was stopped, or no member responded`;
  }

  /** Reports that the worker thread has ended although the client is open. */
  onStopped(reason: string): void {
    this.receive();
    const nowMs = this.#clock.monotonicMs();
    this.#failure = { reason, sinceMs: nowMs, lastMs: nowMs };
    warnOnce(this.#failure);
  }

  /**
   * Records a failure that the worker thread reports. In an outage both threads fail, and the client reports that in
   * other ways. So this warns only if the worker thread still fails `recoveryMsMax` after this thread has succeeded.
   */
  #onFailed(reason: string): void {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#failure;
    const isOngoing = last !== undefined && nowMs - last.lastMs <= failureGapMsMax;
    this.#failure = { ...(isOngoing ? last : { sinceMs: nowMs }), reason, lastMs: nowMs };
    const { servedMs } = this.#failure;
    if (servedMs !== undefined && nowMs - servedMs > recoveryMsMax) warnOnce(this.#failure);
  }

  #sendHeartbeat(): void {
    if (this.#leases.size > 0) this.#port.send({ type: 'heartbeat', untilMs: this.#scheduleHeartbeat() });
  }

  /**
   * Returns the monotonic time until which the worker thread may renew. The event loop can become blocked just before
   * the next heartbeat is due, so `maxBlocked` counts from that heartbeat.
   */
  #scheduleHeartbeat(): number {
    const nextMs = this.#clock.monotonicMs() + this.#heartbeatMs;
    this.#timer.schedule(nextMs);
    return nextMs + this.#maxBlockedMs;
  }
}

function describeFailure(reason: string): string {
  return `The thread of maxBlocked cannot renew leases: ${reason}`;
}

function warnOnce(failure: Failure): void {
  if (failure.hasWarned === true) return;
  failure.hasWarned = true;
  warn(`${describeFailure(failure.reason)}. A blocked event loop would lose them`);
}
