/**
 * The client's keep-alive stream, on which `Renewer` sends its renewals in numbered batches. It outlasts failures and
 * changes of the member, because it consists of one `KeepAliveCall` after another.
 */

import { inBackground } from '../background.ts';
import { readClocks, sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import type { LeaseError } from '../errors.ts';
import { KeepAliveCall, type RenewalListener } from './keep-alive-call.ts';
import { reconnectBackoffMs, responseTimeoutMs } from './timing.ts';
import type { RenewalBatch } from './tracked-lease.ts';

/** Its methods must not throw. */
export interface RenewalStreamListener extends RenewalListener {
  /** The call broke, and these renewals may get no response. A new call is opened next. */
  onBroken(unanswered: Iterable<bigint>, error: LeaseError): void;
  shortestTtlMs(): number;
  /** The least time that a lease with a due renewal has left; infinity if there is none. */
  leastRemainingMs(): number;
}

export class RenewalStream {
  readonly #context: ClientContext;
  readonly #listener: RenewalStreamListener;
  #batchCount = 0;
  #stop: AbortController | undefined;
  /** Undefined while the stream is stopped, and between calls. */
  #call: KeepAliveCall | undefined;
  /**
   * The last abandoned call, which stays open until a newer one responds. Its member may only be waiting for an
   * election, and would then respond before another member can be reached.
   */
  #abandoned: KeepAliveCall | undefined;
  /** How many calls have failed since the last response. */
  #failures = 0;

  constructor(context: ClientContext, listener: RenewalStreamListener) {
    this.#context = context;
    this.#listener = listener;
  }

  get batchCount(): number {
    return this.#batchCount;
  }

  get started(): boolean {
    return this.#stop !== undefined;
  }

  start(): void {
    if (this.#stop !== undefined) return;
    this.#stop = new AbortController();
    const { signal } = this.#stop;
    void inBackground(() => this.#run(signal));
  }

  /** Closes the stream without notifying the listener. `start` opens it again. */
  stop(): void {
    this.#stop?.abort();
    this.#stop = undefined;
    this.#call = undefined;
    this.#closeAbandoned();
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    while (!signal.aborted) {
      const call = new KeepAliveCall(this.#context, this.#listener, () => this.#onHealthy());
      this.#call = call;
      const end = await call.run(signal);
      if (end.reason === 'stopped' || signal.aborted) return;
      this.#call = undefined;
      if (end.reason === 'moved') continue;
      this.#listener.onBroken(call.inFlight.keys(), end.error);
      // `Streams` has recorded that the member lacks the method, so the next call uses etcd's protocol.
      if (end.reason === 'unsupported') continue;
      const [ttlMs, remainingMs] = [this.#listener.shortestTtlMs(), this.#listener.leastRemainingMs()];
      await sleep(clock, reconnectBackoffMs(this.#failures++, ttlMs, clock.random(), remainingMs), signal);
    }
  }

  /** How many renewals can be sent now. */
  capacity(): number {
    return this.#call?.capacity() ?? 0;
  }

  /** Sends one batch of at most `capacity()` IDs, none of which may be in flight. */
  send(ids: readonly bigint[]): void {
    this.#call?.send(ids, { number: ++this.#batchCount, sent: readClocks(this.#context.clock) });
  }

  inFlightBatch(id: bigint): RenewalBatch | undefined {
    return this.#call?.inFlight.get(id);
  }

  /** Moves the stream to the preferred member (`prefer: 'leader'`) or new credentials, if no renewal is in flight. */
  moveIfIdle(): void {
    this.#call?.moveIfIdle();
  }

  /** Returns when the call should be abandoned unless a response arrives; undefined if no renewal is in flight. */
  responseDeadlineMs(): number | undefined {
    const sinceMs = this.#call?.waitingSinceMs;
    return sinceMs === undefined ? undefined : sinceMs + responseTimeoutMs(this.#listener.shortestTtlMs());
  }

  /** Extends the response deadline by a pause of this process. */
  extendDeadline(pausedMs: number): void {
    this.#call?.excusePause(pausedMs);
  }

  /** Replaces a call whose responses are overdue. Its late responses still count. */
  abandon(text: string): void {
    if (this.#call?.abandon(text) !== true) return;
    this.#closeAbandoned();
    this.#abandoned = this.#call;
  }

  #onHealthy(): void {
    this.#failures = 0;
    this.#closeAbandoned();
  }

  #closeAbandoned(): void {
    this.#abandoned?.closeAbandoned();
    this.#abandoned = undefined;
  }
}
