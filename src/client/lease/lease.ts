/**
 * A lease that is kept alive, with a signal that aborts before a member can end it. `held()`, `signal`, `remaining`, `lost` and every call
 * check the clocks first, so that a process that was paused too long learns of the loss before it sends anything more (F7).
 */
import { budgetOf } from '../budget.ts';
import { elapsedMs } from '../clock.ts';
import type { Core } from '../core.ts';
import { LeaseError } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import type { CallSettings } from '../transport/calls.ts';
import {
  bytesOf,
  type Codec,
  type Duration,
  type KeyLike,
  type LeaseIdLike,
  type ValueLike,
  wireKey,
} from '../values.ts';
import { headerOf } from '../wire/codec.ts';
import { type Keeper, type Kept, type LeaseEnd, type LostReason, lostError, nameOf } from './kept.ts';
import type { Granted, LeaseCalls } from './lease-calls.ts';
import type { Renewer } from './renewer.ts';
import { type LeaseStory, type Seen, storyOf } from './story.ts';

/** `signal` and `timeout` apply to the call that grants the lease; the lease itself lasts until it is given up or lost. */
export interface LeaseOptions extends CallSettings {
  /** Rounded up to whole seconds, 2 at least, unless it is `exact`. */
  readonly ttl: Duration;
  /** Grants the TTL to the millisecond, from 100 ms on. etcd cannot. */
  readonly exact?: boolean | undefined;
  /** Random by default. */
  readonly id?: LeaseIdLike | undefined;
  /** Name for error texts, beside the id. */
  readonly label?: string | undefined;
}

/** Dispatched once, when the lease is lost or given up. */
export class LeaseLostEvent extends Event {
  readonly reason: LostReason;

  constructor(reason: LostReason) {
    super('lost');
    this.reason = reason;
  }
}

type ListenOptions = Parameters<EventTarget['addEventListener']>[2];

/** The parts of a client that a lease needs. */
export interface LeaseParts {
  readonly core: Core;
  readonly calls: LeaseCalls;
  readonly renewer: Renewer;
}

/** Grants a lease and keeps it alive. */
export async function makeLease(parts: LeaseParts, { ttl, label, ...options }: LeaseOptions): Promise<Lease> {
  const budget = budgetOf(parts.core, options);
  const lease = new Lease(parts, await parts.calls.grant(ttl, options), label);
  if (lease.lost !== 'unreachable' || options.id !== undefined || budget().timeout === 0) return lease;
  // The TTL counts from the first unanswered attempt, so an outage can use it up before the grant succeeds.
  return new Lease(parts, await parts.calls.grant(ttl, { ...options, ...budget() }), label);
}

/**
 * A lease that is kept alive until it is given up or lost.
 *
 * ```ts
 * await using lease = await client.lease({ ttl: '10s' });
 * await lease.put('workers/7', address);
 * await work({ signal: lease.signal });
 * ```
 */
export class Lease extends EventTarget implements AsyncDisposable {
  readonly id: bigint;
  /** Granted TTL in milliseconds. */
  readonly ttl: number;
  readonly #parts: LeaseParts;
  readonly #name: string;
  readonly #keeper: Keeper = { renewed: () => undefined, ended: (end) => this.#ended(end) };
  readonly #kept: Kept;
  #end: LeaseEnd | undefined;
  /** As of the end. */
  #seen: Seen | undefined;
  #abort: AbortController | undefined;

  /** Use `client.lease`. */
  constructor(parts: LeaseParts, { id, ttlMs, sent }: Granted, label?: string) {
    super();
    this.id = id;
    this.ttl = ttlMs;
    this.#parts = parts;
    this.#name = nameOf(id, label);
    this.#kept = parts.renewer.keep(id, this.#keeper, { known: { sent, ttlMs: this.ttl }, patienceMs: this.ttl });
  }

  /** True while the lease certainly exists, checked on both clocks right now. */
  held(): boolean {
    return this.#end === undefined && this.#parts.renewer.held(this.#kept);
  }

