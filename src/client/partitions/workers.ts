/**
 * Runs the callback of `client.partitions` for each partition that the group's plan gives to this instance: its
 * *share*. Each of them has a *worker* (worker.ts), which is stopped when the partition moves to another instance.
 * Invariants: V19 (all partitions are owned, in equal shares).
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { LeaseError } from '../errors.ts';
import type { Session } from '../lock/session.ts';
import { Worker, type WorkerParts } from './worker.ts';

export class Workers {
  readonly #parts: WorkerParts;
  /** Stops the worker of each partition in the share. */
  readonly #share = new Map<number, AbortController>();
  /** The workers that have not ended. None rejects. */
  readonly #running = new Set<Promise<void>>();
  readonly #callbacks = new AsyncLocalStorage<true>();

  constructor(parts: WorkerParts) {
    this.#parts = { ...parts, callback: (context) => this.#callbacks.run(true, parts.callback, context) };
  }

  /**
   * Starts the workers of new partitions, and stops those of all that are not listed. `failures` has the consecutive
   * failures of each partition that any instance reports as failing.
   */
  assign(partitions: readonly number[], failures: ReadonlyMap<number, number>, session: Session): void {
    const wanted = new Set(partitions);
    const moved = [...this.#share.keys()].filter((partition) => !wanted.has(partition));
    this.#stop(moved, new LeaseError('cancelled', 'the partition moves to another instance'));
    for (const partition of wanted.difference(this.#share)) {
      this.#start(partition, failures.get(partition) ?? 0, session);
    }
  }

  /** Whether the caller is one of the callbacks. */
  get isInCallback(): boolean {
    return this.#callbacks.getStore() === true;
  }

  /** Stops all workers. Resolves when their callbacks have ended, and their locks are released. */
  async stopAll(reason: unknown): Promise<void> {
    this.#stop([...this.#share.keys()], reason);
    await Promise.all(this.#running);
  }

  #stop(partitions: readonly number[], reason: unknown): void {
    for (const partition of partitions) {
      this.#share.get(partition)?.abort(reason);
      this.#share.delete(partition);
    }
  }

  #start(partition: number, failures: number, session: Session): void {
    const stop = new AbortController();
    const worker = new Worker(this.#parts, partition, session, stop.signal);
    const running = worker.run(failures).then(() => void this.#running.delete(running));
    this.#share.set(partition, stop);
    this.#running.add(running);
  }
}
