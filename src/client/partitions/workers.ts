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
import type { Clock, Timer } from '../clock.ts';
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
   * One worker. `repeatInBackground` runs these steps until `signal` aborts:
   *
   * 1. If the partition has failed, here or in an earlier owner, pause for `pauseMs`.
   * 2. Take the lock, call the callback and release the lock (`attempt`). The lock is taken anew each time, so that the
   *    signal of a failed call aborts, and its fencing token becomes stale.
   * 3. Record the failure (`onFailure`). The callback must run until it is stopped, so every other end is one.
   *
   * A failing partition is moved to another instance. If it fails everywhere, it would move around at full speed, so
   * the backoff continues from the `failures` in earlier owners. But an instance in which no partition has been failing
   * is likely to succeed, so it skips the first pause.
   */
  #work(partition: number, failures: number, session: Session, signal: AbortSignal): Promise<unknown> {
    const { context, locks, request, health } = this.#parts;
    let skipsPause = failures > 0 && !health.hasFailed;
    const pauseMs = (clock: Clock, failureCount: number): number =>
      skipsPause ? 0 : backoffMs(clock, failureCount, restartMsMin, restartMsMax);

    let lastError: unknown;
    const report = (error: unknown): void => {
      lastError = error;
      this.#parts.report(error, partition);
    };
    const call = { kind: 'lock', isTry: false, options: { session, signal, label: request.options.label } } as const;
    // The lock has a single name, so `held` is a `Held`, and not the `HeldLocks` of several.
    const callUnderLock = (): Promise<unknown> =>
      locks.run(call, lockName(request, partition), (held) => this.#call(partition, held as Held, signal, report));
    const attempt = async (): Promise<'failed'> => {
      skipsPause = false;
      await retryOutages(context, { subject: request.subject, signal }, callUnderLock).catch((error) => {
        lastError = error;
        // A lost lock is not reported, because the callback has already learned of it through its signal.
        if (!signal.aborted && !isLockLoss(error)) report(error);
      });
      return 'failed';
    };

    const onFailure = (failureCount: number): void => health.recordFailure(partition, failureCount, lastError);
    return repeatInBackground(context.clock, { signal, backoffMs: pauseMs, failures, stableMs, onFailure }, attempt);
  }

  /** Calls the callback while the lock is held. Reports it if it throws, returns early or is slow to stop. */
  async #call(partition: number, held: Held, stop: AbortSignal, report: (error: unknown) => void): Promise<void> {
    const { context, request, callback } = this.#parts;
    const { signal } = held;
    // `interrupt` aborts the callback's signal, and keeps the lock.
    const unsubscribe = onAbort(stop, () => held.interrupt(stop.reason));
    const cancelSlowStopReport = reportSlowStop(context.clock, signal, report);
    const message = (): PartitionTraceMessage => ({ name: request.name, partition, token: held.token });
    const work = (): unknown => this.#callbacks.run(true, callback, createContext(partition, held));
    try {
      if (!signal.aborted) await trace(traces.partition, message, work);
      if (!signal.aborted) throw invalidArgument('the callback returned, but must run until its signal aborts');
    } catch (error) {
      if (!isAbortOf(signal, error)) report(error);
    } finally {
      unsubscribe();
      cancelSlowStopReport();
    }
  }
}

function isLockLoss(error: unknown): boolean {
  return hasCode(error, 'lease_lost') || hasCode(error, 'not_held');
}

/** Reports an error `slowStopMs` after the signal has aborted. Returns a function that cancels this. */
function reportSlowStop(clock: Clock, signal: AbortSignal, report: (error: unknown) => void): () => void {
  let timer: Timer | undefined;
  const unsubscribe = onAbort(signal, () => {
    timer = clock.after(slowStopMs, () => report(slowStopError()), 'background');
  });
  return () => {
    unsubscribe();
    timer?.cancel();
  };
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
