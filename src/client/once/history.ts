/**
 * Says whether an occurrence has been started. A time can be started by a schedule, by `once` under any spelling, or by
 * an operator, and each must see what the others did. The record has the latest time, the named occurrences, and the
 * earlier times as spans, so that a job which always succeeds needs one entry for all of them.
 * Invariants: F11 (an occurrence runs once), F14 (a scheduled time runs once).
 */
import { invalidArgument } from '../errors.ts';
import {
  type JobRecord,
  type JobRun,
  type NamedOccurrence,
  type PastTimes,
  parseTimeMs,
  type StartedOccurrence,
  type Timetable,
} from '../listing/jobs.ts';
import { Cron } from './cron.ts';
import type { JobState } from './job-keys.ts';
import { identityOf, type Occurrence } from './occurrences.ts';

/**
 * - `superseded`: a later period has been started, and this one is not known to have succeeded.
 * - `unknown`: it is a time that may have run, but the record cannot tell.
 */
export type OccurrenceState = 'new' | 'running' | 'succeeded' | 'failed' | 'superseded' | 'unknown';

/** The number of named occurrences, and of spans, that a record keeps. */
export const namedMax = 100;
const spansMax = 50;

/** A name of the job's latest time stands for that period. Any other is recorded by its name, and has no order. */
export function occurrenceNamed(name: string, { record }: JobState): Occurrence {
  const timeMs = parseTimeMs(name);
  return timeMs !== undefined && timeMs === record?.period?.startMs ? { name, startMs: timeMs } : { name };
}

/** Combines all that the job's keys say about it. A success is final, even if an operator has forced a further run. */
export function findStarted(
  { name, startMs }: Occurrence,
  { record, archived }: JobState,
): StartedOccurrence | undefined {
  const [identity, timeMs] = [identityOf(name), startMs ?? parseTimeMs(name)];
  const { period, past, named = [] } = record ?? {};
  const isSame = ({ occurrence }: NamedOccurrence): boolean => identityOf(occurrence) === identity;
  const runs = runsOf(record).map(({ occurrence, attempt, result }) => ({
    occurrence,
    attempt,
    succeeded: result === 'succeeded',
  }));
  const found: StartedOccurrence[] = [
    ...[...archived, ...named, ...runs].filter(isSame),
    ...(period !== undefined && period.startMs === timeMs ? [period] : []),
    ...(past?.spans.filter((span) => timeMs !== undefined && isInSpan(timeMs, span)) ?? []),
  ];
  if (found.length === 0) return undefined;
  return { attempt: Math.max(...found.map((each) => each.attempt)), succeeded: found.some((each) => each.succeeded) };
}

/** Latest first. */
export function runsOf(record: JobRecord | undefined): readonly JobRun[] {
  return record === undefined ? [] : [record.lastRun, ...record.earlier];
}

export function isRunOf({ occurrence }: JobRun, { name }: Occurrence): boolean {
  return identityOf(occurrence) === identityOf(name);
}

/** 0 if it has not been started. */
export function lastAttempt(occurrence: Occurrence, state: JobState): number {
  return findStarted(occurrence, state)?.attempt ?? 0;
}

export function stateOf(occurrence: Occurrence, state: JobState): OccurrenceState {
  const { startMs } = occurrence;
  const { lastRun, period } = state.record ?? {};
  const started = findStarted(occurrence, state);
  if (started?.succeeded === true) return 'succeeded';
  if (startMs !== undefined && period !== undefined && startMs < period.startMs) {
    return startMs === period.succeededMs ? 'succeeded' : 'superseded';
  }
  if (started === undefined) return isForgotten(occurrence, state) ? 'unknown' : 'new';
  return lastRun?.result === 'running' && isRunOf(lastRun, occurrence) ? 'running' : 'failed';
}

/** Whether a run of this time would be missing from the record. A job that only has names keeps all of them. */
function isForgotten({ name, startMs }: Occurrence, { record, scheduled, recoveredMs }: JobState): boolean {
  const timeMs = startMs ?? parseTimeMs(name);
  if (timeMs === undefined || (record?.period === undefined && scheduled === undefined)) return false;
  return timeMs <= Math.max(recoveredMs, pastOf(record).forgottenMs ?? Number.NEGATIVE_INFINITY);
}

/** A record of release 0.6.0 has no spans. */
function pastOf(record: JobRecord | undefined): PastTimes {
  return record?.past ?? { spans: [], forgottenMs: record?.period && record.period.startMs - 1 };
}

export function isInSpan(timeMs: number, span: PastTimes['spans'][number]): boolean {
  if (timeMs === span.fromMs || timeMs === span.toMs) return true;
  if (timeMs < span.fromMs || timeMs > span.toMs) return false;
  return nextMs('everyMs' in span ? span.everyMs : storedCron(span), timeMs - 1) === timeMs;
}

/** `times` is an expression, or the length of a period. */
function nextMs(times: Cron | number, afterMs: number): number {
  return typeof times === 'number' ? (Math.floor(afterMs / times) + 1) * times : times.next(afterMs);
}

/** Throws `invalid_argument`. */
export function storedCron({ cron, timeZone }: Extract<Timetable, { readonly cron: string }>): Cron {
  return Cron.of(cron, timeZone, (mistake) => {
    throw invalidArgument(`the job's stored schedule is invalid: ${mistake}; run "leasectl unschedule"`);
  });
}

/** The record's earlier times once a caller with `times` starts a later one. */
export function withLatestPeriod(record: JobRecord | undefined, times: Cron | number): PastTimes {
  const past = pastOf(record);
  if (record?.period === undefined) return past;
  const { startMs, attempt, succeeded } = record.period;
  const timetable =
    typeof times === 'number' ? { everyMs: times } : { cron: times.expression, timeZone: times.timeZone };
  const shared = { ...timetable, attempt, succeeded };
  const last = past.spans.at(-1);
  const continues =
    last !== undefined &&
    Object.entries(shared).every(([field, value]) => Reflect.get(last, field) === value) &&
    nextMs(times, last.toMs) === startMs;
  const spans = continues
    ? past.spans.with(-1, { ...last, toMs: startMs })
    : [...past.spans, { ...shared, fromMs: startMs, toMs: startMs }];
  return { spans: spans.slice(-spansMax), forgottenMs: spans.at(-spansMax - 1)?.toMs ?? past.forgottenMs };
}

/** Returns the list of named occurrences with this one as its latest, and the one that no longer fits. */
export function withNamed(
  named: JobRecord['named'],
  { occurrence, attempt }: JobRun,
  succeeded: boolean,
): { readonly named: JobRecord['named']; readonly evicted: NamedOccurrence | undefined } {
  const all = [...named.filter((each) => each.occurrence !== occurrence), { occurrence, attempt, succeeded }];
  const evicted = all.length > namedMax ? all.shift() : undefined;
  return { named: all, evicted };
}
