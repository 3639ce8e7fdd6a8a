/**
 * Implements `client.once`, which runs a job unless another call has run it for the same *occurrence*. There are three
 * kinds of call, which differ in how they find their occurrence (`CallKind`):
 *
 * - `every: '1h'` (every-call.ts): the period in which the call was made, such as the hour from 03:00.
 * - `cron: '30 2 * * *'` (cron-call.ts): the expression's latest time, such as 02:30 today.
 * - `occurrence: '2027-01-04'`: that name.
 *
 * All kinds take these steps (`#attempt`):
 *
 * 1. Read the job's keys (../listing/jobs.ts), whose record shows which occurrences have been started.
 * 2. Decide whether to start a run or to skip it (start-rule.ts).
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
import { clusterTimeMs } from '../listing/jobs.ts';
import { callbackGraceMs } from '../lock/own-lock-waits.ts';
import { recordRetry } from '../refusals.ts';
import type { CallSettings } from '../transport/calls.ts';
import { warn } from '../warnings.ts';
import type { Call, CallKind, CallRead } from './call-kind.ts';
import { CronCall } from './cron-call.ts';
import { EveryCall } from './every-call.ts';
import { isRunOf, occurrenceNamed } from './history.ts';
import type { JobTime } from './job-time.ts';
import type { Job, OnceKind, OnceRequest } from './options.ts';
import { RecordStore } from './record.ts';
import type { OnceResult, Skipped } from './result.ts';
import { isInOwnRun, type Started, StartedRun } from './run.ts';
import { type OnceParts, Starter } from './start.ts';
import { decideStart } from './start-rule.ts';
import { WaitBudget } from './wait-budget.ts';

/** An attempt that has failed with an error that may pass. */
interface Outage {
  readonly error: LeaseError;
}

/** An attempt that has started no run. */
interface Refusal {
  readonly skipped: Skipped;
  readonly mayStartLater: boolean;
}

const namedTimeoutMs = 3_600_000;

/** One call of `client.once`. */
export class OnceCall {
  readonly #parts: OnceParts;
  readonly #request: OnceRequest;
  readonly #store: RecordStore;
  readonly #starter: Starter;
  readonly #called: Instant;
  readonly #kind: CallKind;
  readonly #budget: WaitBudget;
  /** With `every`, the job's time as of the last read. */
  #jobTime: JobTime | undefined;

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
    if (!isStarted(outcome)) {
      if (channels.jobSkip.hasSubscribers) channels.jobSkip.publish({ name: this.#request.name, ...outcome });
      return outcome;
    }
    // On etcd, the leases that timed earlier runs are no longer needed.
    const cleanup = this.#jobTime?.revokeLeases?.((lease) => lease !== outcome.record.period?.lease);
    const run = new StartedRun(this.#parts.context, this.#request, this.#store, outcome);
    try {
      // The schedules of a client that is running jobs let other instances go first (turns.ts).
      using _load = this.#parts.turns.addLoad();
      return { ran: true, occurrence: outcome.record.lastRun.occurrence, value: await run.run(job) };
    } finally {
      await cleanup;
    }
  }

  /** Repeats `#attempt`, also through outages, until it has a final result or the timeout has passed. */
  async #startOrSkip(): Promise<Started | Skipped> {
    const { context } = this.#parts;
    const signals = [this.#request.options.signal, context.closed];
    let previous: Refusal | Outage | undefined;
    for (let polls = 0; ; polls++) {
      const outcome = await this.#attempt().catch((error) => this.#toOutage(error));
      if (isStarted(outcome)) return outcome;
      if ('skipped' in outcome) {
        // The default timeout does not run out while this call's own occurrence is running.
        if (outcome.skipped.reason === 'running') this.#budget.restartIfDefault();
        if (!this.#shouldWait(outcome)) return outcome.skipped;
        this.#rejectOwnWait();
      } else if (this.#budget.isOver()) {
        // If the previous attempt reached the cluster, this one was only cut short by the timeout.
        if (previous !== undefined && 'skipped' in previous) return previous.skipped;
        throw this.#notRunError(outcome.error);
      } else {
        this.#reportOutage(outcome, polls);
      }
      previous = outcome;
      const sleepMs = this.#budget.limitSleepMs(pollDelayMs(context.clock, polls));
      await withAnySignal(signals, (either) => sleep(context.clock, sleepMs, either));
    }
  }

  /** Takes steps 1 to 3 once. */
  async #attempt(): Promise<Started | Refusal> {
    const { subject, options } = this.#request;
    const read = await this.#kind.read();
    const { state, occurrence, timing, offsetMs, jobTime } = read;
    this.#jobTime = jobTime;
    const decision = decideStart(state, {
      subject,
      requester: { type: 'once', retry: options.retry === true },
      occurrence,
      timing,
      nowMs: Math.floor(clusterTimeMs(state.clocksMs, this.#parts.context.clock.wallMs())),
      isOwnStart: this.#starter.isOwnStart(state),
    });
    if (decision.type === 'skip') {
      const { reason, mayStartLater, scheduleValue } = decision;
      if (scheduleValue !== undefined) await this.#store.writeSchedule(scheduleValue, state, this.#settings());
      return { skipped: this.#describeSkip(reason, read), mayStartLater };
    }
    const started = await this.#starter.start(decision, { offsetMs, jobTime, settings: () => this.#settings() });
    return started ?? { skipped: this.#describeSkip('busy', read), mayStartLater: true };
  }

  /** A call waits for the job's lock. With `retry`, it also waits for a run of its own occurrence, which may fail. */
  #shouldWait({ skipped: { reason, lastRun }, mayStartLater }: Refusal): boolean {
    if (!mayStartLater) return false;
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

  #describeSkip(reason: Skipped['reason'], { occurrence, state: { record, scheduled } }: CallRead): Skipped {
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
  if (kind.type === 'cron') return new CronCall(call, kind.cron);
  return {
    defaultTimeoutMs: namedTimeoutMs,
    async read(): Promise<CallRead> {
      const state = await call.store.read(call.settings(), kind.name);
      const { clock } = call.parts.context;
      // The start's time decides when an archived name is forgotten, so a wrong clock must not give it.
      const offsetMs = Math.round(clusterTimeMs(state.clocksMs, clock.wallMs()) - clock.wallMs());
      return { state, occurrence: occurrenceNamed(kind.name, state), timing: { type: 'named' }, offsetMs };
    },
  };
}

function isStarted(outcome: Started | Skipped | Refusal | Outage): outcome is Started {
  return 'held' in outcome;
}
