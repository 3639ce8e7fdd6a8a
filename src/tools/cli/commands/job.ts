/**
 * The commands for one job, wherever it runs: `leasectl job …` and `leasectl unschedule`. The client library's
 * `JobControl` does the work. This file finds the job by its name, prints the results, and rewrites the library's error
 * messages so that they name flags instead of options.
 *
 * A job is run either by instances, which are processes that have called `client.schedule`, or by calls of `once`. Each
 * run is for an occurrence. That is usually a moment of the job's cron expression, which the texts call a "time".
 */
import { hostname } from 'node:os';
import { hasCode, LeaseError } from '../../../client/errors.ts';
import { escapeControls } from '../../../client/listing/escape.ts';
import { formatIdentity } from '../../../client/listing/identity.ts';
import { formatMissed, formatOccurrence, type JobInfo, runCells } from '../../../client/listing/job-status.ts';
import type { JobRun } from '../../../client/listing/jobs.ts';
import { JobControl, type JobDetails } from '../../../client/once/control.ts';
import { toBytes } from '../../../client/values.ts';
import { formatDuration } from '../../diagnosis/rows.ts';
import { type Command, type Context, requireOneArgument, suggestCommand } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { parsePeriodMs, switchFlag, valueFlag } from '../flags.ts';
import { alignColumns, formatTable } from '../output/table.ts';
import { readJobsShownAs, runTitles } from './jobs.ts';

interface FoundJob {
  readonly control: JobControl;
  /** The name as it was given, for messages. */
  readonly quoted: string;
  /** Whether it is run by instances. Only those take the request of `job run`. */
  readonly hasInstances: boolean;
}

const namespaceFlag = valueFlag('namespace', '', 'The namespace of the job');

