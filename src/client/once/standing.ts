/** Derives from a job's past runs how long an instance of its schedule lets the others go first (turns.ts). */
import type { Identity } from '../listing/identity.ts';
import type { JobRun } from '../listing/jobs.ts';
import { isRunOf, runsOf } from './history.ts';
import type { Work } from './plan.ts';
import type { Position } from './position.ts';
import type { Standing } from './turns.ts';

/** What an instance remembers of its own runs of the job. */
export interface OwnRuns {
  /** The fencing token and the result of its last run. */
  last?: { readonly token: bigint | undefined; readonly succeeded: boolean };
  /** The latest occurrence that has failed in this instance. */
  failed?: string;
}

export function standingOf(
  work: Work,
  { state, cron, nowMs, isOwnStart }: Position,
  { last, failed }: OwnRuns,
  { host, pid }: Identity,
): Standing {
  const nextMs = cron.next(nowMs);
  const intervalMs = cron.next(nextMs) - nextMs;
  const isIncumbent = last?.succeeded === true && last.token === state.record?.lastRun.token;
  const runs = runsOf(state.record);
  // Failures of the job do not count for a write, or for a start that this instance has recorded but not run yet.
  if (work.type === 'store' || (isOwnStart && isRunOf(runs[0] as JobRun, work.occurrence))) {
    return { intervalMs, delayMs: 0, isIncumbent: isIncumbent || isOwnStart, failedOn: 'neither', hasFailedJob: false };
  }
  // After a crash, or with a full disk, another process on the same host is likely to fail as well.
  const hasFailedOnHost = runs.some(
    (run) => run.host === host && run.result !== 'succeeded' && isRunOf(run, work.occurrence),
  );
  const failedOn = failed === work.occurrence.name ? 'instance' : hasFailedOnHost ? 'host' : 'neither';
  // A process in a crash loop has a new ID each time, so a lost run on this host counts as its own.
  const own = runs.find((run) => run.host === host && (run.pid === pid || run.result === 'lost'));
  const hasFailedJob = own !== undefined && own.result !== 'succeeded';
  return { intervalMs, delayMs: work.delayMs, isIncumbent, failedOn, hasFailedJob };
}
