/**
 * Runs the callback of `client.partitions` for each partition that the group's plan gives to this instance: its
 * *share*. A *worker* serves one partition. It takes the partition's lock, calls the callback, and after a failure
 * begins again with a backoff. The plan may be stale, and only the lock excludes other owners. So when a partition
 * moves, its worker aborts the callback's signal, but holds the lock until the callback has ended.
 * Invariants: F15 (no partition has two owners), V19 (all partitions are owned, in equal shares).
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { isAbortOf, onAbort } from '../abort.ts';
import { backoffMs } from '../backoff.ts';
import type { Clock } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { type PartitionTraceMessage, trace, traces } from '../diagnostics.ts';
import { formatSeconds, hasCode, invalidArgument, LeaseError } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import type { Held } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import type { Session } from '../lock/session.ts';
import { repeatInBackground } from '../repeat.ts';
import { retryOutages } from '../retry-outages.ts';
import type { Health } from './health.ts';
import { lockName } from './layout.ts';
import type { PartitionCallback, PartitionContext, PartitionsRequest } from './options.ts';

export interface WorkersParts {
  readonly context: ClientContext;
  readonly locks: Locks;
  readonly request: PartitionsRequest;
  readonly callback: PartitionCallback;
  /** Collects the failures that this instance reports to the group. */
  readonly health: Health;
  /** Passes an error to the application. Never throws. */
  readonly report: (error: unknown, partition: number) => void;
}

const restartMsMin = 1_000;
const restartMsMax = 30_000;
/** After a run of this length, the backoff begins again at its minimum. */
const stableMs = 60_000;
/** A callback that runs this long after its signal has aborted is reported. */
const slowStopMs = 30_000;

export class Workers {
  readonly #parts: WorkersParts;
  /** Stops the worker of each partition in the share. */
  readonly #share = new Map<number, AbortController>();
  /** The workers that have not ended. None rejects. */
  readonly #running = new Set<Promise<void>>();
  readonly #callbacks = new AsyncLocalStorage<true>();

  constructor(parts: WorkersParts) {
    this.#parts = parts;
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
    const running = this.#work(partition, failures, session, stop.signal).then(
      () => void this.#running.delete(running),
    );
    this.#share.set(partition, stop);
    this.#running.add(running);
  }

  /**
   * One worker, until `signal` aborts. It takes the lock anew for each call of the callback, so that the signal of a
   * failed call aborts, and its fencing token becomes stale.
   *
   * A failing partition is moved to another instance. If it fails everywhere, it would move around at full speed, so
   * the backoff continues from the `failures` in earlier owners. But an instance in which no partition has been failing
   * is likely to succeed, so it skips the first pause.
   */
  #work(partition: number, failures: number, session: Session, signal: AbortSignal): Promise<unknown> {
    const { context, locks, request, health } = this.#parts;
    let lastError: unknown;
    const report = (error: unknown): void => {
      lastError = error;
      this.#parts.report(error, partition);
    };
    let skipsPause = failures > 0 && !health.hasFailed;
    const pauseMs = (clock: Clock, earlier: number): number =>
      skipsPause ? 0 : backoffMs(clock, earlier, restartMsMin, restartMsMax);
    const onFailure = (times: number): void => health.recordFailure(partition, times, lastError);
    const call = { kind: 'lock', isTry: false, options: { session, signal, label: request.options.label } } as const;
    const run = (): Promise<unknown> =>
      locks.run(call, lockName(request, partition), (held) => this.#call(partition, held as Held, signal, report));
    return repeatInBackground(
      context.clock,
      { signal, backoffMs: pauseMs, failures, stableMs, onFailure },
      async () => {
        skipsPause = false;
        await retryOutages(context, { subject: request.subject, signal }, run).catch((error) => {
          // A lost lock is not reported, because the callback has already learned of it through its signal.
          if (!signal.aborted && !hasCode(error, 'lease_lost') && !hasCode(error, 'not_held')) report(error);
          else lastError = error;
        });
        // The callback must run until it is stopped, so every other end is a failure.
        return 'failed';
      },
    );
  }

  /** Calls the callback while the lock is held. Reports it if it throws, returns early or is slow to stop. */
  async #call(partition: number, held: Held, stop: AbortSignal, report: (error: unknown) => void): Promise<void> {
    const { context, request, callback } = this.#parts;
    const { signal } = held;
    const unsubscribe = onAbort(stop, () => held.interrupt(stop.reason));
    let cancelReport = (): void => {};
    const stopTiming = onAbort(signal, () => {
      const timer = context.clock.after(slowStopMs, () => report(slowStopError()), 'background');
      cancelReport = () => timer.cancel();
    });
    const message = (): PartitionTraceMessage => ({ name: request.name, partition, token: held.token });
    const work = (): unknown => this.#callbacks.run(true, callback, createContext(partition, held));
    try {
      if (!signal.aborted) await trace(traces.partition, message, work);
      if (!signal.aborted) throw invalidArgument('the callback returned, but must run until its signal aborts');
    } catch (error) {
      if (!isAbortOf(signal, error)) report(error);
    } finally {
      for (const cleanup of [unsubscribe, stopTiming, cancelReport]) cleanup();
    }
  }
}

function createContext(partition: number, held: Held): PartitionContext {
  return {
    partition,
    signal: held.signal,
    token: held.token,
    held: () => held.held(),
    get guard(): Guard {
      return held.guard;
    },
  };
}

function slowStopError(): LeaseError {
  const message = `the callback is still running ${formatSeconds(slowStopMs)} after its signal aborted`;
  return new LeaseError('timeout', `${message}, and delays the next owner; make it end when the signal aborts`);
}
