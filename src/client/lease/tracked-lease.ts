/**
 * The client-side state of a lease that is kept alive: its listeners, its TTL and its safe deadline, before which it
 * cannot expire. That is the send time of the last successful renewal, plus the TTL, minus a margin. It only moves
 * forward and is checked against both the monotonic and the wall clock (see `elapsedMs`), without a timer. `Renewer`
 * does the scheduling.
 */
import { type Clock, elapsedMs, type Instant } from '../clock.ts';
import { formatSeconds, LeaseError } from '../errors.ts';
import { marginMs } from './timing.ts';

/** Renewals that are sent together. Batches are numbered so that a late response to an earlier one is recognized. */
export interface RenewalBatch {
  readonly number: number;
  /** Read just before sending. */
  readonly sent: Instant;
}

/** A successful renewal. */
export interface Renewed {
  readonly id: bigint;
  /** The minimum remaining TTL in ms, measured from when the renewal was sent. etcd reports whole seconds. */
  readonly ttlMs: number;
}

/**
 * Why a lease is no longer held. `expired`: a member reported it missing after its deadline. `revoked`: it was revoked,
 * or reported missing before its deadline. `unreachable`: no member responded before the deadline, so it may have
 * expired. `closed`: this client released it.
 */
export type LostReason = 'expired' | 'revoked' | 'unreachable' | 'closed';

/** Why a lease was lost. `cause` is the stream's last error if the reason is `unreachable`. */
export interface LeaseLoss {
  readonly reason: LostReason;
  readonly cause?: LeaseError | undefined;
  /** Set if a pause of this process made it miss the deadline. */
  readonly pause?: { readonly ms: number; readonly ttlMs: number } | undefined;
  /** What `maxBlocked` did about that pause, if it is set. */
  readonly pauseAdvice?: string | undefined;
}

/** Receives the events of a tracked lease. Its methods must not throw. */
export interface LeaseListener {
  onRenewed(response: Renewed, batch: RenewalBatch): void;
  /** Called when the lease is lost. No further calls follow. */
  onLost(loss: LeaseLoss): void;
}

export class TrackedLease {
  readonly id: bigint;
  readonly listeners: LeaseListener[] = [];
  /** Responses to earlier batches belong to a previous lease with the same id. */
  readonly firstBatch: number;
  /** When this client started tracking the lease. */
  readonly since: Instant;
  /** How long to wait for the first response while the TTL is unknown. */
  firstResponseTimeoutMs: number;
  #sent: Instant | undefined;
  /** 0 while unknown. */
  ttlMs = 0;
  /** The TTL minus the safety margin, measured from `#sent`. */
  #safeMs = 0;
  /** Its regular renewals are due at whole periods from this time, in monotonic ms. */
  periodAnchorMs = 0;
  /** The rounded times of its entries in `RenewalSchedule` and `DeadlineChecks`; undefined if it has none. */
  renewalSlot: number | undefined;
  deadlineSlot: number | undefined;
  /** See `requireRenewal`. */
  #requiredBatch: number | undefined;
  /** The lease is no longer renewed: it was lost, or its last listener has left. */
  removed = false;

  constructor(id: bigint, since: Instant, firstResponseTimeoutMs: number, firstBatch: number) {
    this.id = id;
    this.since = since;
    this.firstResponseTimeoutMs = firstResponseTimeoutMs;
    this.firstBatch = firstBatch;
  }

  /** True once a member has confirmed that the lease exists. */
  get confirmed(): boolean {
    return this.#sent !== undefined;
  }

  /** When the last successful renewal, or the grant, was sent; undefined before that. */
  get sent(): Instant | undefined {
    return this.#sent;
  }

  /** The latest successful response. */
  get response(): Renewed | undefined {
    return this.confirmed ? { id: this.id, ttlMs: this.ttlMs } : undefined;
  }

  get requiresRenewal(): boolean {
    return this.#requiredBatch !== undefined;
  }

  /** Notes that it needs a renewal that has not been sent yet: one in `nextBatch`, or in a later batch. */
  requireRenewal(nextBatch: number): void {
    this.#requiredBatch = nextBatch;
  }

  /** Ends `requiresRenewal` if the batch of this response is recent enough. */
  noteResponse(batch: RenewalBatch): void {
    if (this.#requiredBatch !== undefined && batch.number >= this.#requiredBatch) this.#requiredBatch = undefined;
  }

  /** Extends the safe deadline after a successful grant or renewal that was sent at `sent`. */
  extend(sent: Instant, ttlMs: number): void {
    const safeMs = Math.max(0, ttlMs - marginMs(ttlMs));
    const deadlineMs = this.#sent === undefined ? Number.NEGATIVE_INFINITY : this.#sent.monotonicMs + this.#safeMs;
    this.ttlMs = ttlMs;
    if (sent.monotonicMs + safeMs < deadlineMs) return;
    this.#sent = sent;
    this.#safeMs = safeMs;
  }

  /** Milliseconds until the safe deadline, or until the wait for the first response times out; 0 or less afterwards. */
  remainingMs(clock: Clock): number {
    if (this.#sent === undefined) return this.firstResponseTimeoutMs - elapsedMs(clock, this.since);
    return this.#safeMs - elapsedMs(clock, this.#sent);
  }
}

const defaultPauseAdvice =
  "Use a TTL that outlasts such pauses or, if synchronous work blocked the event loop, new Client({ maxBlocked: '60s' })";

/** Creates the `lease_lost` error. `name` comes from `formatLeaseName`. */
export function leaseLostError(name: string, { reason, cause, pause, pauseAdvice }: LeaseLoss): LeaseError {
  const description = {
    expired: 'it expired',
    revoked: 'it was revoked',
    unreachable: 'no member renewed it in time, so it may have expired',
    closed: 'it was released, or its client was closed',
  }[reason];
  const text =
    pause === undefined
      ? `${description}${cause === undefined ? '' : `: ${cause.message}`}`
      : `${formatPause(pause.ms, pause.ttlMs)}. ${pauseAdvice ?? defaultPauseAdvice}`;
  return new LeaseError('lease_lost', `${name} is lost: ${text}`, cause === undefined ? {} : { cause });
}

/** A pause of at least this fraction of the TTL is reported as the cause of a loss. */
export const pauseFractionMin = 0.5;

export function formatPause(pausedMs: number, ttlMs: number): string {
  return `this process was paused for ${formatSeconds(pausedMs)}; the TTL is ${formatSeconds(ttlMs)}`;
}

export function formatLeaseName(id: bigint, label?: string): string {
  return `lease ${label === undefined ? '' : `${label} `}0x${BigInt.asUintN(64, id).toString(16)}`;
}
