/**
 * Sends unary RPCs. A call passes through three layers, which share one `Deadline`:
 *
 * 1. `call` waits for a permit, which bounds the calls in flight. Reads, writes and urgent calls each have a limiter.
 * 2. `#send` retries. Reads and idempotent writes are retried until their timeout; other writes only if they are known
 *    not to have been applied. A call is *in doubt* once any of its attempts may have been applied.
 * 3. `#attempt` sends the request to the member that the `Balancer` chooses, and tells the balancer how that went.
 *
 * A call that times out in flight has an unknown outcome, which is worse than a definite failure. So each layer avoids
 * sending a call that has little time left.
 * Invariants: K7 (each call has its own result).
 */

import { withAnySignal } from '../abort.ts';
import { backoffMs } from '../backoff.ts';
import { type Clock, sleep } from '../clock.ts';
import { Deadline } from '../deadline.ts';
import {
  CallFailure,
  cancelledError,
  closedError,
  grpcCodes,
  hasCode,
  LeaseError,
  needsNewToken,
  toLeaseError,
  withFlags,
} from '../errors.ts';
import { isResponse, Limiter } from '../limiter.ts';
import type { Duration } from '../values.ts';
import type { CallName } from '../wire/calls.ts';
import { type RequestOf, type ResponseOf, type WireCall, wireCall } from '../wire/codec.ts';
import type { Balancer } from './balancer.ts';
import { attemptMsMin, finalError, findFault, mayRetry } from './call-failure.ts';
import type { Channel, Metadata } from './channel.ts';
import { ReadLimiter } from './read-limiter.ts';
import { SilentMembers } from './silent-members.ts';
import type { Tokens } from './tokens.ts';
import { type WaitLimit, waitWithLimit } from './wait-limit.ts';

/** Options of every call. */
export interface CallSettings {
  /** Cancels the call, which then rejects with `cancelled`. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Maximum time including retries. By default the client's `timeout`, which does not count the wait behind other
   * calls of this client while those get responses.
   */
  readonly timeout?: Duration | undefined;
  /** @internal Replaces both, if the call is part of a longer operation. */
  readonly deadline?: Deadline | undefined;
}

/** The retry policy. A `once` call is retried only if it is known not to have been applied, the others always. */
export type CallKind = 'read' | 'once' | 'repeatable';

export interface CallPlan {
  readonly kind: CallKind;
  /** Allows a member without a leader to respond from its local state. */
  readonly withoutLeader?: boolean;
  /** The call frees or hands over a lock or lease, and waits only behind other such calls. */
  readonly isUrgent?: boolean;
  /** The caller can do without this method of leasehold, so it fails at once if the server is known to lack it. */
  readonly isOptional?: boolean;
  /** Added to the metadata of each attempt. */
  readonly metadata?: Metadata | undefined;
  /** Called right before each attempt is sent. `inDoubt`: an earlier attempt may have been applied, or may still be. */
  readonly onAttempt?: (inDoubt: boolean) => void;
}

/** What all attempts of one call have in common. */
interface ActiveCall {
  readonly plan: CallPlan;
  /** Whether the call may share a batch with others (batching-channel.ts). */
  readonly isSmall: boolean;
  readonly deadline: Deadline;
}

/** How long to wait for a response to begin if another member is available. Its end may take the whole timeout. */
const attemptMsMax = 3_000;
const backoffMsMin = 20;
const backoffMsMax = 500;
/** The capacity of each limiter. A call takes one unit, and another for each `bytesPerCall` of its request. */
const callsInFlightMax = 256;
const bytesPerCall = 32 * 1024;
const requireLeader: Metadata = { hasleader: 'true' };
const smallCalls: readonly CallName[] = [
  'put',
  'deleteRange',
  'txn',
  'leasedTxn',
  'leaseGrant',
  'grant',
  'leaseRevoke',
];

export class Calls {
  readonly #balancer: Balancer;
  readonly #clock: Clock;
  readonly #tokens: Tokens | undefined;
  readonly #defaults: { readonly clock: Clock; readonly timeoutMs: number; readonly closed: AbortSignal };
  readonly #closed: AbortSignal;
  readonly #urgentLimiter: Limiter;
  readonly #writeLimiter: Limiter;
  readonly #reads: ReadLimiter;
  readonly #silentMembers: SilentMembers;

  /** No request is sent after `closed` has aborted. */
  constructor(
    balancer: Balancer,
    clock: Clock,
    tokens: Tokens | undefined,
    timeoutMs: number,
    closed: AbortSignal = balancer.closed,
  ) {
    this.#closed = closed;
    this.#balancer = balancer;
    this.#clock = clock;
    this.#tokens = tokens;
    this.#defaults = { clock, timeoutMs, closed };
    this.#urgentLimiter = new Limiter(clock, callsInFlightMax);
    this.#writeLimiter = new Limiter(clock, callsInFlightMax);
    this.#reads = new ReadLimiter(clock, callsInFlightMax, bytesPerCall);
    this.#silentMembers = new SilentMembers(clock);
  }

