/**
 * The side of `maxBlocked` in the worker thread. It renews the owner's leases all the time, so that its connection
 * works when a block begins. It forgets a lease that the owner drops, one whose safe deadline has passed, and all of
 * them when the owner's heartbeats have stopped. The owner's next renewal brings back those that it still holds.
 * It also watches the keys of the owner's locks.
 * Invariants: F16 (leases are kept during a blocked event loop).
 */
import type { Clock } from '../../clock.ts';
import type { LeaseError } from '../../errors.ts';
import { type HeldKey, watchForDeletion } from '../../watch/deletion.ts';
import { WatchStreamPool } from '../../watch/stream-pool.ts';
import type { Subscription } from '../../watch/subscription.ts';
import type { LeaseParts } from '../lease.ts';
import type { RenewalPartner, Renewer } from '../renewer.ts';
import type { LeaseListener, TrackedLease } from '../tracked-lease.ts';
import type { Confirmation, FromWorker, Port, ToWorker } from './messages.ts';

interface KeptLease {
  readonly lease: TrackedLease;
  readonly listener: LeaseListener;
}

/** Most locks are released before this, and need no watch. */
const watchDelayMs = 250;

export class LeaseKeeper implements RenewalPartner {
  readonly #clock: Clock;
  readonly #renewer: Renewer;
  readonly #port: Port<ToWorker, FromWorker>;
  /** By serial. */
  readonly #kept = new Map<number, KeptLease>();
  readonly #watchPool: WatchStreamPool;
  /** The functions that end the watches, by serial. */
  readonly #watches = new Map<number, () => void>();
  #untilMs = Number.NEGATIVE_INFINITY;
  #reportedError: LeaseError | undefined;

  constructor({ context, renewer }: LeaseParts, port: Port<ToWorker, FromWorker>) {
    this.#clock = context.clock;
    this.#renewer = renewer;
    this.#port = port;
    this.#watchPool = new WatchStreamPool(context);
    renewer.partner = this;
    port.listen(() => this.receive());
  }

  receive(): void {
    for (const message of this.#port.take()) {
      if (message.type === 'drop') this.#drop(message.serial);
      else if (message.type === 'watch') this.#watch(message.serial, message.held);
      else if (message.type === 'unwatch') this.#watches.get(message.serial)?.();
      else this.#untilMs = message.untilMs;
      if (message.type === 'keep') this.#keep(message.id, message);
    }
    if (this.#clock.monotonicMs() > this.#untilMs) for (const serial of this.#kept.keys()) this.#drop(serial);
    this.#reportError();
  }

  #keep(id: bigint, confirmation: Confirmation): void {
    const { serial } = confirmation;
    const kept = this.#kept.get(serial);
    if (kept !== undefined) {
      this.#renewer.confirm(kept.lease, confirmation.sent, confirmation.ttlMs);
      return;
    }
    const listener: LeaseListener = {
      onRenewed: ({ ttlMs }, { sent }) => this.#port.send({ type: 'renewed', serial, sent, ttlMs }),
      onLost: ({ reason }) => {
        this.#kept.delete(serial);
        if (reason === 'expired' || reason === 'revoked') this.#port.send({ type: 'notFound', serial, reason });
      },
    };
    const lease = this.#renewer.track(id, listener, { confirmation, timeoutMs: confirmation.ttlMs });
    this.#kept.set(serial, { lease, listener });
  }

  #watch(serial: number, held: HeldKey): void {
    let watch: Subscription | undefined;
    const timer = this.#clock.after(watchDelayMs, () => {
      watch = watchForDeletion(this.#watchPool, held, (deletion) =>
        this.#port.send({ type: 'deleted', serial, deletion }),
      );
    });
    this.#watches.set(serial, () => {
      this.#watches.delete(serial);
      timer.cancel();
      watch?.close();
    });
  }

  #drop(serial: number): void {
    const kept = this.#kept.get(serial);
    this.#kept.delete(serial);
    if (kept !== undefined) this.#renewer.untrack(kept.lease, kept.listener);
  }

  #reportError(): void {
    const error = this.#renewer.lastError;
    if (error === undefined || error === this.#reportedError) return;
    this.#reportedError = error;
    this.#port.send({ type: 'failed', reason: error.message });
  }
}
