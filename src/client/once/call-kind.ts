/** What the three kinds of `client.once` call have in common. once.ts introduces the kinds. */
import type { Instant } from '../clock.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { JobState } from './job-keys.ts';
import type { RecordStore } from './record.ts';
import type { OnceParts, StartContext, Starter } from './start.ts';
import type { StartRequest } from './start-rule.ts';

/** One call, as its kind sees it. */
export interface Call {
  readonly parts: OnceParts;
  /** Names the job in messages. */
  readonly subject: string;
  readonly store: RecordStore;
  readonly starter: Starter;
  /** When the call was made. */
  readonly called: Instant;
  /** Returns the settings for the next request. */
  readonly settings: () => CallSettings;
}

/** The job's keys as one read has shown them, and the occurrence that the call is to run. */
export interface CallRead
  extends Pick<StartRequest, 'occurrence' | 'timing'>,
    Pick<StartContext, 'offsetMs' | 'jobTime'> {
  readonly state: JobState;
}

export interface CallKind {
  /** How long the call waits for another run, or through an outage, unless the caller gives a timeout. */
  readonly defaultTimeoutMs: number;
  read(): Promise<CallRead>;
}
