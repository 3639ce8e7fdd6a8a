/** The command line of `leasehold-cluster --chaos`. */
import { shellWord } from '../../../src/base/shell.ts';
import { CommandLine } from '../../command-line.ts';

export const holderFaults = ['pause-holder', 'kill-holder', 'isolate-holder', 'delay-holder'] as const;
export const memberFaults = ['kill-member', 'pause-member', 'isolate-member', 'slow-members', 'lose-quorum'] as const;
export type HolderFault = (typeof holderFaults)[number];
export type Fault = HolderFault | (typeof memberFaults)[number];

export function isHolderFault(fault: Fault): fault is HolderFault {
  return holderFaults.some((each) => each === fault);
}

/** Prefixes of names, in which `*` is any text. */
export interface Selection {
  /** Empty if all are selected. The names that match a prefix with `*` are one kind. */
  readonly only: readonly string[];
  readonly skipped: readonly string[];
}

export interface Options {
  readonly command: readonly string[];
  readonly instances: number;
  /** Infinite if the run lasts until Ctrl-C. */
  readonly durationMs: number;
  readonly faults: readonly Fault[];
  readonly locks: Selection;
  readonly seed: bigint;
  /** A shell command. */
  readonly check: string | undefined;
  /** Whether a copy that exits after the first fault has begun is started again. */
  readonly restarts: boolean;
  /** Prefixes of the locks that may stay vacant. */
  readonly mayStayVacant: readonly string[];
  readonly reportDirectory: string;
  readonly isJson: boolean;
  /** The command that repeats the run. */
  readonly repeat: string;
}

const instancesMax = 20;
const prefixFlags = ['lock', 'skip-lock', 'allow-vacant'];
const example = 'leasehold-cluster --chaos --instances=3 -- node app.js';
const help = `Usage: leasehold-cluster --chaos [flags] -- COMMAND [ARG...]

Starts a temporary cluster and copies of COMMAND, and injects one fault after another. Each copy finds its number in
LEASEHOLD_INSTANCE, and its endpoints in LEASEHOLD_ENDPOINTS and ETCDCTL_ENDPOINTS; new Client() uses them. The run fails if
--check fails, if a copy exits, if a lock or election that had contenders stays vacant, or if a kind of lock was not hit.
See docs/operate/chaos-testing.md.

  --instances=N    number of copies, up to ${instancesMax} (default 3)
  --minutes=N      begin faults for this long, and until each kind is hit; fractions are allowed (default: until Ctrl-C)
  --check=COMMAND  a shell command that tests your invariant: before the first fault, after each, and at the end
  --fault=LIST     comma-separated; "holder" and "member" select a group (default: all)
                     pause-holder    pause the copy that holds a lock or leads, past its TTL
                     kill-holder     kill that copy, and start it again
                     isolate-holder  cut it off from the cluster, past its TTL
                     delay-holder    delay its requests by about its TTL
                     kill-member     kill a member, and start it again
                     pause-member    pause a member
                     isolate-member  cut a member off from the others; clients still reach it
                     slow-members    add 100 to 500 ms between members
                     lose-quorum     kill two of the three members, for longer than the TTL
  --lock=LIST      aim only at locks, elections, jobs and partitions whose names have these prefixes (default: all);
                   the names that match a prefix with *, such as 'user/*', are one kind
  --skip-lock=LIST prefixes of those that no fault needs to hit
  --seed=0x…       repeat a run's choices of faults, members and durations (default: random)
  --restart        start a copy again if it exits, as its supervisor would, instead of failing
  --allow-vacant=LIST   prefixes of the locks that may stay vacant
  --report=DIR     where report.html and report.json are written (default: chaos-report)
  -w json          print the result as JSON, and the progress to standard error

Exits with 0 if the run passed, 1 if it failed, 2 if it could not start, and 130 if it was interrupted before --minutes.
`;

/** Exits with 2 after a usage error. */
export function parseOptions(argv: readonly string[]): Options {
  const dashes = argv.includes('--') ? argv.indexOf('--') : argv.length;
  const values = ['instances', 'minutes', 'check', 'fault', 'seed', 'report', 'write-out', ...prefixFlags];
  const usage = {
    name: 'leasehold-cluster --chaos',
    help,
    values,
    switches: ['chaos', 'restart'],
    takesArguments: true,
  };
  const commandLine: CommandLine = new CommandLine(usage, argv.slice(0, dashes));
  const { flags } = commandLine;
  const command = argv.slice(dashes + 1);
  const [stray] = commandLine.args;
  if (stray !== undefined) {
    commandLine.fail(
      `"${stray}" is not a flag; quote the value of --check, and put -- before the command, as in ${example}`,
    );
  }
  if (!command[0]) commandLine.fail(`give your application's command after --, as in ${example}`);
  const instances = commandLine.count('instances', 3);
  if (instances > instancesMax) commandLine.fail(`--instances must be ${instancesMax} at most`);
  const minutes = Number(flags.get('minutes') ?? Number.POSITIVE_INFINITY);
  if (!(minutes > 0)) commandLine.fail('--minutes must be a number above 0, such as 0.5');
  for (const name of ['check', 'report']) if (flags.get(name)?.trim() === '') commandLine.fail(`--${name} is empty`);
  const seed = commandLine.seed();
  const repeated = [...flags]
    .filter(([name]) => name !== 'seed' && name !== 'write-out')
    .map(([name, value]) => (values.includes(name) ? `--${name}=${shellWord(value)}` : `--${name}`));
  return {
    command,
    instances,
    durationMs: 60_000 * minutes,
    faults: parseFaults(commandLine),
    locks: { only: parsePrefixes(commandLine, 'lock'), skipped: parsePrefixes(commandLine, 'skip-lock') },
    seed,
    check: flags.get('check'),
    restarts: flags.has('restart'),
    mayStayVacant: flags.get('allow-vacant')?.split(',') ?? [],
    reportDirectory: flags.get('report') ?? 'chaos-report',
    isJson: commandLine.choice('write-out', ['text', 'json']) === 'json',
    repeat: [
      'npx leasehold-cluster',
      ...repeated,
      `--seed=0x${seed.toString(16)}`,
      '--',
      ...command.map(shellWord),
    ].join(' '),
  };
}

function parsePrefixes(commandLine: CommandLine, flag: string): readonly string[] {
  const prefixes = commandLine.flags.get(flag)?.split(',') ?? [];
  if (prefixes.includes('')) commandLine.fail(`--${flag} has an empty prefix; write it as in --${flag}=order/,report`);
  return prefixes;
}

function parseFaults(commandLine: CommandLine): readonly Fault[] {
  // Windows cannot suspend a process.
  const isAvailable = (fault: Fault): boolean => process.platform !== 'win32' || !fault.startsWith('pause-');
  const all = [...holderFaults, ...memberFaults].filter(isAvailable);
  const selected = (commandLine.flags.get('fault') ?? 'holder,member').split(',').flatMap((name) => {
    const matches =
      name === 'holder' ? holderFaults : name === 'member' ? memberFaults : all.filter((each) => each === name);
    if (matches.length === 0) commandLine.fail(`--fault=${name} is not one of holder, member, ${all.join(', ')}`);
    return matches;
  });
  return all.filter((fault) => selected.includes(fault));
}
