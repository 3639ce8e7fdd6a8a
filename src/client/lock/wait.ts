/**
 * Bounds the wait for a lock or for leadership in an election. Failed requests are retried until the signal aborts, the
 * timeout elapses or the client is closed.
 */
import { onAbort } from '../abort.ts';
import type { ClientContext } from '../context.ts';
import { Deadline } from '../deadline.ts';
import { cancelledError, closedError, LeaseError } from '../errors.ts';
import { PauseDetector } from '../pause-detector.ts';
import { isTransient } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';

export interface WaitOptions {
  readonly signal: AbortSignal | undefined;
  /** Undefined if the wait is unlimited. */
  readonly deadline?: Deadline | undefined;
  /** Whether the first failure ends the wait: always, or if the client has never reached the cluster. */
  readonly fails?: 'always' | 'ifUnreached' | undefined;
  /** Names the lock or election in the timeout error and in warnings. */
  readonly subject: string;
  readonly isCampaign?: boolean;
}

export class Wait {
  /** Returns the last known reason for waiting, for the timeout error. */
  blockedBy: (() => string) | undefined;
  /** Whether alarms are retried too. Set for a campaign, and for a lock once it has a place in its queue. */
  #outlastsAlarms: boolean;
  readonly subject: string;
  readonly #context: ClientContext;
  readonly #options: WaitOptions;
  readonly #controller = new AbortController();
  readonly #cleanups: (() => void)[] = [];
  /** Set if a failure would end the wait because the client has never reached the cluster. */
  readonly #pauses: PauseDetector | undefined;

  /** Runs `action` within a wait. If the wait is interrupted, rejects with the reason. */
  static async run<T>(context: ClientContext, options: WaitOptions, action: (wait: Wait) => Promise<T>): Promise<T> {
    const wait = new Wait(context, options);
    try {
      wait.signal.throwIfAborted();
      return await action(wait);
    } catch (error) {
      throw wait.signal.aborted ? wait.signal.reason : error;
    } finally {
      for (const cleanup of wait.#cleanups) cleanup();
    }
  }

  private constructor(context: ClientContext, options: WaitOptions) {
    const { signal, deadline, subject, isCampaign = false } = options;
    const end = (reason: LeaseError): void => this.#controller.abort(reason);
    this.subject = subject;
    this.#outlastsAlarms = isCampaign;
    this.#context = context;
    this.#options = options;
    this.#cleanups.push(onAbort(context.closed, () => end(closedError('the client'))));
    if (signal !== undefined) this.#cleanups.push(onAbort(signal, () => end(cancelledError(signal))));
    if (options.fails === 'ifUnreached' && !context.calls.hasReachedCluster) {
      this.#pauses = new PauseDetector(context.clock);
      this.#cleanups.push(() => this.#pauses?.stop());
    }
    if (deadline === undefined) return;
    const timer = context.clock.after(deadline.timeoutMs, () => {
      const reason = this.blockedBy?.() ?? context.explain('the cluster has not responded');
      const message = `timed out after ${deadline.totalMs} ms waiting for ${subject}: ${reason}`;
      end(new LeaseError('timeout', message, { retryable: true }));
    });
    this.#cleanups.push(() => timer.cancel());
  }

  /** Aborts with a `LeaseError` when the wait is interrupted. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Whether an outage ends the wait now. */
  get endsAtFailure(): boolean {
    const { fails } = this.#options;
    return fails === 'always' || (fails === 'ifUnreached' && !this.#context.calls.hasReachedCluster);
  }

  /** The request has a place in its queue, which an alarm must not cost it. A timeout gives this reason. */
  onQueued(reason: () => string): void {
    this.#outlastsAlarms = true;
    this.blockedBy = reason;
  }

  /** Runs `work`. A timeout meanwhile gives this reason, unless an earlier failure has provided one. */
  async whileBlockedBy(reason: () => string, work: () => Promise<void>): Promise<void> {
    const earlier = this.blockedBy;
    this.blockedBy = earlier ?? reason;
    try {
      await work();
    } finally {
      this.blockedBy = earlier;
    }
  }

  /** Repeats `action` after retryable errors until `signal` aborts, and then rejects with its reason. */
  async retry<T>(action: () => Promise<T>, signal: AbortSignal = this.signal): Promise<T> {
    const shouldRetry = (error: unknown): error is LeaseError => {
      if (this.endsAtFailure && this.#pauses?.takePause() !== true) return false;
      if (!isTransient(error) || !(error.retryable || this.#outlastsAlarms)) return false;
      this.blockedBy = () => error.message;
      return true;
    };
    try {
      return await retryOutages(this.#context, { subject: this.subject, signal, shouldRetry }, () => {
        signal.throwIfAborted();
        return action();
      });
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    }
  }
}

/** The wait of a call that starts long-lived work, such as a schedule. It continues through alarms. */
export function waitToOpen(
  { clock }: ClientContext,
  { subject, timeoutMs, options: { signal } }: OpenRequest,
): WaitOptions {
  const deadline = Number.isFinite(timeoutMs) ? new Deadline(clock, timeoutMs as number, signal) : undefined;
  const fails = signal === undefined && timeoutMs === undefined ? 'ifUnreached' : undefined;
  return { subject, signal, deadline, fails, isCampaign: true };
}

interface OpenRequest {
  readonly subject: string;
  readonly timeoutMs: number | undefined;
  readonly options: { readonly signal?: AbortSignal | undefined };
}

/** Returns the abort reason of the signal of a lease, lock or term as a `LeaseError`. */
export function lostError(signal: AbortSignal): LeaseError {
  const { reason } = signal;
  return reason instanceof LeaseError ? reason : new LeaseError('lease_lost', 'the lease is lost', { cause: reason });
}
