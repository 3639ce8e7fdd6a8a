/** One wait for a lock or a term. It ends with the caller's signal, its timeout or the client, and retries failed requests until then. */
import { onAbort } from '../abort.ts';
import { sleep } from '../clock.ts';
import type { Core } from '../core.ts';
import { cancelledError, closedError, LeaseError } from '../errors.ts';
import { pauseAfter } from '../watch/lanes.ts';

export interface WaitOptions {
  readonly signal?: AbortSignal | undefined;
  /** May be infinite. If undefined, each request has the client's timeout, and the first failure ends the wait. */
  readonly timeoutMs: number | undefined;
  /** What is awaited, for the timeout error. */
  readonly subject: string;
}

export class Wait {
  /** The last known reason for waiting, for the timeout error. */
  obstacle: string | undefined;
  readonly #core: Core;
  readonly #retries: boolean;
  readonly #controller = new AbortController();
  readonly #undo: (() => void)[] = [];

  /** Runs `step` within a wait. If the wait is interrupted, rejects with the reason for that. */
  static async run<T>(core: Core, options: WaitOptions, step: (wait: Wait) => Promise<T>): Promise<T> {
    const wait = new Wait(core, options);
    try {
      wait.signal.throwIfAborted();
      return await step(wait);
    } catch (error) {
      throw wait.signal.aborted ? wait.signal.reason : error;
    } finally {
      for (const undo of wait.#undo) undo();
    }
  }

  private constructor(core: Core, { signal, timeoutMs, subject }: WaitOptions) {
    const end = (reason: LeaseError): void => this.#controller.abort(reason);
    this.#core = core;
    this.#retries = timeoutMs !== undefined;
    this.#undo.push(onAbort(core.closed, () => end(closedError('the client'))));
    if (signal !== undefined) this.#undo.push(onAbort(signal, () => end(cancelledError(signal))));
    if (timeoutMs === undefined || timeoutMs === Number.POSITIVE_INFINITY) return;
    const timer = core.clock.after(timeoutMs, () => {
      const obstacle = this.obstacle ?? core.explain('the cluster has not responded');
      const message = `timed out after ${timeoutMs} ms waiting for ${subject}: ${obstacle}`;
      end(new LeaseError('timeout', message, { retryable: true }));
    });
    this.#undo.push(() => timer.cancel());
  }

  /** Aborts with a `LeaseError` when the wait is interrupted. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Repeats `step` after retryable errors, with backoff, until `signal` aborts. */
  async retry<T>(step: () => Promise<T>, signal: AbortSignal = this.signal): Promise<T> {
    for (let failures = 0; ; failures++) {
      signal.throwIfAborted();
      try {
        return await step();
      } catch (error) {
        signal.throwIfAborted();
        if (!this.#retries || !(error instanceof LeaseError) || !error.retryable) throw error;
        this.obstacle = error.message;
        await sleep(this.#core.clock, pauseAfter(this.#core, failures), signal);
      }
    }
  }
}

/** The reason why a lease, lock or term is no longer held. */
export function lostError(signal: AbortSignal): LeaseError {
  const { reason } = signal;
  return reason instanceof LeaseError ? reason : new LeaseError('lease_lost', 'the lease is lost', { cause: reason });
}
