/**
 * The times of a cron expression in a time zone. croner parses the expression and finds the local times, and Temporal
 * turns them into instants. croner's own conversion skips or repeats some times when the clocks change.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { CronPattern, Cron as LocalCron } from 'croner';
import { invalidArgument } from '../errors.ts';

const mode = '5-or-6-parts';
/** Scheduled times are whole seconds. */
const stepMs = 1_000;
/** An expression without a time since 1970 has none at all. */
const firstMs = 0;

export class Cron {
  readonly expression: string;
  readonly timeZone: string;
  /** Takes and returns local times as if they were in UTC. */
  readonly #local: LocalCron;
  /** Such an expression describes an interval, which a change of the clocks must not interrupt. */
  readonly #matchesEveryHour: boolean;

  /** Calls `reject` with the mistake if an argument is invalid. */
  constructor(expression: string, timeZone: string, reject: (mistake: string) => never) {
    this.expression = expression.trim().replaceAll(/\s+/g, ' ');
    try {
      this.timeZone = new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone;
    } catch {
      reject(`the time zone ${JSON.stringify(timeZone)} is unknown; give a name such as Europe/Berlin or UTC`);
    }
    const quoted = JSON.stringify(expression);
    try {
      this.#matchesEveryHour = new CronPattern(this.expression, undefined, { mode }).hour.every(Boolean);
      this.#local = new LocalCron(this.expression, { mode, utcOffset: 0 });
    } catch (error) {
      const cause = (error as Error).message.replace(/^CronPattern: |\.$/g, '');
      // croner's message for a wrong number of fields offers a seventh.
      const detail = cause.includes('space separated parts') ? 'it needs five or six fields' : cause;
      reject(`${quoted} is not a cron expression, [second] minute hour day month weekday: ${detail}`);
    }
    if (this.#local.nextRun(new Date(firstMs)) === null) reject(`the cron expression ${quoted} matches no date`);
  }

  /**
   * The first scheduled time after `afterMs`. A local time that the clocks skip is scheduled for the end of the gap,
   * and one that they repeat for its first pass. An expression that matches every hour follows the clocks instead.
   */
  next(afterMs: number): number {
    // Each round searches from `fromMs`, inclusive, to the next change of the clocks.
    for (let fromMs = (Math.floor(afterMs / stepMs) + 1) * stepMs; ;) {
      const from = Temporal.Instant.fromEpochMilliseconds(fromMs).toZonedDateTimeISO(this.timeZone);
      const offsetMs = offsetMsOf(from);
      const timeMs = this.#firstLocalMs(this.#firstUnseenLocalMs(from)) - offsetMs;
      const change = from.getTimeZoneTransition('next');
      if (change === null || timeMs < change.epochMilliseconds) return Math.max(fromMs, timeMs);
      fromMs = change.epochMilliseconds;
    }
  }

  /** The last scheduled time up to `atMs`, inclusive. */
  latest(atMs: number): number {
    let [lowMs, highMs] = [atMs - stepMs, atMs];
    while (this.next(lowMs) > atMs) [lowMs, highMs] = [atMs - 2 * (atMs - lowMs), lowMs];
    while (highMs - lowMs > stepMs) {
      const middleMs = (lowMs + highMs) / 2;
      if (this.next(middleMs) > atMs) highMs = middleMs;
      else lowMs = middleMs;
    }
    return this.next(lowMs);
  }

  /** The local time at `from`; but the start of a gap that ends there, or the end of an hour that is being repeated. */
  #firstUnseenLocalMs(from: Temporal.ZonedDateTime): number {
    const localMs = from.epochMilliseconds + offsetMsOf(from);
    const change = this.#matchesEveryHour ? null : from.add({ nanoseconds: 1 }).getTimeZoneTransition('previous');
    if (change === null) return localMs;
    const reachedMs = change.epochMilliseconds + offsetMsOf(change.subtract({ nanoseconds: 1 }));
    return change.equals(from) ? reachedMs : Math.max(localMs, reachedMs);
  }

  #firstLocalMs(fromLocalMs: number): number {
    const found = this.#local.nextRun(new Date(fromLocalMs - stepMs));
    if (found !== null) return found.getTime();
    throw invalidArgument(`the cron expression "${this.expression}" has no further time; check the clocks`);
  }
}

function offsetMsOf({ offsetNanoseconds }: Temporal.ZonedDateTime): number {
  return offsetNanoseconds / 1e6;
}

/** This host's time zone if it differs from UTC within a year of `nowMs`. */
export function hostZoneUnlessUtc(nowMs: number): string | undefined {
  const now = Temporal.Instant.fromEpochMilliseconds(nowMs).toZonedDateTimeISO(Temporal.Now.timeZoneId());
  const changeMs = now.getTimeZoneTransition('next')?.epochMilliseconds ?? Number.POSITIVE_INFINITY;
  return now.offsetNanoseconds !== 0 || changeMs < now.add({ years: 1 }).epochMilliseconds ? now.timeZoneId : undefined;
}