const show: Command = {
  name: 'job show',
  usage: '<name>',
  summary: "Show a job's expression, next time and pause, and its last runs with their errors",
  about: `Takes the name as "leasectl jobs" shows it. A failed run is followed by the end of its error output. Times are in UTC.`,
  examples: ['job show shop/invoices'],
  flags: [namespaceFlag],
  prints: 'rows',
  async run(context) {
    const job = await findJob(context, 'job show');
    const details = await showJob(job);
    const { status, cron = '', timeZone = '', next = '', pause, runs } = details;
    const rows = runs.map((run) => runCells(run, formatDuration));
    context.output.rows({
      simple: () => {
        const [title, ...lines] = alignColumns([runTitles, ...rows], { leftAligned: runTitles.length });
        const history = runs.flatMap((run, index) => [lines[index], ...stderrLines(run)]);
        const summary = alignColumns(summaryRows(details, job), { leftAligned: 2 });
        return [...summary, ...(runs.length > 0 ? ['', title, ...history] : [])].map((line) => `${line}\n`);
      },
      table: () => formatTable(['FIELD', 'VALUE'], summaryRows(details, job)) + formatTable(runTitles, rows),
      json: () => ({ ...details, runs: runs.map((run) => ({ ...run })) }),
      fields: (lines) => {
        lines.quoted('Status', status).quoted('Cron', cron).quoted('TimeZone', timeZone).quoted('Next', next);
        if (pause !== undefined) lines.quoted('PausedUntil', pause.until ?? '').quoted('Why', pause.why ?? '');
        for (const { occurrence, attempt, result, error = '', stderr = '' } of runs) {
          lines.blankLine();
          lines.quoted('Occurrence', occurrence).plain('Attempt', attempt).quoted('Result', result);
          lines.quoted('Error', error).quoted('Stderr', stderr);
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
the pause are not made up. See docs/develop/jobs.md.`,
  examples: ['job pause report --for=2h --why=migration', 'job pause report  # until "job resume"'],
  flags: [
    valueFlag('for', '', 'Length of the pause, such as 2h, 3d or forever; by default until it is resumed'),
    valueFlag('why', '', 'Text that "job show" prints'),
    namespaceFlag,
  ],
  async run(context) {
    const { values } = context;
    const parsedMs = values.text('for') === 'forever' ? Number.POSITIVE_INFINITY : parsePeriodMs(values.text('for'));
    // A text that is no duration counts as 0, and so is rejected.
    const forMs = values.isGiven('for') ? (parsedMs ?? 0) : undefined;
    if (forMs !== undefined && forMs <= 0) throw badArgs('--for must be a positive duration, such as 30m, 2h or 3d');
    const job = await findJob(context, 'job pause');
    await job.control.pause({ for: forMs, why: values.text('why') || undefined }).catch((error: unknown) => {
      if (!hasCode(error, 'invalid_argument')) throw error;
      // The library's advice on removing the end of a pause names its own option (client/once/control.ts).
      throw generalError(escapeControls(error.message.replace(/for: Infinity$/, '--for=forever')));
    });
    const { pause: stored, runs } = await showJob(job);
    const running = runs[0]?.result === 'running' ? `; the run on ${formatIdentity(runs[0])} goes on` : '';
    context.sink.out(`${job.quoted} is paused until ${shorten(stored?.until) ?? 'it is resumed'}${running}\n`);
  },
};

const resume: Command = {
  name: 'job resume',
  usage: '<name>',
  summary: 'End the pause of a job',
  about: 'The job runs again at its next time. To make up a time within the pause, use "leasectl job run".',
  examples: ['job resume report'],
  flags: [namespaceFlag],
  async run(context) {
    const job = await findJob(context, 'job resume');
    const outcome = (await job.control.resume()) ? 'is resumed' : 'is not paused';
    const next = shorten((await job.control.show())?.next);
    context.sink.out(`${job.quoted} ${outcome}${next === undefined ? '' : `; its next time is ${next}`}\n`);
  },
};

const run: Command = {
  name: 'job run',
  usage: '<name>',
  summary: 'Have one instance of a schedule run it now, and wait for the result',
  about: `Runs the job for its latest time, or the one in --at, even during a pause. It waits for a run in progress first. It fails
if the job does, or if no instance takes it within 15 s. For a job of "once", which has no instance, call that with
--occurrence=TIME and --retry. See docs/develop/jobs.md.`,
  examples: ['job run report', 'job run report --at=2027-01-07T02:30:00Z --force'],
  flags: [
    valueFlag('at', '', "A past time of the job's expression, with its offset; by default the latest"),
    switchFlag('force', 'Run it even if the time has succeeded or may have, or is no time of the expression'),
    namespaceFlag,
  ],
  handlesInterrupt: true,
  async run(context) {
    const { values, interrupted: signal } = context;
    const { control, quoted } = await findJob(context, 'job run');
    const options = { at: values.isGiven('at') ? values.text('at') : undefined, force: values.isOn('force'), signal };
    const { occurrence, duration, ...runner } = await control.run(options).catch((error: unknown) => {
      if (hasCode(error, 'cancelled')) throw generalError('context canceled; a run that has started goes on');
      if (!(error instanceof LeaseError) || error.retryable) throw error;
      const output = error.code === 'job_failed' && error.cause !== undefined ? stderrLines(error.cause as JobRun) : [];
      throw generalError([escapeControls(error.message.replace(/use force$/, 'add --force')), ...output].join('\n'));
    });
    const details = duration === undefined ? '' : ` on ${formatIdentity(runner)}, in ${formatDuration(duration)}`;
    context.sink.out(`${quoted} succeeded for ${shorten(occurrence)}${details}\n`);
  },
};

const unschedule: Command = {
  name: 'unschedule',
  usage: '<name>',
  summary: 'Stop expecting a job that was removed, so that it raises no alert',
  about: `Takes the name as "leasectl jobs" shows it. The job's last runs are kept, and a pause ends. An instance that still has the
schedule keeps running it, and the cluster then expects it again. See docs/develop/jobs.md.`,
  examples: ['unschedule shop/invoices'],
  flags: [namespaceFlag],
  noAbbreviation: true,
  async run(context) {
    const { control, quoted } = await findJob(context, 'unschedule', { withSchedule: true });
    await control.unschedule();
    context.sink.out(`${quoted} is no longer expected to run\n`);
  },
};

export const jobCommands: readonly Command[] = [show, pause, resume, run, unschedule];

/**
 * Finds the job that the argument names: in the caller's namespace or, failing that, as a name that includes its
 * namespace. Names are compared as `leasectl jobs` prints them, with control characters escaped. With
 * `withSchedule`, a job that has only runs and no schedule is not found.
 */
async function findJob(context: Context, command: string, { withSchedule = false } = {}): Promise<FoundJob> {
  const name = requireOneArgument(context, `${command} needs the name of a job, as in: leasectl ${command} nightly`);
  const all = (await readJobsShownAs(context, name)).filter(({ schedule }) => !withSchedule || schedule);
  const shownAs = (text: string): readonly JobInfo[] =>
    all.filter((each) => escapeControls(each.namespace + each.name) === escapeControls(text));
  const inNamespace = shownAs(context.values.text('namespace') + name);
  const matches = inNamespace.length > 0 ? inNamespace : shownAs(name);
  // "a/" with "b/c" and "a/b/" with "c" are shown alike. Then --namespace selects one.
  const ofExactNamespace = matches.filter(({ namespace }) => namespace === context.values.text('namespace'));
  const [job, other] = context.values.isGiven('namespace') && ofExactNamespace.length > 0 ? ofExactNamespace : matches;
  const quoted = escapeControls(JSON.stringify(name));
  if (job === undefined) {
    const namespace = escapeControls(context.values.text('namespace'));
    const lacksSlash = context.values.isGiven('namespace') && /[^/]$/.test(namespace);
    const list = escapeControls(suggestCommand(context, 'jobs'));
    const hint = lacksSlash ? `did you mean --namespace=${namespace}/?` : `see ${list}`;
    throw generalError(`no job named ${quoted} has a schedule${withSchedule ? '' : ' or a run'}; ${hint}`);
  }
  if (other !== undefined) throw badArgs(`several namespaces have a job that is shown as ${quoted}; give --namespace`);
  const clientContext = { ...(await context.client()).clientContext, namespace: toBytes(job.namespace) };
  const control = new JobControl(clientContext, job.name, formatIdentity({ host: hostname(), pid: process.pid }));
  // Only instances record their `attempts` option in the schedule.
  return { control, quoted, hasInstances: job.schedule?.attempts !== undefined };
}

async function showJob({ control, quoted }: FoundJob): Promise<JobDetails> {
  const details = await control.show();
  if (details === undefined) throw generalError(`the job ${quoted} has just been removed`);
  return details;
}

function summaryRows(details: JobDetails, { hasInstances }: FoundJob): readonly (readonly string[])[] {
  const { status, failed, cron, timeZone, next, pause, missed } = details;
  const time = formatOccurrence(failed);
  const remedy = hasInstances ? `use "job run" with --at=${time}` : `call "once" with --occurrence=${time} --retry`;
  const why = pause?.why === undefined ? '' : `: ${pause.why}`;
  const until = shorten(pause?.until) ?? 'it is resumed';
  const rows = {
    status,
    failed: failed && `${time}; to repeat it, ${remedy}`,
    paused: pause && `from ${shorten(pause.from)} until ${until}, by ${pause.by}${why}`,
    expression: cron && `${cron} in ${timeZone}`,
    next: shorten(next),
    'given up': missed && formatMissed({ ...missed, fromMs: Date.parse(missed.from), toMs: Date.parse(missed.to) }),
  };
  return Object.entries(rows).flatMap(([label, text]) => (text === undefined ? [] : [[label, escapeControls(text)]]));
}

function stderrLines({ stderr }: JobRun): readonly string[] {
  const lines = stderr?.trimEnd().split(/\r?\n/) ?? [];
  return lines.map((line) => `  | ${escapeControls(line.replaceAll('\t', '  '))}`);
}

/** Removes the milliseconds from an ISO time. */
function shorten(time: string | undefined): string | undefined {
  return time?.replace(/\.\d+Z$/, 'Z');
}
