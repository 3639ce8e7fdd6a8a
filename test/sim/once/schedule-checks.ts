/** Checks the runs of one schedule against the times that it should have (F12, F14, V18). */
import type { JobContext } from '../../../src/client/client.ts';
import { Violation } from '../violation.ts';

export interface ScheduleRules {
  readonly name: string;
  /** Ascending, and to beyond the end of the simulation. */
  readonly times: readonly number[];
  readonly attempts: number;
  readonly catchUpMs: number | undefined;
  /** How far the clock that decides may be wrong. */
  readonly skewMs: number;
}

interface RecordedRun {
  readonly attempt: number;
  readonly result: string;
  readonly token: string;
}

const iso = (ms: number): string => new Date(ms).toISOString();

export class ScheduleChecks {
  readonly rules: ScheduleRules;
  readonly #recorded = new Map<number, RecordedRun>();
  readonly #missed = new Set<number>();
  /** The tokens of the keys of the job's lock, by key. */
  readonly #lockKeys = new Map<string, string>();
  readonly #running = new Set<JobContext>();
  #last = { timeMs: 0, attempt: 0, token: 0n, endMs: 0 };
  /** The number of times that `checkSettled` has accepted. */
  #settledCount = 0;
  readonly #ran = new Set<number>();

  constructor(rules: ScheduleRules) {
    this.rules = rules;
  }

  /** Returns a function to call when the job or its process ends. */
  onJobStart(job: JobContext, nowMs: number): (endMs: number) => void {
    const { occurrence, attempt, token } = job;
    const { name, times, attempts, skewMs } = this.rules;
    const [timeMs, last] = [Date.parse(occurrence), this.#last];
    const violate = (id: string, text: string): never => {
      throw new Violation(id, `${name}: attempt ${attempt} of ${occurrence} ${text}, at ${iso(nowMs)}`);
    };
    if ([...this.#running].some((each) => each.held()) || token <= last.token) violate('F12', 'overlaps another run');
    if (!times.includes(timeMs)) violate('F14', 'is no scheduled time');
    if (nowMs < timeMs - skewMs) violate('F14', 'started before its time');
    if (timeMs < last.timeMs || (timeMs === last.timeMs && attempt <= last.attempt)) violate('F14', 'is a repetition');
    if (attempt > attempts) violate('F14', 'is one too many');
    if (timeMs === last.timeMs && nowMs < last.endMs + 990 * 2 ** (attempt - 2)) violate('F14', 'came too soon');
    const run = { timeMs, attempt, token, endMs: 0 };
    this.#last = run;
    this.#ran.add(timeMs);
    this.#running.add(job);
    return (endMs) => {
      if (job.held()) run.endMs = endMs;
      this.#running.delete(job);
    };
  }

  /** Takes each change of the job's keys. `suffix` follows the name of its lock. */
  onChange(
    suffix: string,
    kv: { readonly text: string; readonly createRevision: bigint } | undefined,
    nowMs: number,
  ): void {
    const { name, times, skewMs } = this.rules;
    if (kv === undefined) this.#lockKeys.delete(suffix);
    else if (suffix.startsWith('/')) this.#lockKeys.set(suffix, String(kv.createRevision));
    else if (suffix === ':last') {
      const { lastRun } = JSON.parse(kv.text);
      const timeMs = Date.parse(lastRun.occurrence);
      if (this.#recorded.get(timeMs)?.result === 'succeeded' || this.#missed.has(timeMs)) {
        throw new Violation('F14', `${name}: ${lastRun.occurrence} was started after it had succeeded or been missed`);
      }
      // A paused instance may act on an old reading of the time.
      if (!this.#recorded.has(timeMs) && nowMs > this.#deadlineMs(timeMs) + 300_000) {
        throw new Violation('F14', `${name}: ${lastRun.occurrence} was started too late, at ${iso(nowMs)}`);
      }
      this.#recorded.set(timeMs, lastRun);
    } else {
      const { fromMs, toMs } = JSON.parse(kv.text).missed ?? {};
      for (const timeMs of times.filter((each) => each >= fromMs && each <= toMs)) {
        if (this.#recorded.has(timeMs) || nowMs < this.#deadlineMs(timeMs) - skewMs) {
          throw new Violation('V18', `${name}: ${iso(timeMs)} was given up as missed at ${iso(nowMs)}`);
        }
        this.#missed.add(timeMs);
      }
    }
  }

  #deadlineMs(timeMs: number): number {
    const { catchUpMs, times } = this.rules;
    return catchUpMs === undefined ? (times[times.indexOf(timeMs) + 1] as number) : timeMs + catchUpMs;
  }

  #due(nowMs: number): readonly number[] {
    return this.rules.times.filter((each) => each <= nowMs).slice(this.#settledCount);
  }

  /** A time up to `nowMs` that still needs a run or the end of one, if there is any. */
  findUnsettled(nowMs: number): string | undefined {
    const { name, attempts, times } = this.rules;
    const found = this.#due(nowMs).find((timeMs) => {
      const run = this.#recorded.get(timeMs);
      if (run === undefined) return !this.#missed.has(timeMs);
      if ([...this.#lockKeys.values()].includes(run.token)) return true;
      const endMs = Math.max(this.#deadlineMs(timeMs), times[times.indexOf(timeMs) + 1] as number);
      return run.result !== 'succeeded' && run.attempt < attempts && nowMs < endMs;
    });
    return found === undefined ? undefined : `${name}: ${iso(found)}`;
  }

  /** Returns what became of each time since the last call. Only a fault excuses a start without a run. */
  checkSettled(nowMs: number, hadFault: boolean): readonly string[] {
    const due = this.#due(nowMs);
    this.#settledCount += due.length;
    return due.map((timeMs) => {
      if (this.#missed.has(timeMs)) return 'times missed';
      if (this.#ran.has(timeMs)) return 'times run';
      if (hadFault) return 'times lost just after their start';
      throw new Violation('V18', `${this.rules.name}: ${iso(timeMs)} was recorded, but did not run`);
    });
  }
}
