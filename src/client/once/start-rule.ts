/**
 * The one rule by which a run starts, for `client.once`, `client.schedule` and an operator. It has no clock and no I/O.
 * `decideStart` takes the job's keys and a request, and asks in this order:
 *
 * 1. Does the occurrence need a run? It does if it is new, or if this requester may repeat it (`mayRepeat`).
 * 2. Does a pause prevent the run?
 * 3. Is the job's lock free?
 *
 * It returns a reason to skip, or a `Start`. The caller then takes the job's lock, and `startTransaction` gives the
 * write that records the start. That write requires the keys to be as they were read. So of several callers that have
 * decided alike, only one runs the job.
 * Invariants: F11 (an occurrence runs once), F14 (a scheduled time runs once), F17 (a pause holds).
 */
import { invalidArgument } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import { activePause } from '../listing/job-status.ts';
import { type JobRecord, type JobRun, parseTimeMs, type ScheduleValue } from '../listing/jobs.ts';
import type { Cron } from './cron.ts';
import { advancedByCall, agreementMsOf, hasExpression, withPosition } from './due.ts';
import { isRunOf, lastAttempt, type OccurrenceState, stateOf, storedCron } from './history.ts';
import { type Change, combine, type JobKeys, type JobState } from './job-keys.ts';
import { nextRecord, type Stamp, type Timing } from './next-record.ts';
import { type Occurrence, occurrenceAt, toleranceMs } from './occurrences.ts';
import { isInPause } from './pauses.ts';
import type { Skipped } from './result.ts';

/** Who wants the run. An operator's `attempt` is the one that was requested, which may have started since. */
export type Requester =
  | { readonly type: 'once'; readonly retry: boolean }
  | { readonly type: 'schedule'; readonly attempts: number; readonly catchUpMs: number | undefined }
  | { readonly type: 'operator'; readonly force: boolean; readonly attempt?: number };

export interface StartRequest {
  /** Names the job in messages. */
  readonly subject: string;
  readonly requester: Requester;
  readonly occurrence: Occurrence;
  readonly timing: Timing;
  /** The cluster's time. */
  readonly nowMs: number;
  /** The caller has recorded the job's last start, and then could not run the job (start.ts). */
  readonly isOwnStart: boolean;
}

export interface Start {
  readonly type: 'start';
  readonly state: JobState;
  readonly request: StartRequest;
  readonly attempt: number;
  /** It takes the place of the caller's own start of the same attempt. */
  readonly isResumed: boolean;
  /** A new value for the schedule's key, which is stored together with the start. */
  readonly scheduleValue: ScheduleValue | undefined;
}

export interface Skip {
  readonly type: 'skip';
  readonly reason: Skipped['reason'];
  /** Whether the same request may start a run once the job's lock is free. */
  readonly mayStartLater: boolean;
  /** A new value for the schedule's key, which the caller stores although nothing runs. */
  readonly scheduleValue?: ScheduleValue | undefined;
}

/** The process that holds the job's lock for a start. */
export interface Runner extends Pick<JobRun, 'token' | 'host' | 'pid' | 'label' | 'startedAt'> {
  /** The condition that it still holds the lock. */
  readonly guard: Guard;
  /** Only with `every`. */
  readonly stamp?: Stamp | undefined;
}

/** A job that has started no period for this long no longer runs by `every`. */
const periodAgeMsMax = 86_400_000;

/** Throws `invalid_argument` if a call of `once` would cost the job another run. */
export function decideStart(state: JobState, request: StartRequest): Start | Skip {
  const { requester, occurrence } = request;
  const isResumed = request.isOwnStart && state.record !== undefined && isRunOf(state.record.lastRun, occurrence);
  const status = isResumed ? 'new' : stateOf(occurrence, state);
  const attemptsMade = status === 'new' && !isResumed ? 0 : lastAttempt(occurrence, state);
  // A run in progress may yet fail, so whoever would repeat a failure waits for its result.
  const isWanted = status === 'new' || mayRepeat(requester, status === 'running' ? 'failed' : status, attemptsMade);
  if (status !== 'new' && (status === 'running' || !isWanted)) {
    return { type: 'skip', reason: status, mayStartLater: isWanted, scheduleValue: afterSkip(state, request, status) };
  }
  rejectFutureBackfill(state, request);
  if (isPaused(state, request)) return { type: 'skip', reason: 'paused', mayStartLater: false };
  if (state.isLocked) return { type: 'skip', reason: 'busy', mayStartLater: true };
  const requested = requester.type === 'operator' ? requester.attempt : undefined;
  const attempt = requested ?? attemptsMade + (isResumed ? 0 : 1);
  return { type: 'start', state, request, attempt, isResumed, scheduleValue: afterStart(state, request) };
}

