/**
 * A lease that is kept alive, with a signal that aborts before the cluster can expire it. `held()`, `signal`,
 * `remaining`, `lost` and every call check the monotonic and wall clocks first, so a process that was paused too long
 * detects the loss before it sends anything else.
 * Invariants: F7 (loss is detected after pauses).
 */

import { checkOnRead } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import { elapsedMs, type Instant } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { Deadline } from '../deadline.ts';
import { hasCode, type LeaseError } from '../errors.ts';
import { type Guard, keyHas } from '../kv/guard.ts';
import type { ListenOptions } from '../listen-options.ts';
import type { CallSettings } from '../transport/calls.ts';
import {
  type Codec,
  type Duration,
  encodeValue,
  type KeyLike,
  type LeaseIdLike,
  type ValueLike,
  wireKey,
} from '../values.ts';
import { getHeader } from '../wire/codec.ts';
import { ChosenIdRevoker } from './chosen-id.ts';
import { explainLease, type LeaseExplanation, type RenewalTiming } from './explain.ts';
import type { Granted, LeaseCalls } from './lease-calls.ts';
import type { Renewer } from './renewer.ts';
import {
  formatLeaseName,
  type LeaseListener,
  type LeaseLoss,
  type LostReason,
  leaseLostError,
  type TrackedLease,
} from './tracked-lease.ts';

/** Options of `client.lease`. `signal` and `timeout` apply only to the grant; a lease lasts until released or lost. */
export interface LeaseOptions extends CallSettings {
  /** The TTL. Unless `exact` is set, it is rounded up to whole seconds, at least 2. */
  readonly ttl: Duration;
  /** Grants the TTL with millisecond precision, at least 100 ms. Not supported by etcd. */
  readonly exact?: boolean | undefined;
  /** The lease id; random by default. */
  readonly id?: LeaseIdLike | undefined;
  /** A name that error messages show next to the id. */
  readonly label?: string | undefined;
}

/** Dispatched once, when the lease is lost or released. */
export class LeaseLostEvent extends Event {
  readonly reason: LostReason;

  /** @internal */
  constructor(reason: LostReason) {
    super('lost');
    this.reason = reason;
  }
}

export interface LeaseParts {
  readonly context: ClientContext;
  readonly calls: LeaseCalls;
  readonly renewer: Renewer;
}

/** Grants a lease and keeps it alive. */
export async function createLease(parts: LeaseParts, { ttl, label, ...options }: LeaseOptions): Promise<Lease> {
  const deadline = Deadline.of(parts.context, options);
  const lease = new Lease(parts, await parts.calls.grant(ttl, { ...options, deadline }), label);
  if (lease.lost !== 'unreachable' || options.id !== undefined || deadline.timeoutMs === 0) return lease;
  // The new lease already counts as lost. Its TTL counts from the first attempt that got no response, because that one
  // may have created it, and an outage has lasted for the whole TTL since. Grant another, since the call has
  // time left and the caller has not asked for this ID.
  return new Lease(parts, await parts.calls.grant(ttl, { ...options, deadline }), label);
}

/**
 * A lease that is kept alive until it is released or lost.
 *
 * ```ts
 * await using lease = await client.lease({ ttl: '10s' });
 * await lease.put('workers/7', address);
 * await work({ signal: lease.signal });
 * ```
 */
export class Lease extends EventTarget implements AsyncDisposable {
  readonly id: bigint;
  /** Granted TTL in **milliseconds**, unlike `Granted.ttl`, which is in seconds. */
  readonly ttl: number;
  readonly #parts: LeaseParts;
  readonly #name: string;
  readonly #listener: LeaseListener = { onRenewed: () => undefined, onLost: (loss) => this.#onReportedLost(loss) };
  #tracked: TrackedLease;
  /** Set if the user chose the ID. Anyone may grant that ID again, so a late revoke could end another lease. */
  readonly #revoker: ChosenIdRevoker | undefined;
  #loss: LeaseLoss | undefined;
  /** Captured when the lease is lost, for `explain`. */
  #timingAtLoss: RenewalTiming | undefined;
  #abort: AbortController | undefined;

