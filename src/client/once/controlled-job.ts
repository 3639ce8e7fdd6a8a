/** Reads a job's keys for the methods of `client.job` (control.ts), and paces their polls. */
import { administrativeKey, type JobAct } from '../../proto/administrative.ts';
import { withAnySignal } from '../abort.ts';
import { pollDelayMs } from '../backoff.ts';
import { sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { LeaseError } from '../errors.ts';
import { type JobInfo, toJobInfo } from '../listing/job-status.ts';
import { clusterTimeMs } from '../listing/jobs.ts';
import { retryOutages } from '../retry-outages.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { JobState } from './job-keys.ts';
import { occurrenceAt } from './occurrences.ts';
import { RecordStore } from './record.ts';

/** The job's keys, and the cluster's time. */
export interface Read extends JobState {
  readonly nowMs: number;
}

const pollMsMax = 500;

export class ControlledJob {
  readonly context: ClientContext;
  /** Names the job in messages. */
  readonly subject: string;
  readonly store: RecordStore;
  readonly #name: string;

  constructor(context: ClientContext, name: string) {
    this.context = context;
    this.subject = `job ${JSON.stringify(name)}`;
    this.store = new RecordStore(context, name);
    this.#name = name;
  }

  async read(settings: CallSettings, occurrence?: string): Promise<Read> {
    const state = await this.store.read(settings, occurrence).catch((error) => {
      throw this.store.explain(this.subject, error);
    });
    return { ...state, nowMs: Math.floor(clusterTimeMs(state.clocksMs, this.context.clock.wallMs())) };
  }

  async readExisting(settings: CallSettings): Promise<Read> {
    const state = await this.read(settings);
    if (exists(state)) return state;
    throw new LeaseError('key_not_found', `${this.subject} has neither a schedule nor a run; see "leasectl jobs"`);
  }

  infoOf(state: Read): JobInfo {
    return toJobInfo({ namespace: '', name: this.#name }, state.record, state);
  }

  /** Repeats `action` through outages. Once `signal` has aborted, it is still called, but not repeated. */
  retry<T>(action: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const { context, subject } = this;
    return withAnySignal([signal, context.closed], (either) =>
      retryOutages(context, { subject, signal: either }, action),
    );
  }

  async sleepUnlessAborted(polls: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock, closed } = this.context;
    const delayMs = Math.min(pollMsMax, pollDelayMs(clock, polls));
    await withAnySignal([signal, closed], (either) => sleep(clock, delayMs, either));
  }
}

export function exists({ record, scheduleRevision }: JobState): boolean {
  return record !== undefined || scheduleRevision !== 0n;
}

/** By this request metadata, a member recognizes a write as an operator's action. */
export function operatorMetadata(act: JobAct): Readonly<Record<string, string>> {
  return { [administrativeKey]: act };
}

/** Formats a time like `2027-01-05T01:30:00.000Z`, which is also the name of its occurrence. */
export function iso(ms: number): string {
  return occurrenceAt(ms).name;
}
