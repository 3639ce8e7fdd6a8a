/** Decides how long a call of `client.once` may wait for another run of its job, or through an outage. */
import { elapsedMs, type Instant, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';

/** The longest default wait of a client that has never reached the cluster, and whose endpoints may be wrong. */
const unreachedMsMax = 60_000;
/** The longest that a call takes to record its start, on a healthy cluster. */
const startMsMax = 2_000;

export class WaitBudget {
  readonly #context: ClientContext;
  /** From the option `timeout`: `default` without it, `none` if it is 0, and otherwise `given`. */
  readonly #mode: 'default' | 'none' | 'given';
  readonly #totalMs: number;
  #start: Instant;

  constructor(context: ClientContext, called: Instant, timeoutMs: number | undefined, defaultMs: number) {
    this.#context = context;
    this.#mode = timeoutMs === undefined ? 'default' : timeoutMs === 0 ? 'none' : 'given';
    this.#totalMs = timeoutMs ?? defaultMs;
    this.#start = called;
  }

  isOver(): boolean {
    return this.#remainingMs() <= 0;
  }

  restartIfDefault(): void {
    if (this.#mode === 'default') this.#start = readClocks(this.#context.clock);
  }

  /** Even a call without a budget waits briefly for another call that is recording its start. */
  allowsBriefWaitForOtherStart(): boolean {
    return this.#mode === 'none' && elapsedMs(this.#context.clock, this.#start) < startMsMax;
  }

  isLimitedUntilClusterReached(): boolean {
    return this.#mode === 'default' && !this.#context.calls.hasReachedCluster;
  }

  /** Shortens a sleep to end with the budget. The brief wait of a call that has none is not shortened. */
  limitSleepMs(ms: number): number {
    return this.#mode === 'none' ? ms : Math.min(ms, this.#remainingMs());
  }

  /**
   * Returns the timeout of the next request, or undefined for the client's usual one. Only a given budget bounds
   * requests. The default is one period, which may be too short for a request.
   */
  requestTimeoutMs(): number | undefined {
    const remainingMs = Math.max(1, this.#remainingMs());
    return this.#mode === 'given' && remainingMs < this.#context.timeoutMs ? remainingMs : undefined;
  }

  #remainingMs(): number {
    const totalMs = this.isLimitedUntilClusterReached() ? Math.min(this.#totalMs, unreachedMsMax) : this.#totalMs;
    return totalMs - elapsedMs(this.#context.clock, this.#start);
  }
}
