/** `leasectl jobs` shows how each job is doing. */
import { hasCode } from '../../../client/errors.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { JobScan } from '../../../client/listing/job-scan.ts';
import { type JobInfo, jobHistory, jobRow, jobStatus, runCells } from '../../../client/listing/job-status.ts';
import { formatDuration } from '../../diagnosis/rows.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, formatError, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import { openKeySource } from '../key-source.ts';
import { readOrUseLocalCopy } from '../local-copy.ts';
import { alignColumns, formatTable } from '../output/table.ts';

interface Listing {
  readonly found: readonly JobInfo[];
  readonly nowMs: number;
  readonly isLocal: boolean;
}

export const runTitles = ['OCCURRENCE', 'STARTED', 'TOOK', 'WHERE', 'RESULT'];
export const namespaceFlag = valueFlag(
  'namespace',
  '',
  'Look only in this namespace, without reading the names of all keys',
);

export const jobs: Command = {
  name: 'jobs',
  usage: '[prefix]',
  summary: 'List jobs with their status, their next run and their last runs',
  about: `Lists the jobs of "schedule" and "once" in every namespace that the user may read. The status is ok, paused, overdue,
missed or failed. The result "lost" means that the process crashed or lost the job's lock. Times are in UTC. Without a
leader, it shows one member's local copy. See docs/develop/jobs.md.`,
  examples: ['jobs', 'jobs shop/invoices --runs', 'jobs --namespace=shop/ -w json'],
  flags: [namespaceFlag, switchFlag('runs', 'Print a line for each of the last five runs')],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    if (context.args.length > 1) throw badArgs('jobs takes at most one argument, a prefix of the names');
    const [prefix = ''] = context.args;
    const { found, nowMs, isLocal } = await readOrUseLocalCopy(context, (local) => readJobs(context, prefix, local));
    const showsRuns = context.values.isOn('runs');
    const titles = ['NAME', ...(showsRuns ? [] : ['STATUS', 'NEXT', 'EARLIER']), ...runTitles];
    const runRows = (job: JobInfo): (readonly string[])[] =>
      jobHistory(job).map((run) => [escapeControls(job.namespace + job.name), ...runCells(run, formatDuration)]);
    // A team sees its names without its namespace, as in `locks`.
    const hiddenLength = context.values.isGiven('namespace') ? 0 : context.values.text('namespace').length;
    const shown = found.map((job) => ({ ...job, namespace: job.namespace.slice(hiddenLength) }));
    const rows = shown.flatMap((job) => (showsRuns ? runRows(job) : [jobRow(job, nowMs, formatDuration)]));
    if (found.length === 0 && prefix === '' && context.values.isGiven('namespace') && context.output.isSimple) {
      context.sink.err('no job is in exactly this namespace; omit --namespace to include those within it\n');
    }
    context.output.rows({
      simple: () => alignColumns([titles, ...rows], { leftAligned: titles.length }).map((line) => `${line}\n`),
      table: () => formatTable(titles, rows),
      json: () => ({
        jobs: found.map((job) => {
          const { namespace, name, runs, schedule } = job;
          const earlier = runs.slice(1).map((run) => ({ ...run }));
          const { cron, timeZone, nextMs: nextAt, missed } = schedule ?? {};
          return {
            namespace,
            name,
            status: jobStatus(job, nowMs),
            cron,
            timeZone,
            nextAt,
            missed: missed && { ...missed },
            ...runs[0],
            earlier,
          };
        }),
        ...(isLocal && { isLocal }),
      }),
      fields: (lines) => {
        if (isLocal) lines.plain('IsLocal', true);
        for (const job of found) {
          const {
            namespace,
            name,
            runs: [lastRun],
            schedule,
          } = job;
          lines.quoted('Namespace', namespace).quoted('Name', name).quoted('Status', jobStatus(job, nowMs));
          if (schedule !== undefined) {
            lines.quoted('Cron', schedule.cron).quoted('TimeZone', schedule.timeZone).plain('NextAt', schedule.nextMs);
          }
          if (lastRun !== undefined) {
            const { occurrence, attempt, result, error = '', token, host, pid, label = '', startedAt } = lastRun;
            lines.quoted('Occurrence', occurrence).plain('Attempt', attempt);
            lines.quoted('Result', result).quoted('Error', error).plain('Token', token);
            lines.quoted('Host', host).plain('Pid', pid).quoted('Label', label).plain('StartedAt', startedAt);
            if (lastRun.duration !== undefined) lines.plain('Duration', lastRun.duration);
          }
          lines.blankLine();
        }
      },
    });
  },
};

export async function readJobs(context: Context, prefix: string, isLocal: boolean): Promise<Listing> {
  const scan = new JobScan(await openKeySource(context, isLocal));
  const namespace = context.values.text('namespace');
  try {
    const namespaces = context.values.isGiven('namespace') ? [namespace] : await scan.findNamespaces();
    let found = await scan.readJobs(namespaces, namespace + prefix);
    // The prefix may include the namespace, as the names in the list do.
    if (found.length === 0 && namespace !== '') found = await scan.readJobs(namespaces, prefix);
    return { found, nowMs: scan.nowMs, isLocal };
  } catch (error) {
    throw explainDenial(error);
  }
}

/** Returns at least the jobs that the list shows as `name`, with or without the caller's namespace before it. */
export async function readJobsShownAs(context: Context, name: string): Promise<readonly JobInfo[]> {
  // The list shows a control character as an escape, so a name with a backslash may differ from the job's keys.
  if (name.includes('\\')) return (await readJobs(context, '', false)).found;
  const scan = new JobScan(await openKeySource(context, false));
  const namespace = context.values.text('namespace');
  const outer = context.values.isGiven('namespace') ? namespace : '';
  const fullNames = new Set([namespace + name, name]);
  try {
    return (await Promise.all([...fullNames].map((each) => scan.readJobsNamed(each, outer)))).flat();
  } catch (error) {
    throw explainDenial(error);
  }
}

function explainDenial(error: unknown): unknown {
  if (!hasCode(error, 'permission_denied')) return error;
  return generalError(
    `${formatError(error)}; give a --namespace, or --namespace= and a prefix, that the user may read`,
  );
}
