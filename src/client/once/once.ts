/**
 * Implements `client.once`, which runs a job unless another call has run it for the same *occurrence*. There are three
 * kinds of call, which differ in how they find their occurrence (`CallKind`):
 *
 * - `every: '1h'` (every-call.ts): the period in which the call was made, such as the hour from 03:00.
 * - `cron: '30 2 * * *'` (cron-call.ts): the expression's latest time, such as 02:30 today.
 * - `occurrence: '2027-01-04'` (named-call.ts): that name.
 *
 * All kinds take these steps (`#attempt`). Each adds one of its own, which is an optional method of `CallKind`.
 *
 * 1. Read the job's keys (../listing/jobs.ts), whose record shows which occurrences have been started.
 * 2. Skip if this occurrence is one of them, or if an operator has paused the job.
 * 3. Take the job's lock, and record the start on condition that the keys are unchanged (start.ts). If the lock is not
 *    free or the keys have changed, sleep and go back to step 1, until the timeout (wait-budget.ts).
 * 4. Run the job, record its result and release the lock (run.ts).
 *
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped), F12 (runs do not overlap).
 */

import { withAnySignal } from '../abort.ts';
import { pollDelayMs } from '../backoff.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import { channels } from '../diagnostics.ts';
import { invalidArgument, LeaseError, withFlags } from '../errors.ts';
import { escapeControls } from '../listing/escape.ts';
import { formatIdentity } from '../listing/identity.ts';
import { callbackGraceMs } from '../lock/own-lock-waits.ts';
import { recordRetry } from '../refusals.ts';
import type { CallSettings } from '../transport/calls.ts';
import { warn } from '../warnings.ts';
import type { Call, CallKind, CallState } from './call-kind.ts';
import { CronCall } from './cron-call.ts';
import { EveryCall } from './every-call.ts';
import { isRunOf, stateOf } from './history.ts';
import { NamedCall } from './named-call.ts';
import type { Job, OnceKind, OnceRequest } from './options.ts';
import { RecordStore } from './record.ts';
import type { OnceResult, Skipped } from './result.ts';
import { isInOwnRun, type Started, StartedRun } from './run.ts';
import { type OnceParts, Starter } from './start.ts';
import { WaitBudget } from './wait-budget.ts';

/** An attempt that has failed with an error that may pass. */
interface Outage {
  readonly error: LeaseError;
}

/** One call of `client.once`. */
export class OnceCall {
  readonly #parts: OnceParts;
  readonly #request: OnceRequest;
  readonly #store: RecordStore;
  readonly #starter: Starter;
  readonly #called: Instant;
  readonly #kind: CallKind;
  readonly #budget: WaitBudget;

