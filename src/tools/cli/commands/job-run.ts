/** `leasectl job run` has the instances of schedules make runs: one, or many with `--prefix` or `--failed`. */
import { hasCode } from '../../../client/errors.ts';
import { formatIdentity } from '../../../client/listing/identity.ts';
import { formatOccurrence } from '../../../client/listing/job-status.ts';
import { parseTimeOrLength, parseWrittenTimeMs, type TimeOrLength } from '../../../client/times.ts';
import { formatDuration } from '../../diagnosis/rows.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, generalError } from '../exit.ts';
import { switchFlag, valueFlag } from '../flags.ts';
import type { FlagValues } from '../global-flags.ts';
import {
  type FoundJob,
  findJobs,
  forEachConcurrently,
  isRefusal,
  namespaceFlag,
  prefixFlag,
  withFlagNames,
} from '../job-selection.ts';

/** The runs of one job, in order. Undefined stands for its latest time. */
interface Runs {
  readonly job: FoundJob;
  readonly times: readonly (string | undefined)[];
  /** With `--failed`: the job's times up to this one may have failed too, but its record no longer tells. */
  readonly forgotten?: string | undefined;
}

export const run: Command = {
  name: 'job run',
  usage: '<name>',
  summary: 'Have one instance of a schedule run it now, and wait for the result',
  about: `Runs the job for its latest time, or the one in --at, even during a pause. It waits for a run in progress first. It fails
if the job does, or if no instance takes it within 15 s. With --prefix or --failed, it prints a line for each run, goes on
after a failure, and can safely be repeated. For a job of "once", which has no instance, call that with --occurrence=TIME
and --retry. See docs/develop/jobs.md.`,
  examples: [
    'job run report',
    "job run report --at='2027-01-07 03:30+01' --force",
    'job run --prefix tenant/ --failed --since=6h  # repeats what a bad deploy has failed',
  ],
  flags: [
    valueFlag('at', '', "A past time of the job's expression, with its offset; by default the latest"),
    switchFlag('force', 'Run it even if the time has succeeded or may have, or is no time of the expression'),
    switchFlag('failed', 'Run each time from --since on that has failed and not succeeded since, oldest first'),
    valueFlag('since', '', 'The earliest scheduled time for --failed: a time with its offset, or a length such as 6h'),
    prefixFlag,
    namespaceFlag,
  ],
  handlesInterrupt: true,
  async run(context) {
    const { values } = context;
    const since = parseSince(values);
    const at = values.isGiven('at') ? values.text('at') : undefined;
    // A mistake is reported once, and not for each job.
    if (at !== undefined) parseWrittenTimeMs(at);
    try {
      const jobs = await findJobs(context, 'job run');
      if (since !== undefined) return await runAll(context, await findFailures(context, jobs, since));
      const runs = jobs.map((job) => ({ job, times: [at] }));
      if (values.isGiven('prefix')) return await runAll(context, runs);
      context.sink.out(`${await runOne(context, jobs[0] as FoundJob, at)}\n`);
    } catch (error) {
      const rest = since === undefined ? '' : '; repeat the command for the rest';
      if (hasCode(error, 'cancelled')) throw generalError(`context canceled; a run that has started goes on${rest}`);
      throw isRefusal(error) ? generalError(withFlagNames(error)) : error;
    }
  },
};

/** Returns undefined without `--failed`. A record may reach back for years, so `--since` has no default. */
function parseSince(values: FlagValues): TimeOrLength | undefined {
  if (values.isOn('failed') !== values.isGiven('since')) {
    throw badArgs('--failed and --since need each other, as in: --failed --since=6h');
  }
  if (!values.isOn('failed')) return undefined;
  if (values.isGiven('at') || values.isOn('force')) {
    throw badArgs('--failed chooses the times itself, and repeats no success; omit --at and --force');
  }
  return parseTimeOrLength(values.text('since'));
}

async function findFailures(context: Context, jobs: readonly FoundJob[], since: TimeOrLength): Promise<Runs[]> {
  return await forEachConcurrently(jobs, async (job) => {
    const { failures, forgotten } = await job.control.failuresSince(since, { signal: context.interrupted });
    return { job, times: failures.toReversed(), forgotten };
  });
}

/** Resolves to the line that reports the success. */
async function runOne(
  { values, interrupted: signal }: Context,
  job: FoundJob,
  at: string | undefined,
): Promise<string> {
  const { occurrence, duration, ...runner } = await job.control.run({ at, force: values.isOn('force'), signal });
  const details = duration === undefined ? '' : ` on ${formatIdentity(runner)}, in ${formatDuration(duration)}`;
  return `${job.quoted} succeeded for ${formatOccurrence(occurrence)}${details}`;
}

async function runAll(context: Context, all: readonly Runs[]): Promise<void> {
  const { sink } = context;
  const wanted = all.filter(({ times }) => times.length > 0);
  const total = wanted.reduce((sum, { times }) => sum + times.length, 0);
  const problems = all.flatMap(({ job, forgotten }) => {
    if (forgotten === undefined) return [];
    const remedy = 'give a later --since, and run an earlier time with --at and --force';
    return `${job.quoted} has forgotten which times failed up to ${formatOccurrence(forgotten)}; ${remedy}`;
  });
  if (total === 0 && problems.length === 0) {
    return sink.out('no time has failed since then, or each has been repeated\n');
  }
  sink.out(`running ${countOf(total, 'time')} of ${countOf(wanted.length, 'job')}\n`);
  const counts = { succeeded: 0, skipped: 0, failed: 0 };
  const report = (result: keyof typeof counts, line: string, times = 1): void => {
    counts[result] += times;
    sink.out(`[${counts.succeeded + counts.skipped + counts.failed}/${total}] ${line}\n`);
  };
  await forEachConcurrently(wanted, async ({ job, times }) => {
    for (const [index, at] of times.entries()) {
      try {
        report('succeeded', await runOne(context, job, at));
      } catch (error) {
        if (!isRefusal(error)) throw error;
        if (error.cause === 'succeeded') report('skipped', `${job.quoted} has already succeeded`);
        else if (error.code === 'job_failed') report('failed', withFlagNames(error));
        // The job has no instance, or refuses the request. Its other times would only wait for the same error.
        else return report('failed', withFlagNames(error), times.length - index);
      }
    }
  });
  const skipped = counts.skipped === 0 ? '' : `, and ${counts.skipped} had already`;
  sink.out(`${counts.succeeded} succeeded${skipped}\n`);
  if (counts.failed > 0) {
    problems.unshift(`${counts.failed} of ${countOf(total, 'time')} did not succeed; the lines above say why`);
  }
  if (problems.length > 0) throw generalError(problems.join('\n'));
}

function countOf(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
