/** `leasectl once` runs a command once per period across hosts, and `leasectl jobs` shows the last run of each job. */
import type { Held, JobContext, OnceOptions } from '../../../client/client.ts';
import { hasCode } from '../../../client/errors.ts';
import { jobLockName, jobRow, listJobs } from '../../../client/listing/jobs.ts';
import type { StoredKey } from '../../../client/listing/queues.ts';
import { formatDuration } from '../../diagnosis/rows.ts';
import type { Command, Context } from '../context.ts';
import { badArgs, Exit, exitCodes, formatError, generalError } from '../exit.ts';
import { parsePeriodMs, parseSeconds, switchFlag, valueFlag } from '../flags.ts';
import type { FlagValues } from '../global-flags.ts';
import { commandFlags, parseMaxHoldMs, runJob } from '../lock/job.ts';
import { alignColumns, formatTable } from '../output/table.ts';

const titles = ['NAME', 'OCCURRENCE', 'STARTED', 'TOOK', 'WHERE', 'RESULT'];
const namespaceFlag = valueFlag('namespace', '', "Prefix of the job's keys, as the library's option `namespace`");

export const once: Command = {
  name: 'once',
  usage: '<name> -- <command> [args...]',
  summary: 'Run a command once per period, on one of the hosts that call this',
  about: `Call it from the scheduler of every host, with --every or --occurrence. If the command has already run, it prints
nothing and exits with 0. If another run was in the way, it exits with 75. Otherwise the exit code is the command's.
Runs never overlap: the command runs under a lock as with "leasectl lock", and also gets LEASEHOLD_OCCURRENCE and
LEASEHOLD_ATTEMPT. See docs/develop/jobs.md.`,
  examples: [
    'once report --every=1h -- ./report.sh  # at most once per hour',
    'once backup --occurrence="$(date +%F)" --retry -- ./backup.sh  # per local day; another host repeats a failure',
  ],
  flags: [
    valueFlag('every', '0', 'Length of a period, such as 15m, 1h or 1d', 'period'),
    valueFlag('occurrence', '', 'Names what is to run once, such as a local date'),
    switchFlag('retry', 'Repeat a run that failed or crashed, and wait for the result of a run in progress'),
    valueFlag('wait', '0', 'Maximum wait for another run; by default one period, or 1h', 'duration'),
    switchFlag('verbose', 'Say why the command did not run'),
    namespaceFlag,
    ...commandFlags,
  ],
  handlesInterrupt: true,
  noAbbreviation: true,
  async run(context) {
    const [name = '', ...argv] = context.args;
    if (name === '' || argv.length === 0 || context.childArgv.length > argv.length) {
      throw usageError('a name and a command');
    }
    const options = { ...parseOnceOptions(context.values), signal: context.interrupted };
    const maxHoldMs = parseMaxHoldMs(context.values);
    const client = await context.client();
    context.trapStopSignals();
    let exit: Exit | undefined;
    const job = async ({ lock, occurrence, attempt }: JobContext): Promise<void> => {
      const held = lock as Held;
      const env = { ...context.env, LEASEHOLD_OCCURRENCE: occurrence, LEASEHOLD_ATTEMPT: String(attempt) };
      const holder = { client, session: held.acquired.handle.session, held };
      const failure = await runJob(context, holder, { argv, env, maxHoldMs });
      // A command may handle the signal, and exit with 0 although its work is not done.
      if (failure === undefined && context.interrupted.aborted) {
        exit = generalError('the command was interrupted, so its run counts as failed');
        throw new Error('interrupted');
      }
      if (failure === undefined) return;
      exit = new Exit(failure.shellCode, failure.hasStarted ? '' : failure.text);
      throw new Error(failure.text);
    };
    try {
      const result = await client.once(name, options, job);
      if (!result.ran && ['busy', 'superseded'].includes(result.reason)) {
        exit = new Exit(exitCodes.lockBusy, result.message);
      } else if (!result.ran && context.values.isOn('verbose')) context.sink.err(`${result.message}\n`);
    } catch (error) {
      throw exit ?? (hasCode(error, 'cancelled') ? generalError('context canceled') : error);
    }
    if (exit !== undefined) throw exit;
  },
};

function usageError(missing: string): Exit {
  return badArgs(`once needs ${missing}, as in: leasectl once report --every=1h -- ./report.sh`);
}

function parseOnceOptions(values: FlagValues): OnceOptions {
  if (values.isGiven('every') === values.isGiven('occurrence')) throw usageError('either --every or --occurrence');
  const [every, occurrence] = [parsePeriodMs(values.text('every')) ?? 0, values.text('occurrence')];
  if (values.isGiven('every') ? every < 1 : !/^.{1,100}$/s.test(occurrence)) {
    throw usageError('a positive --every, or an --occurrence of 1 to 100 characters');
  }
  const seconds = parseSeconds(values.text('ttl'));
  if (seconds <= 0n) throw badArgs('--ttl must be positive, as in --ttl=30s');
  return {
    ...(values.isGiven('every') ? { every: `${every}ms` } : { occurrence }),
    retry: values.isOn('retry'),
    timeout: values.isGiven('wait') ? values.ms('wait') : undefined,
    ttl: `${seconds}s`,
    label: values.text('label') || undefined,
  };
}

export const jobs: Command = {
  name: 'jobs',
  usage: '[prefix]',
  summary: 'List the jobs of "once" with their last run',
  about: `Prints when, where and for how long each job last ran, and its result. The result "lost" means that the process crashed
or lost the job's lock. Times are in UTC. See docs/develop/jobs.md.`,
  examples: ['jobs', 'jobs --namespace=shop/ -w json'],
  flags: [namespaceFlag],
  prints: 'rows',
  noAbbreviation: true,
  async run(context) {
    if (context.args.length > 1) throw badArgs('jobs takes at most one argument, a prefix of the names');
    const found = listJobs(await readKeys(context, jobLockName(context.args[0] ?? '')), '');
    const rows = found.map((job) => jobRow(job, formatDuration));
    context.output.rows({
      simple: () => alignColumns([titles, ...rows], { leftAligned: titles.length }).map((line) => `${line}\n`),
      table: () => formatTable(titles, rows),
      json: () => ({ jobs: found.map(({ name, lastRun }) => ({ name, ...lastRun })) }),
      fields: (lines) => {
        for (const { name, lastRun } of found) {
          const { occurrence, attempt, result, error = '', token, host, pid, label = '', startedAt } = lastRun;
          lines.quoted('Name', name).quoted('Occurrence', occurrence).plain('Attempt', attempt);
          lines.quoted('Result', result).quoted('Error', error).plain('Token', token);
          lines.quoted('Host', host).plain('Pid', pid).quoted('Label', label).plain('StartedAt', startedAt);
          if (lastRun.duration !== undefined) lines.plain('Duration', lastRun.duration);
          lines.blankLine();
        }
      },
    });
  },
};

async function readKeys({ client, interrupted }: Context, prefix: string): Promise<readonly StoredKey[]> {
  const keys: StoredKey[] = [];
  try {
    for await (const kv of (await client()).scan({ prefix }, { pageSize: 100, signal: interrupted })) keys.push(kv);
  } catch (error) {
    if (!hasCode(error, 'permission_denied')) throw error;
    throw generalError(`${formatError(error)}; give a prefix or a --namespace that the user may read`);
  }
  return keys;
}
