/**
 * The commands that show and control jobs, wherever these run: `leasectl job …` and `leasectl unschedule`. The client
 * library's `JobControl` does the work, and this file prints the results.
 *
 * A job is run either by instances, which are processes that have called `client.schedule`, or by calls of `once`. Each
 * run is for an occurrence. That is usually a moment of the job's cron expression, which the texts call a "time".
 */
import { explainAmbiguousLength } from '../../../client/lengths.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { formatIdentity } from '../../../client/listing/identity.ts';
import { formatMissed, formatOccurrence, runCells } from '../../../client/listing/job-status.ts';
import { parseTimeMs } from '../../../client/listing/jobs.ts';
import { shownFailuresMax } from '../../../client/once/control.ts';
import type { JobDetails } from '../../../client/once/details.ts';
import { formatDuration } from '../../diagnosis/rows.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { parsePeriodMs, valueFlag } from '../flags.ts';
import {
  type FoundJob,
  findJob,
  findJobs,
  forEachConcurrently,
  isRefusal,
  namespaceFlag,
  prefixFlag,
  withFlagNames,
} from '../job-selection.ts';
import { alignColumns, formatTable } from '../output/table.ts';
import { run } from './job-run.ts';
import { runTitles } from './jobs.ts';

const failuresShownMax = 10;

const show: Command = {
  name: 'job show',
  usage: '<name>',
  summary: "Show a job's expression, next time and pause, its failed times, and its last runs with their errors",
  about: `Takes the name as "leasectl jobs" shows it. A failed time is listed until a run for it succeeds. Times are in UTC.`,
  examples: ['job show shop/invoices'],
  flags: [namespaceFlag],
  prints: 'rows',
  async run(context) {
    const job = await findJob(context, 'job show');
    const details = await showJob(job);
    const { status, cron = '', timeZone = '', next = '', pause, failures, runs } = details;
    const rows = runs.map((run) => runCells(run, formatDuration));
    context.output.rows({
      simple: () => {
        const history = alignColumns([runTitles, ...rows], { leftAligned: runTitles.length });
        const summary = alignColumns(summaryRows(details, job), { leftAligned: 2 });
        return [...summary, ...(runs.length > 0 ? ['', ...history] : [])].map((line) => `${line}\n`);
      },
      table: () => formatTable(['FIELD', 'VALUE'], summaryRows(details, job)) + formatTable(runTitles, rows),
      json: () => ({ ...details, runs: runs.map((run) => ({ ...run })) }),
      fields: (lines) => {
        lines.quoted('Status', status).quoted('Cron', cron).quoted('TimeZone', timeZone).quoted('Next', next);
        if (pause !== undefined) lines.quoted('PausedUntil', pause.until ?? '').quoted('Why', pause.why ?? '');
        for (const occurrence of failures) lines.quoted('Failure', occurrence);
        for (const { occurrence, attempt, result, error = '' } of runs) {
          lines.blankLine();
          lines.quoted('Occurrence', occurrence).plain('Attempt', attempt).quoted('Result', result);
          lines.quoted('Error', error);
        }
      },
    });
  },
};

const pause: Command = {
  name: 'job pause',
  usage: '<name>',
  summary: 'Let no further run of a job start, and raise no alert for it',
  about: `The pause holds for "schedule" and "once" on every host, and through deploys. A run in progress goes on. The times within
the pause are not made up. With --prefix, a job that is already paused for longer stays so. See docs/develop/jobs.md.`,
  examples: [
    'job pause report --for=2h --why=migration',
    'job pause report  # until "job resume"',
    'job pause --prefix tenant/ --for=1h',
  ],
  flags: [
    valueFlag('for', '', 'Length of the pause, such as 2h, 1d12h or forever; by default until it is resumed'),
    valueFlag('why', '', 'Text that "job show" prints'),
    prefixFlag,
    namespaceFlag,
  ],
  async run(context) {
    const { values } = context;
    const forMs = values.isGiven('for') ? parsePauseMs(values.text('for')) : undefined;
    await reportOnEach(context, 'job pause', async (job) => {
      // Someone may have paused one of many jobs for a reason of its own. That pause is never shortened, and keeps it.
      const before = values.isGiven('prefix') ? (await showJob(job)).pause : undefined;
      const lengthMs = forMs ?? (before && Number.POSITIVE_INFINITY);
      const isPausedLonger = before !== undefined && endOf(before) >= Date.now() + (lengthMs as number);
      const why = before?.why ?? (values.text('why') || undefined);
      if (!isPausedLonger) await job.control.pause({ for: lengthMs, why });
      const { pause: stored, runs } = await showJob(job);
      const running = runs[0]?.result === 'running' ? `; the run on ${formatIdentity(runs[0])} goes on` : '';
      const until = shorten(stored?.until) ?? 'it is resumed';
      return `${job.quoted} ${isPausedLonger ? 'was already' : 'is'} paused until ${until}${running}`;
    });
  },
};

