/**
 * Bounds the wait for a lock or for leadership in an election. Failed requests are retried until the signal aborts, the
 * timeout elapses or the client is closed.
 */
import { onAbort } from '../abort.ts';
import { sleep } from '../clock.ts';
import type { Core } from '../core.ts';
import { cancelledError, closedError, LeaseError } from '../errors.ts';
import { isAlarm, recordRetry } from '../refusals.ts';
import { retryBackoffMs } from '../watch/stream-pool.ts';

export interface WaitOptions {
  readonly signal?: AbortSignal | undefined;
  /** May be infinite. If undefined, each request has the client's timeout, and the first failure ends the wait. */
  readonly timeoutMs: number | undefined;
  /** The part of `timeoutMs` that has passed already. */
  readonly waitedMs?: number;
  /** Ends the wait at a failure if the client has never reached the cluster. */
  readonly failsIfUnreached?: boolean;
  /** Names the lock or election in the timeout error and in warnings. */
  readonly subject: string;
  readonly isCampaign?: boolean;
}

export class Wait {
  /** Returns the last known reason for waiting, for the timeout error. */
  blockedBy: (() => string) | undefined;
  /** Whether alarms are retried too. Set for a campaign, and for a lock once it has a place in its queue. */
  outlastsAlarms: boolean;
  readonly subject: string;
  readonly #core: Core;
  readonly #options: WaitOptions;
  readonly #controller = new AbortController();
  readonly #cleanups: (() => void)[] = [];

  /** Runs `action` within a wait. If the wait is interrupted, rejects with the reason. */
  static async run<T>(core: Core, options: WaitOptions, action: (wait: Wait) => Promise<T>): Promise<T> {
    const wait = new Wait(core, options);
    try {
      wait.signal.throwIfAborted();
      return await action(wait);
    } catch (error) {
      throw wait.signal.aborted ? wait.signal.reason : error;
    } finally {
      for (const cleanup of wait.#cleanups) cleanup();
    }
  }

  private constructor(core: Core, options: WaitOptions) {
    const { signal, timeoutMs, subject, isCampaign = false, waitedMs = 0 } = options;
    const end = (reason: LeaseError): void => this.#controller.abort(reason);
    this.subject = subject;
    this.outlastsAlarms = isCampaign;
    this.#core = core;
    this.#options = options;
    this.#cleanups.push(onAbort(core.closed, () => end(closedError('the client'))));
    if (signal !== undefined) this.#cleanups.push(onAbort(signal, () => end(cancelledError(signal))));
    if (timeoutMs === undefined || timeoutMs === Number.POSITIVE_INFINITY) return;
    const timer = core.clock.after(Math.max(0, timeoutMs - waitedMs), () =>
      end(waitTimedOutError(options, this.blockedBy?.() ?? core.explain('the cluster has not responded'))),
    );
    this.#cleanups.push(() => timer.cancel());
  }

  /** Aborts with a `LeaseError` when the wait is interrupted. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Repeats `action` after retryable errors, with backoff, until `signal` aborts. */
  async retry<T>(action: () => Promise<T>, signal: AbortSignal = this.signal): Promise<T> {
    for (let failures = 0; ; failures++) {
      signal.throwIfAborted();
      try {
        return await action();
      } catch (error) {
        signal.throwIfAborted();
        if (endsAtFailure(this.#core, this.#options) || !(error instanceof LeaseError)) throw error;
        if (!error.retryable && !(this.outlastsAlarms && isAlarm(error))) throw error;
        this.blockedBy = () => error.message;
        recordRetry(this.#core, this.subject, error);
        await sleep(this.#core.clock, retryBackoffMs(this.#core, failures), signal);
      }
    }
  }
}

/** Whether an outage ends the wait now. */
export function endsAtFailure({ calls }: Core, { timeoutMs, failsIfUnreached }: WaitOptions): boolean {
  return timeoutMs === undefined || (failsIfUnreached === true && !calls.hasReachedCluster);
}

export function waitTimedOutError({ timeoutMs, subject }: WaitOptions, reason: string): LeaseError {
  return new LeaseError('timeout', `timed out after ${timeoutMs} ms waiting for ${subject}: ${reason}`, {
    retryable: true,
  });
}

/** Returns the abort reason of the signal of a lease, lock or term as a `LeaseError`. */
export function lostError(signal: AbortSignal): LeaseError {
  const { reason } = signal;
  return reason instanceof LeaseError ? reason : new LeaseError('lease_lost', 'the lease is lost', { cause: reason });
}
