/** What the three kinds of `client.once` call have in common. once.ts introduces the kinds. */
import type { Instant } from '../clock.ts';
import type { JobRecord } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { OccurrenceState } from './history.ts';
import type { Occurrence } from './occurrences.ts';
import type { JobState, RecordStore } from './record.ts';
import type { OnceParts, Starter, StartRequest } from './start.ts';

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
export interface CallState extends JobState {
  readonly occurrence: Occurrence;
}

/** The steps of a call that depend on its kind, in the order in which they are taken. */
export interface CallKind {
  /** How long the call waits for another run, or through an outage, unless the caller gives a timeout. */
  readonly defaultTimeoutMs: number;
  read(): Promise<CallState>;
  /** With `cron`, stops the cluster from expecting a time that is skipped because it was or may have been started. */
  advanceSchedule?(state: CallState, reason: OccurrenceState): Promise<void>;
  /** With `occurrence`, throws `invalid_argument` if that names a future time of a job that has regular times. */
  rejectFutureBackfill?(state: CallState): void;
  /** Whether an operator's pause prevents the run. */
  isPaused(state: CallState): boolean;
  startRequest(state: CallState): StartRequest;
  /** With `every` on etcd, revokes the leases that timed earlier runs than that of `record`. Never rejects. */
  revokeOldLeases?(record: JobRecord): Promise<void> | undefined;
}