  /** @internal Use `client.lease`. */
  constructor(parts: LeaseParts, { id, ttlMs, sent }: Granted, label?: string) {
    super();
    this.id = id;
    this.ttl = ttlMs;
    this.#parts = parts;
    this.#name = formatLeaseName(id, label);
    this.#revoker = parts.calls.isGenerated(id) ? undefined : new ChosenIdRevoker(parts.calls, parts.context);
    this.#tracked = this.#track(sent);
  }

  /** Whether the lease is still held. Checks the monotonic and wall clocks and sends no request. */
  held(): boolean {
    return this.#loss === undefined && this.#parts.renewer.checkHeld(this.#tracked);
  }

  /**
   * Aborts with a `LeaseError` (`lease_lost`) when the lease is lost or released. At the latest, that is shortly before
   * the TTL elapses, measured from when the last successful renewal was sent. Reading its state aborts the signal if
   * that time has passed, so it is right directly after a process pause.
   */
  get signal(): AbortSignal {
    this.held();
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#loss !== undefined) this.#abort.abort(this.#error());
      checkOnRead(this.#abort.signal, () => this.held());
    }
    return this.#abort.signal;
  }

  /** Milliseconds until `signal` aborts if no further renewal succeeds; 0 once it has. */
  get remaining(): number {
    return this.held() ? this.#tracked.remainingMs(this.#parts.context.clock) : 0;
  }

  /** Why the lease is no longer held; undefined while it is. */
  get lost(): LostReason | undefined {
    return this.held() ? undefined : this.#loss?.reason;
  }

