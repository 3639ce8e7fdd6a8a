/** Describes jobs for `job.show` and `client.listJobs`. */
import type { ClientContext } from '../context.ts';
import { listAll } from '../kv/pages.ts';
import { listJobs } from '../listing/job-scan.ts';
import { activePause, type JobInfo, type JobStatus, jobStatus } from '../listing/job-status.ts';
import { clusterTimeMs, type JobRun, jobLockName } from '../listing/jobs.ts';
import { decodeUtf8 } from '../listing/text.ts';
import type { CallSettings } from '../transport/calls.ts';
import { toBytes, wireKey } from '../values.ts';
import { iso } from './controlled-job.ts';

/** A job in the result of `client.listJobs`. Times are written like `2027-01-05T01:30:00.000Z`. */
export interface JobSummary {
  readonly name: string;
  readonly status: JobStatus;
  /** The occurrence that gives the job the status `failed`, if any. It is also set while another status hides that. */
  readonly failed: string | undefined;
  /** The expression and its zone, unless the job has none. */
  readonly cron: string | undefined;
  readonly timeZone: string | undefined;
  /** The time at which the cluster expects a run. Undefined without an expression, or during a pause without an end. */
  readonly next: string | undefined;
  /** Set while the job is paused. `by` is the process that paused it. */
  readonly pause:
    | {
        readonly from: string;
        readonly until: string | undefined;
        readonly by: string;
        readonly why: string | undefined;
      }
    | undefined;
  /** The latest consecutive times that were given up. With `isUnknown`, they may have run before a recovery. */
  readonly missed: { readonly from: string; readonly to: string; readonly isUnknown: boolean } | undefined;
  /** The last five, latest first. */
  readonly runs: readonly JobRun[];
}

/** The result of a job's `show`. */
export interface JobDetails extends JobSummary {
  /** The occurrences that have failed or crashed, and have not succeeded since: the latest 100, latest first. */
  readonly failures: readonly string[];
  /** The record keeps 50 changes between success and failure. It has no results up to this time, if any. */
  readonly forgotten: string | undefined;
}

/** Options of `client.listJobs`. */
export interface ListJobsOptions extends CallSettings {
  /** Only names with this prefix. The user must be permitted to read the prefix `once:PREFIX`. */
  readonly prefix?: string | undefined;
}

export function summarize(info: JobInfo, nowMs: number): JobSummary {
  const { name, schedule, runs } = info;
  const status = jobStatus(info, nowMs);
  const pause = activePause(info.pauses, nowMs);
  const missed = schedule?.missed;
  const until = pause?.untilMs === undefined ? undefined : iso(pause.untilMs);
  return {
    name,
    status,
    failed: status === 'ok' ? undefined : info.failed,
    cron: schedule?.cron,
    timeZone: schedule?.timeZone,
    next: schedule === undefined || (pause !== undefined && until === undefined) ? undefined : iso(schedule.nextMs),
    pause: pause && { from: iso(pause.fromMs), until, by: pause.by, why: pause.why },
    missed: missed && { from: iso(missed.fromMs), to: iso(missed.toMs), isUnknown: missed.isUnknown === true },
    runs,
  };
}

export async function listSummaries(
  context: ClientContext,
  { prefix = '', ...settings }: ListJobsOptions,
): Promise<readonly JobSummary[]> {
  const keyPrefix = jobLockName(decodeUtf8(toBytes(prefix)));
  // Only a transaction reports the members' clocks.
  const clocksRead = { success: [{ requestRange: { key: wireKey(keyPrefix, context.namespace) } }], withClocks: true };
  const [{ items }, { clocksMs }] = await Promise.all([
    listAll<Uint8Array>(context, { prefix: keyPrefix }, { ...settings, withLocks: true }),
    context.calls.call('txn', clocksRead, { kind: 'read' }, settings),
  ]);
  const nowMs = clusterTimeMs(clocksMs.map(Number), context.clock.wallMs());
  const keys = items.map(({ keyText, bytes, createRevision }) => [keyText, { value: bytes, createRevision }] as const);
  // A namespace within this one may begin like the keys of jobs.
  const jobs = listJobs(new Map(keys)).filter(({ namespace }) => namespace === '');
  return jobs.map((job) => summarize(job, nowMs));
}
