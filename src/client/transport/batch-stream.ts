/**
 * An RPC of `leasehold.v1.Batch/Call`. It carries one batch at a time, and stays open briefly for the next, because
 * starting an RPC costs more than a message does (docs/internals/client.md#calls).
 */
import type { Clock, Timer } from '../clock.ts';
import type { CallFailure } from '../errors.ts';
import { calls as paths } from '../wire/calls.ts';
import type { Channel, Metadata, StreamCall, StreamSink } from './channel.ts';

/** How long a member gets to end a stream that has no batch in progress. */
const endTimeoutMs = 1_000;

export class BatchStream implements StreamSink {
  readonly metadata: Metadata;
  /** Whether a member has sent anything, which shows that it has the service. */
  hasResponded = false;
  readonly #clock: Clock;
  readonly #call: StreamCall;
  /** In monotonic ms. */
  readonly #reuseUntilMs: number;
  #batch: StreamSink | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  /** Further batches may start until `reuseMs` after the stream was opened. */
  constructor(channel: Channel, clock: Clock, metadata: Metadata, reuseMs: number) {
    this.metadata = metadata;
    this.#clock = clock;
    this.#reuseUntilMs = clock.monotonicMs() + reuseMs;
    this.#call = channel.stream(paths.batch, metadata, this);
    if (reuseMs > 0) this.#timer = clock.after(reuseMs, () => this.close());
  }

  /** Whether it may still take a batch. The clock is read because the timer is late after a pause. */
  get isOpen(): boolean {
    return !this.#isClosed && this.#clock.monotonicMs() < this.#reuseUntilMs;
  }

  get isIdle(): boolean {
    return this.#batch === undefined;
  }

  /** `batch` receives the stream's events until `finishBatch`. */
  send(request: Uint8Array, batch: StreamSink): void {
    this.#batch = batch;
    this.#call.write(request);
    if (!this.isOpen) this.close();
  }

  /** Reports that every call of the batch has its result. */
  finishBatch(): void {
    this.#batch = undefined;
    if (this.#isClosed) this.#awaitEnd();
  }

  /** A batch in progress continues. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#call.end();
    if (this.isIdle) this.#awaitEnd();
  }

  cancel(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#call.cancel();
  }

  message(bytes: Uint8Array): void {
    this.hasResponded = true;
    this.#batch?.message(bytes);
  }

  end(failure: CallFailure | undefined): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#batch?.end(failure);
  }

  #awaitEnd(): void {
    this.#timer = this.#clock.after(endTimeoutMs, () => this.cancel());
  }
}
