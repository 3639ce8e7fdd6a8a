/** Derives from a job's past runs how long an instance of its schedule lets the others go first (turns.ts). */
import type { Identity } from '../listing/identity.ts';
import type { JobRecord, JobRun } from '../listing/jobs.ts';
import { isRunOf, runsOf } from './history.ts';
import type { Occurrence } from './occurrences.ts';
import type { Work } from './plan.ts';
import type { Position } from './position.ts';
import type { Standing } from './turns.ts';

/** What an instance remembers of its own runs of the job. */
export class OwnRuns {
  #lastToken: bigint | undefined;
  #lastFailed: Occurrence | undefined;
  /** The instance has the first turn while the job's last run has this token. A job that has not run has no token. */
  #firstTurn: { readonly afterToken: bigint | undefined } | undefined;

  onSucceeded(token: bigint): void {
    this.#lastToken = token;
    this.#firstTurn = { afterToken: token };
  }

  onFailed(token: bigint, occurrence: Occurrence): void {
    this.#lastToken = token;
    this.#lastFailed = occurrence;
    this.#firstTurn = undefined;
  }

  /** Gives the instance the first turn, as if it had made the record's last run. */
  inheritFirstTurn(record: JobRecord | undefined): void {
    this.#firstTurn = { afterToken: record?.lastRun.token };
  }

  hasFirstTurn(record: JobRecord | undefined): boolean {
    return this.#firstTurn !== undefined && this.#firstTurn.afterToken === record?.lastRun.token;
  }

  isLast({ token }: JobRun): boolean {
    return token === this.#lastToken;
  }

  isLastFailure({ name }: Occurrence): boolean {
    return name === this.#lastFailed?.name;
  }
}

export function standingOf(
  work: Work,
  { state, cron, nowMs, isOwnStart }: Position,
  ownRuns: OwnRuns,
  { host, pid }: Identity,
): Standing {
  const nextMs = cron.next(nowMs);
  const intervalMs = cron.next(nextMs) - nextMs;
  const isIncumbent = ownRuns.hasFirstTurn(state.record);
  const runs = runsOf(state.record);
  // Failures of the job do not count for a write, or for a start that this instance has recorded but not run yet.
  if (work.type === 'store' || (isOwnStart && isRunOf(runs[0] as JobRun, work.occurrence))) {
    return { intervalMs, delayMs: 0, isIncumbent: isIncumbent || isOwnStart, failedOn: 'neither', hasFailedJob: false };
  }
  // After a crash, or with a full disk, another process on the same host is likely to fail as well.
  const hasFailedOnHost = runs.some(
    (run) => run.host === host && run.result !== 'succeeded' && isRunOf(run, work.occurrence),
  );
  const failedOn = ownRuns.isLastFailure(work.occurrence) ? 'instance' : hasFailedOnHost ? 'host' : 'neither';
  // A process in a crash loop has a new ID each time, so a lost run on this host counts as its own.
  const own = runs.find((run) => run.host === host && (run.pid === pid || run.result === 'lost'));
  const hasFailedJob = own !== undefined && own.result !== 'succeeded';
  return { intervalMs, delayMs: work.delayMs, isIncumbent, failedOn, hasFailedJob };
}