/** Returns the write that records the start, the record that it puts, and whether it adds a key to the archive. */
export function startTransaction(
  keys: JobKeys,
  { state, request: { occurrence, timing }, attempt, isResumed, scheduleValue }: Start,
  { token, host, pid, label, startedAt, guard, stamp }: Runner,
): { readonly change: Change; readonly record: JobRecord; readonly archives: boolean } {
  const started = { occurrence: occurrence.name, attempt, result: 'running', error: undefined } as const;
  const run = { ...started, token, host, pid, label, startedAt, duration: undefined };
  const { record, evicted } = nextRecord({ state, occurrence, timing, run, stamp, replacesLastRun: isResumed });
  const change = combine(
    keys.scheduleChange(scheduleValue, state),
    keys.recordChange(record, state.modRevision),
    { compare: guard.compare, success: [] },
    ...(evicted === undefined ? [] : [keys.archiveChange(evicted, startedAt)]),
  );
  return { change, record, archives: evicted !== undefined };
}

/** Whether the requester starts an occurrence that has been started before, or may have been. */
function mayRepeat(requester: Requester, status: OccurrenceState, attemptsMade: number): boolean {
  const isUnfinished = status === 'failed' || status === 'unknown';
  switch (requester.type) {
    case 'once':
      return requester.retry && isUnfinished;
    case 'schedule':
      // A time that is unknown may have had an attempt.
      return isUnfinished && Math.max(1, attemptsMade) < requester.attempts;
    case 'operator':
      return (status === 'failed' || requester.force) && attemptsMade < (requester.attempt ?? Number.POSITIVE_INFINITY);
  }
}

function isPaused(state: JobState, request: StartRequest): boolean {
  const { requester, occurrence, timing, nowMs } = request;
  if (requester.type === 'operator') return false;
  const pause = activePause(state.pauses, nowMs);
  // Even after a pause has ended, a late call does not run a scheduled time that lay within it.
  if (pause === undefined) return timing.type === 'cron' && isInPause(occurrence.startMs as number, state.pauses);
  // A backfill runs during a pause. No period starts meanwhile, so the job is judged as of the start of the pause.
  return !isBackfill(state, request, pause.fromMs);
}

/**
 * The name that a call of `once` gives may be a time. If the job also runs by `cron` or `every` at `atMs`, its regular
 * calls name nothing, so such a call is a *backfill*: an extra call to make up that time. For any other job, it may be
 * the regular call (docs/decisions/0075).
 */
function isBackfill({ scheduled, record }: JobState, request: StartRequest, atMs: number): boolean {
  const { requester, timing, occurrence } = request;
  if (requester.type !== 'once' || timing.type !== 'named' || parseTimeMs(occurrence.name) === undefined) return false;
  return scheduled !== undefined || (record?.period?.startMs ?? 0) > atMs - periodAgeMsMax;
}

/**
 * A backfill with a mistyped date could record a future time as run, and the job would skip that time when it comes.
 * So a backfill must name a past time, within the tolerance for clocks.
 */
function rejectFutureBackfill(state: JobState, request: StartRequest): void {
  const [{ scheduled }, { subject, occurrence, nowMs }] = [state, request];
  if (!isBackfill(state, request, nowMs)) return;
  const earlyMs = scheduled ? agreementMsOf(storedCron(scheduled), nowMs) : toleranceMs(Number.POSITIVE_INFINITY);
  if ((parseTimeMs(occurrence.name) as number) <= nowMs + earlyMs) return;
  const remedy = `it is now ${occurrenceAt(nowMs).name}; give a past time, or a name that is no time`;
  throw invalidArgument(`${occurrence.name} lies in the future of ${subject}: ${remedy}`);
}

/** A start removes the operator's request that it fulfills, or else advances the schedule past its time. */
function afterStart(
  state: JobState,
  { subject, requester, occurrence, timing }: StartRequest,
): ScheduleValue | undefined {
  if (requester.type === 'operator') return { scheduled: state.scheduled, pauses: state.pauses, request: undefined };
  if (timing.type !== 'cron') return undefined;
  const timeMs = occurrence.startMs as number;
  if (requester.type === 'once') return advancedByCall(subject, state, timing.cron, timeMs, 'started');
  const isFurtherAttempt = timeMs === state.record?.period?.startMs;
  return isFurtherAttempt ? undefined : withPosition(state, timing.cron, timeMs, { catchUpMs: requester.catchUpMs });
}

/**
 * A backfill may have started the time of a call of `once`, or a recovery may have left it `unknown`. The stored
 * schedule then still expects the time, and the job would become overdue. So the schedule is advanced.
 */
function afterSkip(state: JobState, request: StartRequest, status: OccurrenceState): ScheduleValue | undefined {
  const { subject, requester, occurrence, timing } = request;
  if (requester.type !== 'once' || timing.type !== 'cron' || status === 'superseded') return undefined;
  const timeMs = occurrence.startMs as number;
  if (!expects(state, timing.cron, timeMs)) return undefined;
  return advancedByCall(subject, state, timing.cron, timeMs, status === 'unknown' ? 'givenUp' : 'started');
}

function expects({ scheduled }: JobState, cron: Cron, timeMs: number): boolean {
  return scheduled !== undefined && hasExpression(scheduled, cron) && scheduled.nextMs <= timeMs;
}
