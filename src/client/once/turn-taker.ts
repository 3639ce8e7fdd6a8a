/** Waits for the turns (turns.ts) of one instance of a schedule. Their order depends on the job's past runs. */
import type { JobRecord, JobRun } from '../listing/jobs.ts';
import { isRunOf, runsOf } from './history.ts';
import type { Occurrence } from './occurrences.ts';
import { idOf, type Work } from './plan.ts';
import type { Position } from './position.ts';
import type { OnceParts } from './start.ts';
import type { Place, Standing, Turn } from './turns.ts';

export class TurnTaker {
  readonly #parts: OnceParts;
  #waiting: { readonly workId: string; readonly turn: Turn } | undefined;
  #lastFailed: Occurrence | undefined;
  /** The instance has the first turn while the job's last run has this token. A job that has not run has no token. */
  #firstTurn: { readonly afterToken: bigint | undefined } | undefined;

  constructor(parts: OnceParts) {
    this.#parts = parts;
  }

  /** Like `Turns.enter`. Any change of the job's keys ends the wait, so another call for the same work resumes it. */
  enter(work: Work, position: Position, onTurn: () => void): Place {
    const { turns } = this.#parts;
    const workId = idOf(work);
    if (this.#waiting?.workId !== workId) {
      this.#waiting = { workId, turn: turns.create(this.#standing(work, position)) };
    }
    return turns.enter(this.#waiting.turn, onTurn);
  }

  /** If the delays of all instances ran out during another run, they would all try at its end. So they begin again. */
  forgetTurn(): void {
    this.#waiting = undefined;
  }

  onSucceeded(token: bigint): void {
    this.#parts.turns.onSucceeded();
    this.#firstTurn = { afterToken: token };
  }

  onFailed(occurrence: Occurrence): void {
    this.#parts.turns.onFailed();
    this.#lastFailed = occurrence;
    this.#firstTurn = undefined;
  }

  /**
   * An instance that stores the schedule may have replaced the one that made the last run, as in a deploy. If it runs
   * alone, it would wait for others in vain. So it takes over the first turn.
   */
  onRegistered(record: JobRecord | undefined): void {
    this.#firstTurn = { afterToken: record?.lastRun.token };
  }

  #standing(work: Work, { state, cron, nowMs, isOwnStart }: Position): Standing {
    const { host, pid } = this.#parts.locks.identify({});
    const nextMs = cron.next(nowMs);
    const intervalMs = cron.next(nextMs) - nextMs;
    const isIncumbent = this.#firstTurn !== undefined && this.#firstTurn.afterToken === state.record?.lastRun.token;
    const runs = runsOf(state.record);
    // Failures of the job do not count for a write, or for a start that this instance has recorded but not run yet.
    if (work.type === 'store' || (isOwnStart && isRunOf(runs[0] as JobRun, work.occurrence))) {
      const isFirst = isIncumbent || isOwnStart;
      return { intervalMs, delayMs: 0, isIncumbent: isFirst, failedOn: 'neither', hasFailedJob: false };
    }
    // After a crash, or with a full disk, another process on the same host is likely to fail as well.
    const hasFailedOnHost = runs.some(
      (run) => run.host === host && run.result !== 'succeeded' && isRunOf(run, work.occurrence),
    );
    const hasFailedHere = work.occurrence.name === this.#lastFailed?.name;
    const failedOn = hasFailedHere ? 'instance' : hasFailedOnHost ? 'host' : 'neither';
    // A process in a crash loop has a new ID each time, so a lost run on this host counts as its own.
    const own = runs.find((run) => run.host === host && (run.pid === pid || run.result === 'lost'));
    const hasFailedJob = own !== undefined && own.result !== 'succeeded';
    return { intervalMs, delayMs: work.delayMs, isIncumbent, failedOn, hasFailedJob };
  }
}
