/**
 * Unary calls: choice of member, retries and timeouts. Reads, and writes that are safe to repeat, are retried until their timeout; other
 * writes only if they were certainly not applied.
 */
import { withAnySignal } from '../abort.ts';
import { type Clock, sleep } from '../clock.ts';
import {
  asksForToken,
  CallFailure,
  cancelledError,
  closedError,
  LeaseError,
  leaseError,
  withFlags,
} from '../errors.ts';
import { type Duration, durationMs } from '../values.ts';
import { type RequestOf, type ResponseOf, wireCall } from '../wire/codec.ts';
import type { CallName } from '../wire/schema.ts';
import type { Channel, Metadata } from './channel.ts';
import type { Members } from './members.ts';
import type { Patience } from './patience.ts';
import type { Tokens } from './tokens.ts';

/** Options of every call. */
export interface CallSettings {
  /** Cancels the call, which then rejects with `cancelled`. */
  readonly signal?: AbortSignal | undefined;
  /** Maximum time including retries; by default the client's `timeout`. */
  readonly timeout?: Duration | undefined;
}

/** When a call may be retried. `once`: only if it was certainly not applied. `repeatable`, and `read`, which changes nothing: always. */
export type CallKind = 'read' | 'once' | 'repeatable';

export interface CallPlan {
  readonly kind: CallKind;
  /** A member without a leader may answer from its own state. */
  readonly withoutLeader?: boolean;
  /** Called right before each attempt is sent. `inDoubt`: an earlier attempt may have been applied, or may still be. */
  readonly onAttempt?: (inDoubt: boolean) => void;
}

interface Attempt {
  readonly plan: CallPlan;
  readonly endMs: number;
  readonly signal: AbortSignal | undefined;
  readonly inDoubt: boolean;
}

/** Unanswered waiting time of a member; both in monotonic ms. */
interface Silence {
  readonly waitedMs: number;
  /** When it was last extended. */
  readonly untilMs: number;
}

/** Maximum time until an answer begins, if another member could be asked. A long one may then take all the time there is. */
const attemptMsMax = 3_000;
/** With less time left than this, a call is not retried: that would only make a certain result uncertain. */
const attemptMsMin = 50;
/** A member that leaves calls unanswered for this long has failed, be it one long attempt or several short ones. */
const silentMsMin = 1_000;
const pauseMsMin = 20;
const pauseMsMax = 500;

export class Calls {
  readonly #members: Members;
  readonly #clock: Clock;
  readonly #tokens: Tokens | undefined;
  readonly #timeoutMs: number;
  readonly #closed: AbortSignal;
  /** Unanswered waiting time per channel since its last answer. */
  readonly #silences = new WeakMap<Channel, Silence>();

  /** No request is sent after `closed` has aborted. */
  constructor(
    members: Members,
    clock: Clock,
    tokens: Tokens | undefined,
    timeoutMs: number,
    closed: AbortSignal = members.closed,
  ) {
    this.#closed = closed;
    this.#members = members;
    this.#clock = clock;
    this.#tokens = tokens;
    this.#timeoutMs = timeoutMs;
  }

