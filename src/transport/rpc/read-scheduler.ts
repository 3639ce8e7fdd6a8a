/**
 * Limits the reads and response bytes per event loop iteration. Reads run immediately while the budget lasts, and are otherwise queued and
 * released round-robin by client. Without this, a thousand 1 MB reads released by one read barrier would all be encoded before a heartbeat
 * or the first response could be sent.
 */
import { readsPerIterationMax, responseBytesPerIterationMax } from '../../base/limits.ts';
import { type Steps, stepsMsMax } from '../../base/steps.ts';
import { RequestPriority } from './request-priority.ts';
import type { MaybePromise } from './waiter.ts';

/** The charge for one step of a long operation (base/steps.ts). A step takes about 1 ms, as does encoding this many bytes. */
const stepBytes = responseBytesPerIterationMax / 4;

/** A client's reads are released in groups, whose responses share a socket write. An iteration has room for this many groups. */
const groupsPerIterationMin = 8;

const resolved = Promise.resolve();

export class ReadScheduler {
  readonly priority = new RequestPriority();
  /** Waiting reads by client; the first client is next. */
  readonly #waiting = new Map<string, (() => void)[]>();
  readonly #bytesMax: number;
  #spentBytes = 0;
  #admitted = 0;
  /** The size of the largest recent response, halved in each iteration. */
  #largestBytes = 0;
  #isScheduled = false;
  /** When the first reads of this iteration were released. */
  #startedMs = 0;

  constructor(bytesMax = responseBytesPerIterationMax) {
    this.#bytesMax = bytesMax;
  }

  /** Resolves when the client may run a read. `client` is any string that identifies it, usually its address. */
  acquire(client: string): Promise<void> {
    if (this.#tryAcquire()) return resolved;
    return new Promise<void>((resolve) => {
      const queue = this.#waiting.get(client);
      if (queue === undefined) this.#waiting.set(client, [resolve]);
      else queue.push(resolve);
      this.#schedule();
    });
  }

  /** Runs `read` synchronously if the budget allows, and otherwise when the client is scheduled. */
  submit<T>(client: string, read: () => MaybePromise<T>): MaybePromise<T> {
    return this.#tryAcquire() ? read() : this.acquire(client).then(read);
  }

  /** Charges one step of a long operation, and resolves when the next may run. */
  async step(client: string): Promise<void> {
    this.charge(stepBytes);
    await this.acquireLowPriority(client);
    // Keep the size estimate at one step or more. Final steps are never charged, so it would otherwise decay and release too many at once.
    this.#largestBytes = Math.max(this.#largestBytes, stepBytes);
  }

  /** Resolves when the client may continue a large response, after giving priority to small requests. */
  acquireLowPriority(client: string): Promise<void> {
    return this.priority.pause()?.then(() => this.acquire(client)) ?? this.acquire(client);
  }

  /** Runs `steps` to completion, interleaved with other clients. */
  async runSteps<T>(steps: Steps<T>, client: string): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      await this.step(client);
    }
  }

  /** Charges a response to the budget. A large response exhausts the budget if the iteration is already over its time limit. */
  charge(bytes: number): void {
    this.#spentBytes += bytes;
    if (bytes >= stepBytes && this.#isOverTime()) this.#spentBytes = this.#bytesMax;
    this.#largestBytes = Math.max(this.#largestBytes, bytes);
    this.#schedule();
  }

  #tryAcquire(): boolean {
    if (this.#spentBytes >= this.#bytesMax || this.#admitted >= readsPerIterationMax || this.#waiting.size > 0)
      return false;
    // The read is counted now, because many may be admitted before the first response is encoded.
    if (this.#admitted++ === 0) this.#startedMs = performance.now();
    this.#schedule();
    return true;
  }

  #isOverTime(): boolean {
    return this.#admitted > 0 && performance.now() - this.#startedMs > stepsMsMax;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#startIteration());
  }

  /** Releases as many reads as fit the budget if each is as large as the largest recent response. They run after this returns. */
  #startIteration(): void {
    this.#isScheduled = false;
    this.#spentBytes = 0;
    this.#admitted = 0;
    this.#startedMs = performance.now();
    const fit = Math.floor(this.#bytesMax / Math.max(1, this.#largestBytes));
    let left = Math.min(readsPerIterationMax, Math.max(1, fit));
    const groupSizeMax = Math.ceil(left / groupsPerIterationMin);
    this.#largestBytes = Math.floor(this.#largestBytes / 2);
    // A client with more reads goes behind all others.
    for (const [client, waiters] of this.#waiting) {
      this.#waiting.delete(client);
      const group = waiters.splice(0, Math.min(left, groupSizeMax));
      if (waiters.length > 0) this.#waiting.set(client, waiters);
      for (const next of group) next();
      this.#admitted += group.length;
      left -= group.length;
      if (left === 0) break;
    }
    if (this.#waiting.size > 0) this.#schedule();
  }
}

/** There is one scheduler per event loop. */
export const readScheduler = new ReadScheduler();