  /**
   * Reports when the lease was last renewed, and whether this process was paused. `leasectl why` gives the members'
   * view.
   */
  explain(): LeaseExplanation {
    // This records the loss if the deadline has passed.
    this.held();
    return explainLease(this.#name, this.#loss, this.#timingAtLoss ?? this.#measureTiming());
  }

  /**
   * Writes a key attached to this lease. If the lease is gone, rejects with `lease_lost` or `lease_not_found` and
   * writes nothing.
   */
  put(key: KeyLike, value: ValueLike, settings?: CallSettings): Promise<{ readonly revision: bigint }>;
  put<T>(key: KeyLike, value: T, codec: Codec<T>, settings?: CallSettings): Promise<{ readonly revision: bigint }>;
  async put(
    key: KeyLike,
    value: unknown,
    codecOrSettings: Codec<unknown> | CallSettings = {},
    settings: CallSettings = {},
  ): Promise<{ readonly revision: bigint }> {
    const hasCodec = 'encode' in codecOrSettings;
    const { context } = this.#parts;
    const request = {
      key: wireKey(key, context.namespace),
      value: encodeValue(value, hasCodec ? codecOrSettings : undefined),
      lease: this.id,
    };
    const plan = { kind: 'once', onAttempt: () => this.#assertHeld() } as const;
    try {
      const response = await context.calls.call('put', request, plan, hasCodec ? settings : codecOrSettings);
      return { revision: getHeader(response).revision };
    } catch (error) {
      if (hasCode(error, 'lease_not_found')) this.#parts.renewer.reportNotFound(this.#tracked);
      throw error;
    }
  }

  /** Deletes a key if it is attached to this lease. `deleted` reports whether it was. */
  async delete(
    key: KeyLike,
    settings: CallSettings = {},
  ): Promise<{ readonly deleted: boolean; readonly revision: bigint }> {
    const { context } = this.#parts;
    const request = {
      compare: this.guard(key).compare,
      success: [{ requestDeleteRange: { key: wireKey(key, context.namespace) } }],
    };
    const plan = { kind: 'once', onAttempt: () => this.#assertHeld() } as const;
    const response = await context.calls.call('txn', request, plan, settings);
    return { deleted: response.succeeded, revision: getHeader(response).revision };
  }

  /**
   * Returns a transaction condition that the key exists and is attached to this lease. Throws `lease_lost` if the lease
   * is no longer held.
   */
  guard(key: KeyLike): Guard {
    this.#assertHeld();
    return { compare: [keyHas(wireKey(key, this.#parts.context.namespace), 'lease', this.id)] };
  }

  /** Stops renewing the lease without revoking it: its keys stay until its TTL runs out. `lost` is then `closed`. */
  async detach(): Promise<void> {
    this.#release('closed');
  }

  /**
   * Revokes the lease and deletes its keys. Succeeds if the lease is already gone. If you chose its `id` and the lease
   * may have ended, rejects with `lease_lost` instead of revoking what may be a later lease with that ID.
   */
  async revoke(settings: CallSettings = {}): Promise<void> {
    this.#release('revoked');
    try {
      await this.#sendRevoke(settings);
    } catch (error) {
      if (!hasCode(error, 'lease_not_found')) throw error;
    }
  }

  /**
   * Like `revoke`, but never rejects: if no member responds, the lease expires after its TTL. Does nothing if the lease
   * is already lost.
   */
  async close(): Promise<void> {
    if (!this.held()) return;
    this.#release('closed');
    try {
      await this.#sendRevoke({});
    } catch {
      // The lease will expire instead.
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  override addEventListener(type: 'lost', listener: (event: LeaseLostEvent) => void, options?: ListenOptions): void;
  override addEventListener(...args: Parameters<EventTarget['addEventListener']>): void;
  override addEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.addEventListener(type, listener as (event: Event) => void, options);
  }

  override removeEventListener(type: 'lost', listener: (event: LeaseLostEvent) => void): void;
  override removeEventListener(...args: Parameters<EventTarget['removeEventListener']>): void;
  override removeEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.removeEventListener(type, listener as (event: Event) => void, options);
  }

  /** @internal The lease's ID and TTL, and when its last successful renewal, or else its grant, was sent. */
  get lastConfirmation(): Granted {
    const { id, ttl: ttlMs } = this;
    return { id, ttl: BigInt(Math.floor(ttlMs / 1_000)), ttlMs, sent: this.#tracked.sent ?? this.#tracked.since };
  }

  /** @internal Stops the renewals of an idle session's lease (idle-sessions.ts). Do not use it until `resume`. */
  suspend(): void {
    this.#parts.renewer.untrack(this.#tracked, this.#listener);
  }

  /** @internal */
  resume(): void {
    this.#tracked = this.#track(this.lastConfirmation.sent, { isResumed: true });
  }

  #track(sent: Instant, { isResumed = false } = {}): TrackedLease {
    const { id, ttl } = this;
    const confirmation = { sent, ttlMs: ttl };
    return this.#parts.renewer.track(id, this.#listener, { confirmation, isResumed, timeoutMs: ttl });
  }

  #sendRevoke(settings: CallSettings): Promise<void> {
    return this.#revoker?.revoke(this.#tracked, settings) ?? this.#parts.calls.revoke(this.id, settings);
  }

  #onReportedLost(loss: LeaseLoss): void {
    if (loss.reason === 'expired' || loss.reason === 'revoked') this.#revoker?.onEnded();
    this.#onLost(loss);
  }

  #release(reason: LostReason): void {
    this.#parts.renewer.untrack(this.#tracked, this.#listener);
    this.#onLost({ reason });
  }

  #onLost(loss: LeaseLoss): void {
    if (this.#loss !== undefined) return;
    // On a closed client this runs inside the constructor, before `#tracked` is set.
    if (loss.reason !== 'closed') this.#timingAtLoss = this.#measureTiming();
    this.#loss = loss;
    this.#abort?.abort(this.#error());
    this.dispatchEvent(new LeaseLostEvent(loss.reason));
  }

  #measureTiming(): RenewalTiming {
    const { context, renewer } = this.#parts;
    const renewedAgo = elapsedMs(context.clock, this.#tracked.sent ?? this.#tracked.since);
    return { renewedAgo, pausedFor: renewer.pausedMs(this.#tracked) };
  }

  #assertHeld(): void {
    if (!this.held()) throw this.#error();
  }

  #error(): LeaseError {
    return leaseLostError(this.#name, this.#loss ?? { reason: 'closed' });
  }
}

checkMethods(Lease.prototype, [
  'await lease.put(key, value, codec?, { timeout, signal }?)',
  'await lease.put(key, value, { timeout, signal }?)',
  'await lease.delete(key, { timeout, signal }?)',
  'lease.guard(key)',
  'await lease.revoke(settings?)',
]);
