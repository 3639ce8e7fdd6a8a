/** One call of a batch, as its method sees it. It has the connection and the credentials of the batch's RPC. */
import type { Caller } from '../../../core/store/commands/caller.ts';
import type { Reply, UnaryResponse } from '../../../transport/rpc/service.ts';
import type { CallContext } from '../call-context.ts';

/** Sends the results of a batch, and calls `end` on each call once its result is sent. */
interface Results {
  done(call: BatchedCall, response: UnaryResponse): void;
  failed(call: BatchedCall, error: unknown): void;
}

export class BatchedCall implements CallContext, Reply {
  readonly index: number;
  readonly peer: string;
  readonly connection: CallContext['connection'];
  readonly metadata: CallContext['metadata'];
  readonly certificateName: string | undefined;
  timeoutMs: number | undefined;
  caller: Caller | undefined;
  hasEnded = false;
  readonly #batch: CallContext;
  readonly #results: Results;
  #endReason: unknown;
  #endListeners: ((reason: unknown) => void)[] | undefined;
  #abort: AbortController | undefined;

  constructor(batch: CallContext, results: Results, index: number, timeoutMs: number | undefined) {
    this.index = index;
    this.peer = batch.peer;
    this.connection = batch.connection;
    this.metadata = batch.metadata;
    this.certificateName = batch.certificateName;
    this.timeoutMs = timeoutMs;
    this.#batch = batch;
    this.#results = results;
  }

  get isBacklogged(): boolean {
    return this.#batch.isBacklogged === true;
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.hasEnded) this.#abort.abort(this.#endReason);
    return this.#abort.signal;
  }

  onQueued(bytes: number): void {
    this.#batch.onQueued?.(bytes);
  }

  onDequeued(bytes: number): void {
    this.#batch.onDequeued?.(bytes);
  }

  onEnd(listener: (reason: unknown) => void): void {
    this.#endListeners ??= [];
    this.#endListeners.push(listener);
  }

  done(response: UnaryResponse): void {
    if (!this.hasEnded) this.#results.done(this, response);
  }

  failed(error: unknown): void {
    if (!this.hasEnded) this.#results.failed(this, error);
  }

  /** Idempotent. */
  end(reason: unknown): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#endReason = reason;
    this.#abort?.abort(reason);
    for (const listener of this.#endListeners ?? []) listener(reason);
  }
}