  /**
   * Aborts when the lease is lost or given up, with a `LeaseError` (`lease_lost`) as its reason: at the latest shortly before the TTL runs
   * out, counted from the sending of the last successful renewal. Reading this property checks the clocks; a signal read before the process
   * was paused aborts a moment after the pause.
   */
  get signal(): AbortSignal {
    this.held();
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#end !== undefined) this.#abort.abort(this.#error());
    }
    return this.#abort.signal;
  }

  /** Milliseconds until `signal` aborts if no further renewal succeeds; 0 once it has. */
  get remaining(): number {
    return this.held() ? this.#kept.leftMs(this.#parts.core.clock) : 0;
  }

  /** Why the lease is no longer held; undefined while it is. */
  get lost(): LostReason | undefined {
    return this.held() ? undefined : this.#end?.reason;
  }

  /** Reports when the lease was last renewed, and whether this process was paused. `leasectl why` gives the members' view. */
  explain(): LeaseStory {
    this.held();
    return storyOf(this.#name, this.#end, this.#seen ?? this.#look());
  }

  /** Writes a key that ends with the lease. If the lease is gone, rejects with `lease_lost` or `lease_not_found` and writes nothing. */
  put(key: KeyLike, value: ValueLike, settings?: CallSettings): Promise<{ readonly revision: bigint }>;
  put<T>(key: KeyLike, value: T, codec: Codec<T>, settings?: CallSettings): Promise<{ readonly revision: bigint }>;
  async put(
    key: KeyLike,
    value: unknown,
    how: Codec<unknown> | CallSettings = {},
    settings: CallSettings = {},
  ): Promise<{ readonly revision: bigint }> {
    const coded = 'encode' in how;
    const { core } = this.#parts;
    const request = {
      key: wireKey(key, core.namespace),
      value: bytesOf(coded ? how.encode(value) : (value as ValueLike)),
      lease: this.id,
    };
    const plan = { kind: 'once', onAttempt: () => this.#mustHold() } as const;
    try {
      const answer = await core.calls.call('put', request, plan, coded ? settings : how);
      return { revision: headerOf(answer).revision };
    } catch (error) {
      if (error instanceof LeaseError && error.code === 'lease_not_found') this.#parts.renewer.gone(this.#kept);
      throw error;
    }
  }

  /** Deletes a key if it belongs to this lease; `deleted` says whether it did. */
  async delete(
    key: KeyLike,
    settings: CallSettings = {},
  ): Promise<{ readonly deleted: boolean; readonly revision: bigint }> {
    const { core } = this.#parts;
    const request = {
      compare: this.guard(key).compare,
      success: [{ requestDeleteRange: { key: wireKey(key, core.namespace) } }],
    };
    const plan = { kind: 'once', onAttempt: () => this.#mustHold() } as const;
    const answer = await core.calls.call('txn', request, plan, settings);
    return { deleted: answer.succeeded, revision: headerOf(answer).revision };
  }

  /** A txn condition: the key exists and belongs to this lease. Throws `lease_lost` if the lease is no longer held. */
  guard(key: KeyLike): Guard {
    this.#mustHold();
    const target = compareLease;
    return {
      compare: [{ key: wireKey(key, this.#parts.core.namespace), result: compareEqual, target, lease: this.id }],
    };
  }

  /** Stops renewing the lease without revoking it: its keys stay until its TTL runs out. `lost` is then `closed`. */
  async detach(): Promise<void> {
    this.#release('closed');
  }

  /** Ends the lease and deletes its keys. Succeeds if the lease is already gone. */
  async revoke(settings: CallSettings = {}): Promise<void> {
    this.#release('revoked');
    try {
      await this.#parts.calls.revoke(this.id, settings);
    } catch (error) {
      if (!(error instanceof LeaseError) || error.code !== 'lease_not_found') throw error;
    }
  }

  /** Like `revoke`, but never rejects: if no member answers, the TTL ends the lease. Does nothing if it is already lost. */
  async close(): Promise<void> {
    if (!this.held()) return;
    this.#release('closed');
    try {
      await this.#parts.calls.revoke(this.id);
    } catch {
      // The TTL ends it.
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  override addEventListener(type: 'lost', listener: (event: LeaseLostEvent) => void, options?: ListenOptions): void;
  override addEventListener(...listening: Parameters<EventTarget['addEventListener']>): void;
  override addEventListener(type: string, listener: unknown, options?: ListenOptions): void {
    super.addEventListener(type, listener as (event: Event) => void, options);
  }

  override removeEventListener(type: 'lost', listener: (event: LeaseLostEvent) => void): void;
  override removeEventListener(...listening: Parameters<EventTarget['removeEventListener']>): void;
  override removeEventListener(type: string, listener: unknown): void {
    super.removeEventListener(type, listener as (event: Event) => void);
  }

  #release(reason: LostReason): void {
    this.#parts.renewer.drop(this.#kept, this.#keeper);
    this.#ended({ reason });
  }

  #ended(end: LeaseEnd): void {
    if (this.#end !== undefined) return;
    // A client that is closed may end it before it is kept.
    if (end.reason !== 'closed') this.#seen = this.#look();
    this.#end = end;
    this.#abort?.abort(this.#error());
    this.dispatchEvent(new LeaseLostEvent(end.reason));
  }

  #look(): Seen {
    const { core, renewer } = this.#parts;
    const renewedAgo = elapsedMs(core.clock, this.#kept.sent ?? this.#kept.since);
    return { ttl: this.ttl, renewedAgo, stoodStill: renewer.stoodStillMs(this.#kept) };
  }

  #mustHold(): void {
    if (!this.held()) throw this.#error();
  }

  #error(): LeaseError {
    return lostError(this.#name, this.#end ?? { reason: 'closed' });
  }
}

/** Compare.EQUAL and Compare.LEASE on the wire. */
const compareEqual = 0;
const compareLease = 4;
