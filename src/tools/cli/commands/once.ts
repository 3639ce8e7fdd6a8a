/** `leasectl once` runs a command once per occurrence, on one of the hosts that call it. */
import type { Held, JobContext, OnceOptions } from '../../../client/client.ts';
import { hasCode } from '../../../client/errors.ts';
import { parseOnceKind } from '../../../client/once/options.ts';
import { formatStatus } from '../child.ts';
import type { Command } from '../context.ts';
import { badArgs, Exit, exitCodes, generalError } from '../exit.ts';
import { parsePeriodMs, parseSeconds, switchFlag, valueFlag } from '../flags.ts';
import type { FlagValues } from '../global-flags.ts';
import { commandFlags, parseMaxHoldMs, runJob } from '../lock/job.ts';

const example = "leasectl once report --cron='30 2 * * *' --time-zone=Europe/Berlin -- ./report.sh";

export const once: Command = {
  name: 'once',
  usage: '<name> -- <command> [args...]',
  summary: 'Run a command once per scheduled time, on one of the hosts that call this',
  about: `Call it from the scheduler of every host, with --cron, --every or --occurrence. If the command has already
run or the job is paused, it prints nothing and exits with 0. If it may have run nowhere, it exits with 75. Otherwise the
exit code is the command's. Runs never overlap: the command runs under a lock as with "leasectl lock", and also gets
LEASEHOLD_OCCURRENCE and LEASEHOLD_ATTEMPT. The cluster records its exit status, but none of its output.
See docs/develop/jobs.md.`,
  examples: [
    'once report --every=1h -- ./report.sh  # at most once per hour',
    "once backup --cron='30 4 * * *' --time-zone=Europe/Berlin --retry -- ./backup.sh  # another host repeats a failure",
  ],
  flags: [
    valueFlag('cron', '', 'The cron expression by which the hosts call; a call belongs to the latest of its times'),
    valueFlag('time-zone', '', 'Time zone of --cron; UTC by default, but required if the host has another zone'),
    valueFlag('every', '0', 'Length of a period of up to an hour, such as 15m', 'period'),
    valueFlag('occurrence', '', 'Names what is to run once, such as a release'),
    switchFlag(
      'retry',
      'Repeat a run that failed, crashed or is unknown, and wait for the result of a run in progress',
    ),
    valueFlag('wait', '0', 'Maximum wait for another run; by default one period, or 1h', 'duration'),
    switchFlag('verbose', 'Say why the command did not run'),
    valueFlag('namespace', '', "Prefix of the job's keys, as the library's option `namespace`"),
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
    const runCommand = async ({ lock, occurrence, attempt }: JobContext): Promise<void> => {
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
      throw new Error(formatStatus(failure));
    };
    try {
      const result = await client.once(name, options, runCommand);
      if (!result.ran && ['busy', 'superseded', 'unknown'].includes(result.reason)) {
        exit = new Exit(exitCodes.lockBusy, result.message);
      } else if (!result.ran && context.values.isOn('verbose')) context.sink.err(`${result.message}\n`);
    } catch (error) {
      throw exit ?? (hasCode(error, 'cancelled') ? generalError('context canceled') : error);
    }
    if (exit !== undefined) throw exit;
  },
};

function usageError(missing: string): Exit {
  return badArgs(`once needs ${missing}, as in: ${example}`);
}

function parseOnceOptions(values: FlagValues): OnceOptions {
  if (['cron', 'every', 'occurrence'].filter((flag) => values.isGiven(flag)).length !== 1) {
    throw usageError('one of --cron, --every and --occurrence');
  }
  const given = (flag: string): string | undefined => (values.isGiven(flag) ? values.text(flag) : undefined);
  const every = values.isGiven('every') ? `${Math.max(0, parsePeriodMs(values.text('every')) ?? 0)}ms` : undefined;
  const schedule = {
    cron: given('cron'),
    timeZone: given('time-zone'),
    every,
    occurrence: given('occurrence'),
  } as OnceOptions;
  parseOnceKind(schedule, (mistake) => {
    throw badArgs(`${mistake}. Usage: ${example}`);
  });
  const seconds = parseSeconds(values.text('ttl'));
  if (seconds <= 0n) throw badArgs('--ttl must be positive, as in --ttl=30s');
  return {
    ...schedule,
    retry: values.isOn('retry'),
    timeout: values.isGiven('wait') ? values.ms('wait') : undefined,
    ttl: `${seconds}s`,
    label: values.text('label') || undefined,
  };
}
