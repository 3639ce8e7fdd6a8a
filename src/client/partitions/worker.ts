/**
 * A *worker* serves one partition of `client.partitions`. It takes the partition's lock, calls the callback, and after
 * a failure begins again with a backoff. The group's plan may be stale, and only the lock excludes other owners. So a
 * worker that is stopped aborts the callback's signal, but holds the lock until the callback has ended.
 * Invariants: F15 (no partition has two owners), V19 (all partitions are owned, in equal shares).
 */
import { isAbortOf, onAbort } from '../abort.ts';
import { backoffMs } from '../backoff.ts';
import { type Clock, sleep, type Timer } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { type PartitionTraceMessage, trace, traces } from '../diagnostics.ts';
import { formatSeconds, hasCode, invalidArgument, LeaseError } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import type { Held } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import type { Session } from '../lock/session.ts';
import { retryOutages } from '../retry-outages.ts';
import type { Health } from './health.ts';
import { lockName } from './layout.ts';
import type { PartitionCallback, PartitionContext, PartitionsRequest } from './options.ts';

export interface WorkerParts {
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

export class Worker {
  readonly #parts: WorkerParts;
  readonly #partition: number;
  readonly #session: Session;
  readonly #stopSignal: AbortSignal;
  /** What the group is told about a failure. */
  #lastError: unknown;

  constructor(parts: WorkerParts, partition: number, session: Session, stopSignal: AbortSignal) {
    this.#parts = parts;
    this.#partition = partition;
    this.#session = session;
    this.#stopSignal = stopSignal;
  }

  /**
   * Serves the partition until the worker is stopped. Never rejects.
   *
   * A failing partition is moved to another instance. If it fails everywhere, it would move around at full speed, so
   * the backoff continues from its `failures` in earlier owners. But an instance in which no partition has been failing
   * is likely to succeed, so it starts at once.
   */
  async run(failures: number): Promise<void> {
    const { context, health } = this.#parts;
    if (failures > 0 && health.hasFailed) await this.#backOff(failures);
    while (!this.#stopSignal.aborted) {
      const startMs = context.clock.monotonicMs();
      await this.#attempt();
      // The callback must run until it is stopped, so every other end is a failure.
      if (this.#stopSignal.aborted) return;
      const wasStable = context.clock.monotonicMs() - startMs >= stableMs;
      failures = wasStable ? 1 : failures + 1;
      health.recordFailure(this.#partition, failures, this.#lastError);
      await this.#backOff(failures);
    }
  }

  #backOff(failures: number): Promise<void> {
    const { clock } = this.#parts.context;
    return sleep(clock, backoffMs(clock, failures - 1, restartMsMin, restartMsMax), this.#stopSignal);
  }

  /** Each attempt takes the lock anew, so that the signal of a failed call aborts, and its fencing token gets stale. */
  async #attempt(): Promise<void> {
    const { context, locks, request } = this.#parts;
    const options = { session: this.#session, signal: this.#stopSignal, label: request.options.label };
    const name = lockName(request, this.#partition);
    // The lock has a single name, so `held` is a `Held`, and not the `HeldLocks` of several.
    const callUnderLock = (): Promise<unknown> =>
      locks.run({ kind: 'lock', isTry: false, options }, name, (held) => this.#call(held as Held));
    try {
      await retryOutages(context, { subject: request.subject, signal: this.#stopSignal }, callUnderLock);
    } catch (error) {
      // A lost lock is not reported, because the callback has already learned of it through its signal.
      if (this.#stopSignal.aborted || isLockLoss(error)) this.#lastError = error;
      else this.#recordAndReport(error);
    }
  }

  /** Calls the callback while the lock is held. Reports it if it throws, returns early or is slow to stop. */
  async #call(held: Held): Promise<void> {
    const { context, request, callback } = this.#parts;
    const callbackSignal = held.signal;
    // `interrupt` aborts the callback's signal, and keeps the lock.
    const unsubscribe = onAbort(this.#stopSignal, () => held.interrupt(this.#stopSignal.reason));
    const cancelSlowStopReport = reportSlowStop(context.clock, callbackSignal, (error) => this.#recordAndReport(error));
    const message = (): PartitionTraceMessage => ({
      name: request.name,
      partition: this.#partition,
      token: held.token,
    });
    const work = (): unknown => callback(createContext(this.#partition, held));
    try {
      if (!callbackSignal.aborted) await trace(traces.partition, message, work);
      if (!callbackSignal.aborted) throw invalidArgument('the callback returned, but must run until its signal aborts');
    } catch (error) {
      if (!isAbortOf(callbackSignal, error)) this.#recordAndReport(error);
    } finally {
      unsubscribe();
      cancelSlowStopReport();
    }
  }

  #recordAndReport(error: unknown): void {
    this.#lastError = error;
    this.#parts.report(error, this.#partition);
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
