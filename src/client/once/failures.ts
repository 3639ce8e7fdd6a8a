/** Finds the occurrences of a job that have failed or crashed, and have not succeeded since. */
import { type JobRecord, type NamedOccurrence, type PastTimes, parseTimeMs } from '../listing/jobs.ts';
import { isInSpan, namedMax, storedCron } from './history.ts';
import { identityOf, occurrenceAt } from './occurrences.ts';

export interface FailureLimits {
  /** Leaves out earlier times, and all names that are no times. */
  readonly sinceMs?: number | undefined;
  readonly countMax?: number | undefined;
}

/**
 * A time that has failed stays so among the record's spans, and its repetition is recorded by its name. That name may
 * have moved to the archive. Returns the first and last name to look for there, or undefined if there can be none.
 */
export function archivedRepeats({ named, period, past }: JobRecord): readonly [string, string] | undefined {
  const oldestMs = past?.spans.find(({ succeeded }) => !succeeded)?.fromMs;
  if (named.length < namedMax || oldestMs === undefined || period === undefined) return undefined;
  return [occurrenceAt(oldestMs).name, occurrenceAt(period.startMs).name];
}

/** Returns the times, latest first, and then the other names. An occurrence that is running is left out. */
export function listFailures(
  { lastRun, period, past, named }: JobRecord,
  archived: readonly NamedOccurrence[],
  { sinceMs, countMax = Number.POSITIVE_INFINITY }: FailureLimits,
): readonly string[] {
  const latest = period === undefined ? [] : [{ ...period, occurrence: occurrenceAt(period.startMs).name }];
  const entries = [...archived, ...named, ...latest].reverse();
  const excluded = new Set(
    entries.filter(({ succeeded }) => succeeded).map(({ occurrence }) => identityOf(occurrence)),
  );
  if (lastRun.result === 'running') excluded.add(identityOf(lastRun.occurrence));
  const failures = new Set<string>();
  const add = (name: string): void => void (excluded.has(name) || failures.add(name));
  // A span may have millions of times, so they are only followed as far as they are needed.
  for (const timeMs of failedTimes(past)) {
    if (timeMs < (sinceMs ?? 0) || failures.size >= countMax) break;
    add(occurrenceAt(timeMs).name);
  }
  // A forced run of a time may have failed after its success, which the spans then have.
  for (const { occurrence } of entries) if (!hasSucceededInSpan(past, occurrence)) add(identityOf(occurrence));
  const { times = [], names = [] } = Object.groupBy(failures, (name) =>
    parseTimeMs(name) === undefined ? 'names' : 'times',
  );
  const recentTimes = times.filter((name) => Date.parse(name) >= (sinceMs ?? Number.NEGATIVE_INFINITY));
  return [...recentTimes.sort().reverse(), ...(sinceMs === undefined ? names : [])].slice(0, countMax);
}

/** Latest first. */
function* failedTimes(past: PastTimes | undefined): Generator<number, void, undefined> {
  for (const span of past?.spans.toReversed() ?? []) {
    if (span.succeeded) continue;
    for (let timeMs = span.toMs; timeMs > span.fromMs;) {
      yield timeMs;
      timeMs = 'everyMs' in span ? timeMs - span.everyMs : storedCron(span).latest(timeMs - 1);
    }
    yield span.fromMs;
  }
}

function hasSucceededInSpan(past: PastTimes | undefined, name: string): boolean {
  const timeMs = parseTimeMs(name);
  return timeMs !== undefined && past?.spans.some((span) => span.succeeded && isInSpan(timeMs, span)) === true;
}
