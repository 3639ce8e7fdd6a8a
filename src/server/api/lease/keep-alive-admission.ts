/**
 * Gets permits for the requests of one keep-alive stream, so that one client cannot take the member from the others.
 * A request shares the stream's latest permit if that covers it, and otherwise waits in the fair queue for a new one.
 * A `SharedPermit` is released by the last of its renewals to finish, or here if it has none.
 */
import { RpcError } from '../../../transport/rpc/status.ts';
import type { Client } from '../admission/client.ts';
import { renewalCostUs } from '../admission/costs.ts';
import type { FairQueue, Permit, Task } from '../admission/fair-queue.ts';
import { SharedPermit } from '../admission/shared-permit.ts';
import { unavailableError } from '../wire/errors.ts';

export interface AdmittedStream {
  /** Starts the renewals of the request in `bytes[from, to)`. Throws `RpcError` if it is invalid. */
  startRenewals(bytes: Uint8Array, from: number, to: number, permit: SharedPermit): void;
  /** Called when a request has left the queue, and has been started. */
  onDequeued(): void;
  fail(error: RpcError): void;
}

export class KeepAliveAdmission implements Task {
  readonly #fairQueue: FairQueue;
  readonly #client: Client;
  readonly #stream: AdmittedStream;
  #latestPermit: SharedPermit | undefined;
  /** Requests that wait for a permit, oldest first. The stream stops reading meanwhile, so more than one is rare. */
  #queued: Uint8Array[] | undefined;

  constructor(fairQueue: FairQueue, client: Client, stream: AdmittedStream) {
    this.#fairQueue = fairQueue;
    this.#client = client;
    this.#stream = stream;
  }

  get hasQueued(): boolean {
    return this.#queued !== undefined;
  }

  /** Has the stream start the request in `bytes[from, to)`, now or once it has a permit. */
  submit(bytes: Uint8Array, from: number, to: number, leaseCount: number): void {
    this.#client.recordRequest(to - from, leaseCount * renewalCostUs);
    const permit = this.#latestPermit;
    if (!this.hasQueued && permit?.covers(leaseCount) === true) {
      this.#stream.startRenewals(bytes, from, to, permit);
      return;
    }
    this.#queued = [...(this.#queued ?? []), bytes.subarray(from, to)];
    // A busy stream asks for enough to cover its next requests too.
    const costUs = Math.max(leaseCount, permit?.nextSize ?? 1) * renewalCostUs;
    this.#fairQueue.submit(this.#client.renewals, costUs, this);
  }

  /** Implements `Task`: the fair queue grants a permit for the oldest request. After `close`, there is none. */
  start(granted: Permit): void {
    const request = this.#queued?.shift();
    if (this.#queued?.length === 0) this.#queued = undefined;
    const permit = new SharedPermit(granted);
    this.#latestPermit = permit;
    try {
      if (request !== undefined) this.#stream.startRenewals(request, 0, request.length, permit);
    } catch (error) {
      // The request is invalid. In `submit`, the transport would catch this, but the fair queue does not.
      if (!(error instanceof RpcError)) throw error;
      this.#stream.fail(error);
    }
    permit.releaseIfUnused();
    this.#stream.onDequeued();
  }

  /** Implements `Task`: a request has waited too long for its permit. */
  timedOut(): void {
    this.#stream.fail(unavailableError('timedOut'));
  }

  close(): void {
    this.#queued = undefined;
  }
}
