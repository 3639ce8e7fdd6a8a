/** Checks one job of the simulation in operation.ts against what its instances and its operator have experienced. */
import type { JobContext, JobRun, ScheduleFailure } from '../../../src/client/client.ts';
import { Violation } from '../violation.ts';

interface Run {
  readonly job: JobContext;
  readonly host: string;
  outcome?: 'succeeded' | 'failed';
}

type RecordedRun = Pick<JobRun, 'host' | 'result' | 'occurrence' | 'attempt'>;

/** What has happened to one scheduled time. */
interface Time {
  readonly runs: Run[];
  /** The operator's calls of `run`, and those of them with `force`. */
  requests: number;
  forced: number;
  /** The runs that have started after a success was recorded. */
  repeats: number;
  hasSucceeded: boolean;
  isReported: boolean;
}

/** The job is certainly paused from `ackMs` to `resumeMs`, and possibly from `callMs` to `endMs`. */
export interface PauseTimes {
  readonly callMs: number;
  ackMs: number;
  resumeMs: number;
  endMs: number;
}

export const intervalMs = 60_000;
/** Covers the differences between the clocks. */
const skewMs = 200;
const iso = (ms: number): string => new Date(ms).toISOString();

export class OperationChecks {
  readonly name: string;
  readonly attempts: number;
  readonly pauses: PauseTimes[] = [];
  readonly #times = new Map<number, Time>();
  #last: JobContext | undefined;
  /** The recorded starts by their token, oldest first. */
  readonly #recorded = new Map<string, RecordedRun>();

  constructor(name: string, attempts: number) {
    this.name = name;
    this.attempts = attempts;
  }

  of(timeMs: number): Time {
    const blank = { runs: [], requests: 0, forced: 0, repeats: 0, hasSucceeded: false, isReported: false };
    return this.#times.getOrInsert(timeMs, blank);
  }

  /** `isCalm`: every other host is up, and has been in contact for a while. */
  onStart(job: JobContext, host: string, nowMs: number, hosts: readonly string[], isCalm: boolean): Run {
    const timeMs = Date.parse(job.occurrence);
    const time = this.of(timeMs);
    const violate = (id: string, text: string): never => {
      throw new Violation(
        id,
        `${this.name}: attempt ${job.attempt} of ${job.occurrence} on ${host} ${text}, at ${iso(nowMs)}`,
      );
    };
    if (this.#last !== undefined && (this.#last.held() || job.token <= this.#last.token) && this.#isAlive(this.#last)) {
      violate('F12', 'overlaps another run');
    }
    if (time.runs.some((run) => run.job.attempt >= job.attempt)) violate('F14', 'is a repetition');
    if (job.attempt > this.attempts + time.requests) violate('F14', 'is one too many');
    if (time.hasSucceeded && ++time.repeats > time.forced) violate('F14', 'follows a success');
    if (time.runs.length >= time.requests && this.#isPaused(timeMs)) violate('F17', 'makes up a time within a pause');
    // A start that was recorded just before the pause may reach its instance late.
    if (isCalm && time.requests === 0 && this.#isPaused(nowMs)) violate('F17', 'started during a pause');
    const failedHosts = new Set(time.runs.filter(({ outcome }) => outcome !== 'succeeded').map((run) => run.host));
    if (isCalm && time.requests === 0 && failedHosts.has(host) && hosts.some((each) => !failedHosts.has(each))) {
      violate('V21', 'has failed there before, and another host was free');
    }
    const isFirst = isCalm && time.requests === 0 && job.attempt === 1;
    if (isFirst && this.hasFailedOn(host, job) && hosts.some((each) => !this.hasFailedOn(each, job))) {
      violate('V21', 'follows a failure of the job there, and another host was free');
    }
    const run = { job, host };
    time.runs.push(run);
    this.#last = job;
    return run;
  }

  /** Whether the host's latest run, among the five before this one, has not succeeded. */
  hasFailedOn(host: string, { token, occurrence, attempt }: JobContext): boolean {
    // A resumed start has replaced the one with its attempt, but the job may begin before `onRecord` has seen that.
    const isReplaced = (run: RecordedRun): boolean => run.occurrence === occurrence && run.attempt === attempt;
    const earlier = [...this.#recorded].filter(([each, run]) => BigInt(each) < token && !isReplaced(run)).slice(-5);
    return (earlier.findLast(([, run]) => run.host === host)?.[1].result ?? 'succeeded') !== 'succeeded';
  }

  /** The holder of a lock cannot tell that its process was killed. */
  #isAlive(job: JobContext): boolean {
    return this.of(Date.parse(job.occurrence)).runs.at(-1)?.outcome === undefined;
  }

  /** Takes each value of the record. */
  onRecord(text: string): void {
    const { lastRun, earlier } = JSON.parse(text);
    const { occurrence, result } = lastRun;
    // An instance that resumes its own start replaces it.
    const replaced = [...this.#recorded.keys()].at(-1);
    if (replaced !== undefined && ![lastRun, ...earlier].some(({ token }) => token === replaced)) {
      this.#recorded.delete(replaced);
    }
    this.#recorded.set(lastRun.token, lastRun);
    if (result === 'succeeded') this.of(Date.parse(occurrence)).hasSucceeded = true;
  }

  onError(error: unknown, failure: Exclude<ScheduleFailure, { kind: 'stuck' }>): void {
    const toMs = Date.parse(failure.occurrence);
    const first = failure.kind === 'failed' ? undefined : /missed (\S+Z)/.exec(String(error))?.[1];
    for (let timeMs = Date.parse(first ?? failure.occurrence); timeMs <= toMs; timeMs += intervalMs) {
      if (failure.kind !== 'failed' && this.#isPaused(timeMs)) {
        throw new Violation('F17', `${this.name}: ${iso(timeMs)} lies within a pause, but was reported as missed`);
      }
      this.of(timeMs).isReported = true;
    }
  }

  #isPaused(timeMs: number): boolean {
    return this.pauses.some(({ ackMs, resumeMs }) => ackMs + skewMs < timeMs && timeMs < resumeMs - skewMs);
  }

  /** Returns what became of a time, once later ones have run. */
  checkFate(timeMs: number): string {
    const { runs, isReported } = this.of(timeMs);
    if (runs.length > 0) return 'times run';
    if (isReported) return 'times reported';
    if (this.pauses.some(({ callMs, endMs }) => callMs - skewMs <= timeMs && timeMs <= endMs + skewMs)) {
      return 'times paused';
    }
    throw new Violation('V18', `${this.name}: ${iso(timeMs)} has neither run nor reached onError`);
  }
}
