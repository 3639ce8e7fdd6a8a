/**
 * The times of a cron expression in a time zone. croner parses the expression and finds the local times, and this file
 * turns them into instants. croner's own conversion skips or repeats some times when the clocks change.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { CronPattern, Cron as LocalCron } from 'croner';
import { invalidArgument } from '../errors.ts';
import { describeDialect, placeOf } from './cron-dialects.ts';
import { TimeZone } from './time-zone.ts';

const mode = '5-or-6-parts';
/** Scheduled times are whole seconds. */
const stepMs = 1_000;
/** An expression without a time since 1970 has none at all. */
const firstMs = 0;
/** No change of the clocks is larger, and no two are closer. */
const dayMs = 86_400_000;

/** A parsed expression takes 3 kB, and its times are slow to find, so schedules with the same one share it. */
const shared = new Map<string, Cron>();
const sharedMax = 1_024;
/** A schedule asks again and again for the times around the present. */
const knownMax = 4;

/** Reads what a user gives. Calls `reject` with the mistake if it is invalid, or may mean other times to its author. */
export function parseCron(expression: string, timeZone: string, reject: (mistake: string) => never): Cron {
  const dialect = describeDialect(withSingleSpaces(expression));
  if (dialect !== undefined) reject(`the cron expression ${JSON.stringify(expression)} ${dialect}`);
  // Intl accepts some abbreviations, and takes BST for Dhaka.
  if (/^(?!GMT|UCT)[a-z]{2,3}T$/i.test(timeZone)) {
    const quoted = JSON.stringify(timeZone);
    reject(
      `the time zone ${quoted} is an abbreviation, which places share; give a name such as ${placeOf(timeZone)} or UTC`,
    );
  }
  return Cron.of(expression, timeZone, reject);
}

export class Cron {
  readonly expression: string;
  readonly zone: TimeZone;
  /** Takes and returns local times as if they were in UTC. */
  readonly #local: LocalCron;
  /** Such an expression describes an interval, which a change of the clocks must not interrupt. */
  readonly #matchesEveryHour: boolean;
  /** The latest results of `next`, which is `nextMs` for every time from `fromMs` and before `nextMs`. */
  #known: readonly { readonly fromMs: number; readonly nextMs: number }[] = [];

  /** Like the constructor, but may return an object that others use too. */
  static of(expression: string, timeZone: string, reject: (mistake: string) => never): Cron {
    if (shared.size >= sharedMax) shared.clear();
    return shared.getOrInsertComputed(`${timeZone}\n${expression}`, () => new Cron(expression, timeZone, reject));
  }

  /** Also reads a stored expression that `parseCron` refuses. Calls `reject` with the mistake if one is invalid. */
  constructor(expression: string, timeZone: string, reject: (mistake: string) => never) {
    this.expression = withSingleSpaces(expression);
    try {
      this.zone = TimeZone.of(timeZone);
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
      const detail = /space separated parts|requires exactly/.test(cause) ? 'it needs five or six fields' : cause;
      reject(`${quoted} is not a cron expression, [second] minute hour day month weekday: ${detail}`);
    }
    if (this.#local.nextRun(new Date(firstMs)) === null) reject(`the cron expression ${quoted} matches no date`);
  }

  get timeZone(): string {
    return this.zone.name;
  }

  /**
   * The first scheduled time after `afterMs`. A local time that the clocks skip is scheduled for the end of the gap,
   * and one that they repeat for its first pass. An expression that matches every hour follows the clocks instead.
   */
  next(afterMs: number): number {
    const known = this.#known.find(({ fromMs, nextMs }) => fromMs <= afterMs && afterMs < nextMs);
    if (known !== undefined) return known.nextMs;
    const nextMs = this.#findNext(afterMs);
    const others = this.#known.filter((each) => each.nextMs !== nextMs);
    this.#known = [{ fromMs: afterMs, nextMs }, ...others].slice(0, knownMax);
    return nextMs;
  }

  #findNext(afterMs: number): number {
    // Each pass searches from `fromMs`, inclusive, to the next change of the clocks, but for at most a day.
    for (let fromMs = (Math.floor(afterMs / stepMs) + 1) * stepMs; ;) {
      const offsetMs = this.zone.offsetMs(fromMs);
      const timeMs = Math.max(fromMs, this.#firstLocalMs(this.#firstUnseenLocalMs(fromMs, offsetMs)) - offsetMs);
      const endMs = Math.min(timeMs, fromMs + dayMs);
      const changeMs = this.zone.changeMs(fromMs, endMs);
      if (changeMs === undefined && endMs === timeMs) return timeMs;
      // Changes of the clocks long before the matching local time cannot make another one match.
      fromMs = changeMs ?? Math.max(endMs, timeMs - 2 * dayMs);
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

  /**
   * Instances with different time zone data reach one local time at different instants, and would each run it. Returns
   * how much later this instance reaches the local time of a stored position than the instance that stored it.
   */
  lagMs({ afterMs, zoneOffsetMs }: { readonly afterMs: number; readonly zoneOffsetMs?: number | undefined }): number {
    if (zoneOffsetMs === undefined || this.#matchesEveryHour) return 0;
    return Math.max(0, zoneOffsetMs - this.zone.offsetMs(afterMs));
  }

  /** The local time at `fromMs`; but the start of a gap that ends there, or the end of a repeated hour. */
  #firstUnseenLocalMs(fromMs: number, offsetMs: number): number {
    const localMs = fromMs + offsetMs;
    const changeMs = this.#matchesEveryHour ? undefined : this.zone.changeMs(fromMs - dayMs, fromMs);
    if (changeMs === undefined) return localMs;
    const reachedMs = changeMs + this.zone.offsetMs(changeMs - stepMs);
    return changeMs === fromMs ? reachedMs : Math.max(localMs, reachedMs);
  }

  #firstLocalMs(fromLocalMs: number): number {
    const found = this.#local.nextRun(new Date(fromLocalMs - stepMs));
    if (found !== null) return found.getTime();
    throw invalidArgument(`the cron expression "${this.expression}" has no further time; check the clocks`);
  }
}

function withSingleSpaces(expression: string): string {
  return expression.trim().replaceAll(/\s+/g, ' ');
}