  /** Rejects with a `LeaseError`. */
  async call<N extends CallName>(
    name: N,
    request: RequestOf<N>,
    plan: CallPlan,
    { signal, timeout }: CallSettings = {},
  ): Promise<ResponseOf<N>> {
    const wire = wireCall(name);
    const body = wire.encode(request);
    const endMs =
      this.#clock.monotonicMs() + (timeout === undefined ? this.#timeoutMs : durationMs(timeout, 'timeout'));
    let mayHaveApplied = false;
    for (let attempt = 0; ; attempt++) {
      try {
        return wire.decode(await this.#attempt(wire.path, body, { plan, endMs, signal, inDoubt: mayHaveApplied }));
      } catch (cause) {
        const error = this.#errorOf(cause, plan.kind, signal, mayHaveApplied);
        mayHaveApplied = error.mayHaveApplied;
        const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** attempt) * (0.5 + this.#clock.random());
        const again = this.#mayBeRetried(error) && (plan.kind !== 'once' || !mayHaveApplied);
        if (!again || this.#clock.monotonicMs() + pauseMs + attemptMsMin >= endMs) throw error;
        await withAnySignal([signal, this.#closed], (either) => sleep(this.#clock, pauseMs, either));
        if (signal?.aborted === true) throw cancelledError(signal, mayHaveApplied);
      }
    }
  }

  /** Metadata of every call and stream: the member must know a leader, and the user's token. */
  async metadata(settings: Patience & { readonly withoutLeader: boolean }): Promise<Metadata> {
    const token = await this.#tokens?.current(settings);
    return {
      ...(settings.withoutLeader ? {} : { hasleader: 'true' }),
      ...(token === undefined ? {} : { token }),
    };
  }

  /** Marks the rejection of a token that the client cannot replace as permanent. */
  classify(error: LeaseError): LeaseError {
    return asksForToken(error) && this.#tokens?.renewable === false ? withFlags(error, { retryable: false }) : error;
  }

  /** Takes in the error of a call or stream: it may show that the token is invalid or that the member has failed. */
  learn(channel: Channel, metadata: Metadata, error: LeaseError): void {
    if (asksForToken(error)) this.#tokens?.refused(metadata['token']);
    else if (error.retryable) this.#members.failed(channel, error);
    else this.#members.worked(channel);
  }

  async #attempt(path: string, body: Uint8Array, { plan, endMs, signal, inDoubt }: Attempt): Promise<Uint8Array> {
    const patience = (): Patience => ({ timeoutMs: Math.max(0, endMs - this.#clock.monotonicMs()), signal });
    const metadata = await this.metadata({ withoutLeader: plan.withoutLeader === true, ...patience() });
    const channel = await this.#members.choose(patience());
    if (this.#closed.aborted) throw closedError('the client');
    const mayMove = plan.kind !== 'once' && this.#members.channels.length > 1;
    const wholeMs = patience().timeoutMs;
    const timeoutMs = Math.min(wholeMs, mayMove ? attemptMsMax : Number.POSITIVE_INFINITY);
    const askedMs = this.#clock.monotonicMs();
    plan.onAttempt?.(inDoubt);
    try {
      const answer = await channel.unary(path, body, { metadata, timeoutMs, wholeMs, signal });
      this.#silences.delete(channel);
      this.#members.worked(channel);
      return answer;
    } catch (failure) {
      if (failure instanceof CallFailure && signal?.aborted !== true) {
        const error = leaseError(failure, 'write');
        if (error.code === 'timeout') this.#silent(channel, { askedMs, timeoutMs }, error);
        else {
          this.#silences.delete(channel);
          this.learn(channel, metadata, error);
        }
      }
      throw failure;
    }
  }

  #silent(channel: Channel, { askedMs, timeoutMs }: { askedMs: number; timeoutMs: number }, error: LeaseError): void {
    const nowMs = this.#clock.monotonicMs();
    const { waitedMs, untilMs } = this.#silences.get(channel) ?? { waitedMs: 0, untilMs: askedMs };
    // Parallel waits count once.
    const silence = { waitedMs: waitedMs + Math.max(0, nowMs - Math.max(askedMs, untilMs)), untilMs: nowMs };
    this.#silences.set(channel, silence);
    if (Math.max(timeoutMs, silence.waitedMs) < silentMsMin) return;
    this.#silences.delete(channel);
    this.#members.failed(channel, error);
  }

  #mayBeRetried(error: LeaseError): boolean {
    if (asksForToken(error)) return this.#tokens?.renewable === true;
    return error.retryable;
  }

  /** The error for the caller. Once an attempt may have been applied, no later refusal changes that. */
  #errorOf(cause: unknown, kind: CallKind, signal: AbortSignal | undefined, applied: boolean): LeaseError {
    const error = cause instanceof CallFailure ? leaseError(cause, kind === 'read' ? 'read' : 'write') : cause;
    if (!(error instanceof LeaseError)) throw error;
    const mayHaveApplied = applied || error.mayHaveApplied;
    if (this.#closed.aborted) return closedError('the client', mayHaveApplied);
    if (signal?.aborted === true) return cancelledError(signal, mayHaveApplied);
    return withFlags(this.classify(error), { mayHaveApplied });
  }
}