  /** Whether a member has ever responded. Until then, the endpoints or the certificates may be wrong. */
  get hasReachedCluster(): boolean {
    return this.#balancer.hasReachedCluster;
  }

  /** Sends an RPC, and retries it as `plan` allows. Rejects with a `LeaseError`. */
  async call<N extends CallName>(
    name: N,
    request: RequestOf<N>,
    plan: CallPlan,
    settings: CallSettings = {},
  ): Promise<ResponseOf<N>> {
    const wire = wireCall(name);
    const body = wire.encode(request);
    const limiter = this.#limiterFor(plan);
    const weight = 1 + Math.floor(body.length / bytesPerCall);
    const deadline = Deadline.of(this.#defaults, settings);
    if (!limiter.tryAcquire(weight)) await this.waitForPermit(limiter, weight, deadline);
    // A batch is one stream, and gets one stream's share of the bandwidth. Large responses would queue up in it, and
    // the last would be late. So reads are not batched while their responses are large.
    const expectsLarge = limiter === this.#reads.limiter && this.#reads.areResponsesLarge;
    const isSmall = !expectsLarge && isSmallCall(name, request);
    // While calls get responses, the limiter extends the default timeouts of those that wait for a permit.
    let hasResponse = true;
    try {
      return await this.#send(wire, body, { plan, isSmall, deadline });
    } catch (error) {
      hasResponse = isResponse(error);
      throw error;
    } finally {
      limiter.release(weight, hasResponse);
    }
  }

  /** Like `call`, for a method of leasehold. Resolves to undefined if the server lacks it, as etcd does. */
  async callIfServed<N extends CallName>(
    name: N,
    request: RequestOf<N>,
    plan: CallPlan,
    settings: CallSettings,
  ): Promise<ResponseOf<N> | undefined> {
    try {
      return await this.call(name, request, { ...plan, isOptional: true }, settings);
    } catch (error) {
      if (!hasCode(error, 'unimplemented') || error.mayHaveApplied) throw error;
      return undefined;
    }
  }

  /** Waits for the limiter's permit for a call, or for an operation of several. */
  async waitForPermit(limiter: Limiter, weight: number, deadline: Deadline): Promise<void> {
    const neededMs = minimumToSendMs(deadline);
    const hasPermit = await limiter.wait(weight, deadline);
    const leftMs = deadline.timeoutMs;
    if (hasPermit && !this.#closed.aborted && leftMs >= neededMs) return;
    if (hasPermit) limiter.release(weight, false);
    if (this.#closed.aborted) throw closedError('the client');
    if (deadline.signal?.aborted === true) throw cancelledError(deadline.signal);
    const message = 'the call was not sent, because earlier calls of this client did not finish in time';
    throw new LeaseError('timeout', this.#balancer.explain(message), { retryable: true });
  }

  /** Returns the metadata for a call or stream: etcd's require-leader flag and the auth token. */
  async metadata(limit: WaitLimit, withoutLeader = false): Promise<Metadata> {
    const flag = withoutLeader ? {} : requireLeader;
    const token = this.#tokens && (await this.#tokens.current(limit));
    return token === undefined ? flag : { ...flag, token };
  }

  /** Marks the rejection of an auth token as permanent if the client has no password with which to get another. */
  classify(error: LeaseError): LeaseError {
    return needsNewToken(error) && this.#tokens?.renewable === false ? withFlags(error, { retryable: false }) : error;
  }

  /** Records the error of a call or stream, which may invalidate the token or mark the member as failed. */
  reportError(channel: Channel, metadata: Metadata, error: LeaseError): void {
    const fault = findFault(error);
    if (fault === 'token') this.#tokens?.invalidate(metadata['token']);
    else if (fault === 'member') this.#balancer.reportFailure(channel, error);
    else this.#balancer.reportSuccess(channel, /* withoutLeader */ metadata['hasleader'] === undefined);
  }

  #limiterFor({ isUrgent, kind }: CallPlan): Limiter {
    if (isUrgent === true) return this.#urgentLimiter;
    return kind === 'read' ? this.#reads.limiter : this.#writeLimiter;
  }

  async #send<N extends CallName>(wire: WireCall<N>, body: Uint8Array, call: ActiveCall): Promise<ResponseOf<N>> {
    const { plan, deadline } = call;
    let previous: LeaseError | undefined;
    for (let failures = 0; ; failures++) {
      const inDoubt = previous?.mayHaveApplied ?? false;
      try {
        return wire.decode(await this.#attempt(wire.path, body, call, inDoubt));
      } catch (cause) {
        const error = this.#toCallerError(cause, plan.kind, deadline.signal, inDoubt);
        const leftMs = deadline.atMs - this.#clock.monotonicMs();
        const delayMs = backoffMs(this.#clock, failures, backoffMsMin, backoffMsMax);
        const isTooLate = delayMs + attemptMsMin >= leftMs;
        const givesUp = isTooLate || !mayRetry(error, plan.kind !== 'once', this.#tokens);
        if (givesUp) throw finalError(error, cause instanceof CallFailure && cause.sent, leftMs, previous);
        previous = error;
        await withAnySignal([deadline.signal, this.#closed], (either) => sleep(this.#clock, delayMs, either));
      }
    }
  }

  async #attempt(path: string, body: Uint8Array, call: ActiveCall, inDoubt: boolean): Promise<Uint8Array> {
    const { plan, isSmall, deadline } = call;
    const { signal } = deadline;
    if (deadline.signal?.aborted === true) throw cancelledError(deadline.signal);
    const common = await this.metadata(deadline, plan.withoutLeader);
    const metadata = plan.metadata === undefined ? common : { ...common, ...plan.metadata };
    const channel = await this.#balancer.choose(deadline);
    const features = plan.isOptional === true ? this.#balancer.features(channel) : undefined;
    if (features?.has(path) === false) throw new LeaseError('unimplemented', `${channel.endpoint} lacks ${path}`);
    // If the connection has died unnoticed, a write that cannot be repeated would end with an unknown outcome.
    const verifying = plan.kind === 'once' ? channel.verify?.() : undefined;
    if (verifying !== undefined) await this.#awaitVerification(channel, verifying, deadline);
    if (this.#closed.aborted) throw closedError('the client');
    // A call that can be repeated on another member does not spend its whole timeout on one that is silent. So the
    // response must begin within `beginMs`, and be complete within `wholeMs`.
    const canFailOver = plan.kind !== 'once' && this.#balancer.channels.length > 1;
    const wholeMs = deadline.timeoutMs;
    const beginMs = Math.min(wholeMs, canFailOver ? attemptMsMax : Number.POSITIVE_INFINITY);
    const sentMs = this.#clock.monotonicMs();
    plan.onAttempt?.(inDoubt);
    try {
      const response = await channel.unary(path, body, { metadata, timeoutMs: beginMs, wholeMs, signal, isSmall });
      if (this.#limiterFor(plan) === this.#reads.limiter) this.#reads.onResponse(response.length);
      this.#silentMembers.forget(channel);
      this.#balancer.reportSuccess(channel, plan.withoutLeader);
      return response;
    } catch (failure) {
      if (failure instanceof CallFailure && signal?.aborted !== true) {
        if (failure.grpcCode === grpcCodes.unimplemented) features?.record(path, false);
        this.#judgeMember(channel, metadata, failure, sentMs, beginMs);
      }
      throw failure;
    }
  }

  /** Tells the balancer what a failed attempt says about its member, for which the call's kind does not matter. */
  #judgeMember(channel: Channel, metadata: Metadata, failure: CallFailure, sentMs: number, allowedMs: number): void {
    const error = toLeaseError(failure, 'write');
    if (error.code !== 'timeout') {
      this.#silentMembers.forget(channel);
      this.reportError(channel, metadata, error);
    } else if (this.#silentMembers.recordTimeout(channel, sentMs, allowedMs) === 'failed') {
      this.#balancer.reportFailure(channel, error);
    }
  }

  #awaitVerification(channel: Channel, verifying: Promise<void>, limit: WaitLimit): Promise<void> {
    verifying.catch((failure: CallFailure) => this.#balancer.reportFailure(channel, toLeaseError(failure, 'read')));
    return waitWithLimit(this.#clock, verifying, limit, () => `no response from ${channel.endpoint} in time`);
  }

  /** The error has `mayHaveApplied` if this attempt or an earlier one (`inDoubt`) may have been applied. */
  #toCallerError(cause: unknown, kind: CallKind, signal: AbortSignal | undefined, inDoubt: boolean): LeaseError {
    const error = cause instanceof CallFailure ? toLeaseError(cause, kind === 'read' ? 'read' : 'write') : cause;
    if (!(error instanceof LeaseError)) throw error;
    const mayHaveApplied = inDoubt || error.mayHaveApplied;
    if (this.#closed.aborted) return closedError('the client', { mayHaveApplied });
    if (signal?.aborted === true) return cancelledError(signal, { mayHaveApplied });
    return withFlags(this.classify(error), { mayHaveApplied });
  }
}

/**
 * In an outage, a waiting call gets its permit when the calls ahead time out, which is just before it does so itself.
 * If sent, it would end in doubt. So a call with the default timeout needs this share of its time after the wait.
 */
const shareAfterWaitMin = 1 / 4;

/** The time that a call must still have after its wait for a permit, which begins now. With less, it fails unsent. */
function minimumToSendMs({ isChosenByCaller, timeoutMs: leftMs }: Deadline): number {
  // A caller may choose less than `attemptMsMin`, and its call must still be sent after a short wait.
  return isChosenByCaller ? Math.min(attemptMsMin, leftMs / 2) : leftMs * shareAfterWaitMin;
}

/** A `range` without an end reads a single key. */
function isSmallCall(name: CallName, request: object): boolean {
  return name === 'range' ? !(request as RequestOf<'range'>).rangeEnd?.length : smallCalls.includes(name);
}