  constructor(parts: OnceParts, request: OnceRequest) {
    this.#parts = parts;
    this.#request = request;
    this.#store = new RecordStore(parts.context, request.name);
    this.#starter = new Starter(parts, request, this.#store);
    this.#called = readClocks(parts.context.clock);
    this.#kind = createKind(request.kind, {
      parts,
      subject: request.subject,
      store: this.#store,
      starter: this.#starter,
      called: this.#called,
      settings: () => this.#settings(),
    });
    this.#budget = new WaitBudget(parts.context, this.#called, request.timeoutMs, this.#kind.defaultTimeoutMs);
  }

  async run<T>(job: Job<T>): Promise<OnceResult<T>> {
    const outcome = await this.#startOrSkip();
    if (isSkipped(outcome)) {
      if (channels.jobSkip.hasSubscribers) channels.jobSkip.publish({ name: this.#request.name, ...outcome });
      return outcome;
    }
    const cleanup = this.#kind.revokeOldLeases?.(outcome.record);
    const run = new StartedRun(this.#parts.context, this.#request, this.#store, outcome);
    // The schedules of a client that is running jobs let other instances go first (turns.ts).
    this.#parts.load.count++;
    try {
      return { ran: true, occurrence: outcome.record.lastRun.occurrence, value: await run.run(job) };
    } finally {
      this.#parts.load.count--;
      await cleanup;
    }
  }

  /** Repeats `#attempt`, also through outages, until it has a final result or the timeout has passed. */
  async #startOrSkip(): Promise<Started | Skipped> {
    const { context } = this.#parts;
    const signals = [this.#request.options.signal, context.closed];
    let previous: Skipped | Outage | undefined;
    for (let polls = 0; ; polls++) {
      const outcome = await this.#attempt().catch((error) => this.#toOutage(error));
      if (isStarted(outcome)) return outcome;
      if (isSkipped(outcome)) {
        // The default timeout does not run out while this call's own occurrence is running.
        if (outcome.reason === 'running') this.#budget.restartIfDefault();
        if (!this.#shouldWait(outcome)) return outcome;
        this.#rejectOwnWait();
      } else if (this.#budget.isOver()) {
        // If the previous attempt reached the cluster, this one was only cut short by the timeout.
        if (previous !== undefined && isSkipped(previous)) return previous;
        throw this.#notRunError(outcome.error);
      } else {
        this.#reportOutage(outcome, polls);
      }
      previous = outcome;
      const sleepMs = this.#budget.limitSleepMs(pollDelayMs(context.clock, polls));
      await withAnySignal(signals, (either) => sleep(context.clock, sleepMs, either));
    }
  }

  /** Takes steps 1 to 3 once. A `Skipped` is the call's result unless `#shouldWait` calls for another attempt. */
  async #attempt(): Promise<Started | Skipped> {
    const kind = this.#kind;
    const state = await kind.read();
    // An earlier attempt may have recorded the start and then lost the lock, before it ran the job. The occurrence is
    // then still new for this call.
    const status = this.#starter.isOwnStart(state) ? 'new' : stateOf(state.occurrence, state);
    const repeats = this.#request.options.retry === true && (status === 'failed' || status === 'unknown');
    if (status !== 'new' && !repeats) {
      await kind.advanceSchedule?.(state, status);
      return this.#skip(status, state);
    }
    kind.rejectFutureBackfill?.(state);
    if (kind.isPaused(state)) return this.#skip('paused', state);
    if (state.isLocked) return this.#skip('busy', state);
    const started = await this.#starter.start(kind.startRequest(state), () => this.#settings());
    return started ?? this.#skip('busy', state);
  }

  /** A call waits for the job's lock. With `retry`, it also waits for a run of its own occurrence, which may fail. */
  #shouldWait({ reason, lastRun }: Skipped): boolean {
    const { options } = this.#request;
    const mayChange = reason === 'busy' || (reason === 'running' && options.retry === true);
    if (!mayChange) return false;
    if (!this.#budget.isOver()) return true;
    // If the lock is held and no run is recorded, another call may be about to record the start of this occurrence.
    // The result `busy` would hide that the occurrence runs.
    const mayBeStarting = reason === 'busy' && lastRun?.result !== 'running';
    return mayBeStarting && this.#budget.allowsBriefWaitForOtherStart();
  }

  /**
   * A call from within the job's own run waits for the end of that run, which never comes if the run awaits the call.
   * So it is rejected if the run is still going after `callbackGraceMs`.
   */
  #rejectOwnWait(): void {
    const { context } = this.#parts;
    const { name, subject } = this.#request;
    if (elapsedMs(context.clock, this.#called) < callbackGraceMs) return;
    if (isInOwnRun(context, name)) {
      throw invalidArgument(`${subject} was called by its own run, for whose end it would wait; call it after the run`);
    }
  }

  /** Throws the error unless another attempt may succeed. */
  #toOutage(error: unknown): Outage {
    if (!(error instanceof LeaseError)) throw error;
    if (!error.retryable) throw this.#notRunError(error);
    return { error };
  }

  /** The job has not run, even if the request that failed may have been applied. */
  #notRunError(error: LeaseError): LeaseError {
    return this.#store.explain(this.#request.subject, withFlags(error, { mayHaveApplied: false }));
  }

  #reportOutage({ error }: Outage, polls: number): void {
    const { subject } = this.#request;
    recordRetry(this.#parts.context, subject, error);
    if (polls === 0 && this.#budget.isLimitedUntilClusterReached()) {
      warn(`${subject} has not reached the cluster, and keeps trying for up to a minute: ${error.message}`);
    }
  }

  #settings(): CallSettings {
    return { signal: this.#request.options.signal, timeout: this.#budget.requestTimeoutMs() };
  }

  #skip(reason: Skipped['reason'], { occurrence, record, scheduled }: CallState): Skipped {
    const by = scheduled === undefined ? '' : ` by ${JSON.stringify(scheduled.cron)} in ${scheduled.timeZone}`;
    const lastRun = record?.lastRun;
    const where = lastRun === undefined ? '' : ` on ${formatIdentity(lastRun)}`;
    const whereIfSame = lastRun !== undefined && isRunOf(lastRun, occurrence) ? where : '';
    const text = {
      succeeded: `it has already succeeded${whereIfSame}`,
      failed: `it has already failed or crashed${whereIfSame}, and retry is not set`,
      running: `it is running${where}`,
      superseded: `a later period, ${new Date(record?.period?.startMs ?? 0).toISOString()}, has been started${by}`,
      busy: lastRun?.result === 'running' ? `${lastRun.occurrence} is still running${where}` : 'its lock is held',
      paused: 'it is paused, or was at that time',
      unknown: 'it may have run, but a recovery or its age has removed that from the record, and retry is not set',
    }[reason];
    const message = escapeControls(`${this.#request.subject} did not run for ${occurrence.name}: ${text}`);
    return { ran: false, occurrence: occurrence.name, reason, message, lastRun };
  }
}

function createKind(kind: OnceKind, call: Call): CallKind {
  if (kind.type === 'every') return new EveryCall(call, kind.everyMs);
  return kind.type === 'cron' ? new CronCall(call, kind.cron) : new NamedCall(call, kind.name);
}

function isStarted(outcome: Started | Skipped | Outage): outcome is Started {
  return 'held' in outcome;
}

function isSkipped(outcome: Started | Skipped | Outage): outcome is Skipped {
  return 'ran' in outcome;
}
