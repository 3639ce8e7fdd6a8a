/** The list of jobs, each with a small chart of its last runs. */
import type { JSX } from 'preact';
import { formatIdentity } from '../../../client/listing/identity.ts';
import { activePause, jobHistory } from '../../../client/listing/job-status.ts';
import { type JobRun, jobLockName, type MissedTimes } from '../../../client/listing/jobs.ts';
import { leasectl } from '../actions.ts';
import { formatDelay, formatRelative, formatTime, truncate } from '../format.ts';
import { isTroubledJob } from '../notices.ts';
import { href } from '../route.ts';
import { currentScope } from '../scope.ts';
import type { Job } from '../survey.ts';
import { type Kind, Listing, markedPrefixes } from './listing.tsx';
import { Badge, Command, NameLink, Table, toneOf, type ViewProps } from './parts.tsx';

const errorLengthMax = 240;

export const jobKind: Kind<Job> = {
  title: 'Jobs',
  filterLabel: 'Filter by name, status or host',
  select: ({ jobs }) => jobs,
  nameOf: ({ fullName }) => fullName,
  keywords: ({ status, runs: [last] }) => [status, ...(last === undefined ? [] : [last.result, formatIdentity(last)])],
  urgency: (job) => Number(isTroubledJob(job)),
  attentionText: 'with problems',
  prefixes: (start) => markedPrefixes(start, jobLockName),
  Table: JobTable,
  Empty: () => {
    const namespace = currentScope().namespace || undefined;
    return (
      <>
        <p>No job has a schedule or has run. They come from client.schedule and client.once. This runs one:</p>
        <Command text={`${leasectl('once', { name: 'demo', namespace }, { every: '1m' })} -- hostname`} />
      </>
    );
  },
};

export function JobsView(props: ViewProps): JSX.Element {
  return <Listing kind={jobKind} {...props} />;
}

export function jobState({ status, runs, isRunningLong }: Job): string {
  if (status !== 'ok' || runs[0]?.result !== 'running') return status;
  return isRunningLong ? 'running long' : 'running';
}

/** How long a run took, or has been running. Undefined if it was lost. */
export function lengthMs({ result, duration, startedAt }: JobRun, nowMs: number): number | undefined {
  return result === 'running' ? Math.max(0, nowMs - startedAt) : duration;
}

/** Returns a function that gives a run's length as a percentage of the job's longest. */
export function scaleRuns({ runs }: Job, nowMs: number): (run: JobRun) => string {
  const longestMs = Math.max(1, ...runs.map((run) => lengthMs(run, nowMs) ?? 0));
  return (run) => `${(100 * (lengthMs(run, nowMs) ?? 0)) / longestMs}%`;
}

export function NextTime({ job, nowMs }: { readonly job: Job; readonly nowMs: number }): JSX.Element | null {
  const pause = activePause(job.pauses, nowMs);
  if (job.schedule === undefined) return null;
  if (pause !== undefined && pause.untilMs === undefined) return <span class="note">after it is resumed</span>;
  return (
    <>
      <time>{formatTime(job.schedule.nextMs)}</time> <small>{formatRelative(job.schedule.nextMs, nowMs)}</small>
    </>
  );
}

function JobTable({ items, nowMs }: { readonly items: readonly Job[]; readonly nowMs: number }): JSX.Element {
  const rows = items.map((job) => {
    const [last] = job.runs;
    const tookMs = last && lengthMs(last, nowMs);
    return {
      key: job.fullName,
      cells: [
        <NameLink name={job.fullName} href={href('job', job)} />,
        <Badge state={jobState(job)} />,
        job.schedule && <NextTime job={job} nowMs={nowMs} />,
        jobHistory(job).length > 0 && <RunChart job={job} nowMs={nowMs} />,
        last === undefined ? <span class="note">not run yet</span> : <LastRun run={last} />,
        tookMs !== undefined && formatDelay(tookMs),
      ],
    };
  });
  return <Table id="jobs" titles={['Name', 'Status', 'Next', 'Runs', 'Last run', 'Took']} rows={rows} />;
}

function LastRun({ run }: { readonly run: JobRun }): JSX.Element {
  return (
    <>
      <span class={`result ${toneOf(run.result)}`}>{run.result}</span>
      {`, started ${formatTime(run.startedAt)} on ${formatIdentity(run)}`}
      {run.error !== undefined && <pre>{truncate(run.error, errorLengthMax)}</pre>}
    </>
  );
}

/** One bar for each run, the latest on the right. Its height is the duration, and its color the result. */
function RunChart({ job, nowMs }: { readonly job: Job; readonly nowMs: number }): JSX.Element {
  const [history, scale] = [jobHistory(job).toReversed(), scaleRuns(job, nowMs)];
  const resultOf = (each: JobRun | MissedTimes): string => ('result' in each ? each.result : 'missed');
  const label = `Oldest first: ${history.map(resultOf).join(', ')}`;
  return (
    <span class="runs" role="img" aria-label={label} title={label}>
      {history.map((each) => (
        <i class={toneOf(resultOf(each))} style={{ height: 'result' in each ? scale(each) : '0%' }} />
      ))}
    </span>
  );
}