const resume: Command = {
  name: 'job resume',
  usage: '<name>',
  summary: 'End the pause of a job',
  about: 'The job runs again at its next time. To make up a time within the pause, use "leasectl job run".',
  examples: ['job resume report', 'job resume --prefix tenant/'],
  flags: [prefixFlag, namespaceFlag],
  async run(context) {
    await reportOnEach(context, 'job resume', async (job) => {
      const outcome = `${job.quoted} ${(await job.control.resume()) ? 'is resumed' : 'is not paused'}`;
      const next = (await job.control.show())?.next;
      if (next === undefined) return outcome;
      return `${outcome}; ${Date.parse(next) > Date.now() ? 'its next time is' : 'it has been due since'} ${shorten(next)}`;
    });
  },
};

const unschedule: Command = {
  name: 'unschedule',
  usage: '<name>',
  summary: 'Stop expecting a job that was removed, so that it leaves the list and raises no alert',
  about: `Takes the name as "leasectl jobs" shows it. The job's last runs are kept, and a pause ends. An instance that still has the
schedule keeps running it, and lists it again at once. See docs/develop/jobs.md.`,
  examples: ['unschedule shop/invoices'],
  flags: [namespaceFlag],
  noAbbreviation: true,
  async run(context) {
    const { control, quoted } = await findJob(context, 'unschedule', { isListed: true });
    await control.unschedule();
    context.sink.out(`${quoted} is no longer expected to run, unless an instance still has it\n`);
  },
};

export const jobCommands: readonly Command[] = [show, pause, resume, run, unschedule];

function parsePauseMs(text: string): number {
  const ms = text === 'forever' ? Number.POSITIVE_INFINITY : parsePeriodMs(text);
  if (ms !== undefined && ms > 0) return ms;
  const ambiguity = explainAmbiguousLength(text);
  throw badArgs(`--for must be a positive duration, such as 30m, 2h or 3d${ambiguity ? `; ${ambiguity}` : ''}`);
}

function endOf({ until }: NonNullable<JobDetails['pause']>): number {
  return until === undefined ? Number.POSITIVE_INFINITY : Date.parse(until);
}

/** Acts on the job or jobs that the command names, and prints the line that `act` returns for each. */
async function reportOnEach(context: Context, command: string, act: (job: FoundJob) => Promise<string>): Promise<void> {
  const jobs = await findJobs(context, command);
  const refusals: string[] = [];
  await forEachConcurrently(jobs, async (job) => {
    try {
      context.sink.out(`${await act(job)}\n`);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      refusals.push(withFlagNames(error));
    }
  });
  if (refusals.length === 0) return;
  const summary = jobs.length > 1 ? [`${refusals.length} of ${jobs.length} jobs are unchanged:`] : [];
  throw generalError([...summary, ...refusals].join('\n'));
}

async function showJob({ control, quoted }: FoundJob): Promise<JobDetails> {
  const details = await control.show();
  if (details === undefined) throw generalError(`the job ${quoted} has just been removed`);
  return details;
}

function summaryRows(details: JobDetails, job: FoundJob): readonly (readonly string[])[] {
  const { status, cron, timeZone, next, pause, missed, forgotten } = details;
  const why = pause?.why === undefined ? '' : `: ${pause.why}`;
  const until = shorten(pause?.until) ?? 'it is resumed';
  const rows = {
    status,
    failed: describeFailures(details, job),
    paused: pause && `from ${shorten(pause.from)} until ${until}, by ${pause.by}${why}`,
    expression: job.info.isRemoved ? 'none: the job was unscheduled' : cron && `${cron} in ${timeZone}`,
    next: shorten(next),
    'given up': missed && formatMissed({ ...missed, fromMs: Date.parse(missed.from), toMs: Date.parse(missed.to) }),
    forgotten: forgotten && `the results up to ${shorten(forgotten)}`,
  };
  return Object.entries(rows).flatMap(([label, lines = []]) =>
    [lines].flat().map((line, index) => [index === 0 ? label : '', escapeControls(line)]),
  );
}

/** A line for each of the latest failed occurrences, and how to repeat them. */
function describeFailures({ failures, failed }: JobDetails, { info }: FoundJob): readonly string[] {
  // A forced run may have failed after a success. It gives the job its status, although it needs no repetition.
  const all = (failures.length === 0 && failed !== undefined ? [failed] : failures).map((each) =>
    formatOccurrence(each),
  );
  const [latest] = all;
  if (latest === undefined || info.isRemoved) return all.slice(0, failuresShownMax);
  // Only instances record their `attempts` option in the schedule, and only they take the request of `job run`.
  const oldestTime = info.schedule?.attempts && all.findLast((each) => parseTimeMs(each) !== undefined);
  if (all.length === 1) {
    const remedy = oldestTime ? `use "job run" with --at=${latest}` : `call "once" with --occurrence=${latest} --retry`;
    return [`${latest}; to repeat it, ${remedy}`];
  }
  const more = all.length > failuresShownMax ? [`and more; -w json lists up to ${shownFailuresMax}`] : [];
  const since = all.length < shownFailuresMax ? `--since=${oldestTime}` : `and a --since before the first failure`;
  const remedy = oldestTime
    ? `use "job run" with --failed ${since}`
    : 'call "once" with each as --occurrence, and with --retry';
  return [...all.slice(0, failuresShownMax), ...more, `to repeat them, ${remedy}`];
}

/** Removes the milliseconds from an ISO time. */
function shorten(time: string | undefined): string | undefined {
  return time?.replace(/\.\d+Z$/, 'Z');
}
