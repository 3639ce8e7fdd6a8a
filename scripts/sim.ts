/**
 * `npm run sim`: simulates the cluster in virtual time, seed after seed, with every check on. A failure is shrunk to a
 * small fault plan and written to a file with a readable trace. The last line is the command that replays it.
 */
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { CommandLine } from '../cluster/command-line.ts';
import { decodeFaultPlan, type FaultPlan } from '../test/sim/fault-plan/fault-plan.ts';
import { generateFaultPlan } from '../test/sim/fault-plan/generate.ts';
import { profiles } from '../test/sim/fault-plan/profiles.ts';
import type { SeedFailed, SeedPassed } from '../test/sim/seed-result.ts';
import { reportFailure, tryOnce } from './sim/failure.ts';
import { Progress } from './sim/progress.ts';
import { runWorkers } from './sim/workers.ts';

const help = `Usage: npm run sim [-- flags]

Runs real nodes on simulated disks, clocks and network, with all checks enabled. Each seed is one run: at least a minute of
faults under load, followed by recovery.

  --seeds=N         number of seeds                            (default 20)
  --seed=0x…        run this seed; with --seeds, the first seed (default: random)
  --profile=NAME    ${Object.keys(profiles).join(', ')}
                    (default usual)
  --plan=FILE       replay a fault plan, such as one saved by a failure
  --jobs=N          parallel processes                         (default 1; this machine has ${availableParallelism()} cores)
  --coverage        print how often each fault and each pair of faults occurred
  --trace=FILE      write an event trace of a single seed or fault plan
  --shrink-seconds=N  time limit for shrinking a failure       (default 60; 0 disables it)
  -w json           one JSON object at the end
  --help

Exit code 1 if a check failed.
`;

const commandLine: CommandLine = new CommandLine({
  name: 'sim',
  help,
  values: ['seeds', 'seed', 'profile', 'plan', 'jobs', 'trace', 'shrink-seconds', 'write-out'],
  switches: ['coverage'],
});
const { flags } = commandLine;
const json = flags.get('write-out') === 'json';
const profile = flags.get('profile') ?? 'usual';
if (profiles[profile] === undefined) {
  commandLine.fail(`--profile=${profile} is not one of ${Object.keys(profiles).join(', ')}`);
}
const shrinkSeconds = commandLine.count('shrink-seconds', 60, 0);
const file = flags.get('plan');
process.exitCode = await main();

async function main(): Promise<number> {
  if (file !== undefined) return runOne(readFaultPlan(file));
  const seed = commandLine.seed();
  if (flags.has('seed') && !flags.has('seeds')) return runOne(generateFaultPlan(seed, profile));
  return runMany(seed, commandLine.count('seeds', 20));
}

/** One run, in this process. */
function runOne(plan: FaultPlan): number {
  const progress = new Progress(1, json);
  const cpuBefore = process.cpuUsage();
  const outcome = tryOnce(plan);
  const { user, system } = process.cpuUsage(cpuBefore);
  if (outcome.failing !== undefined) return reportFailure(plan, outcome, { shrinkSeconds, json, file });
  progress.passed(outcome.report, (user + system) / 1_000);
  const trace = flags.get('trace');
  if (trace !== undefined) outcome.writeTrace(trace);
  progress.finish(`0x${plan.seed.toString(16)}`, plan.profile, flags.has('coverage'));
  if (!json) process.stdout.write(`trace hash ${outcome.report.traceHash}\n`);
  return 0;
}

async function runMany(first: bigint, count: number): Promise<number> {
  const progress = new Progress(count, json);
  if (!json) process.stdout.write(`${count} seeds from 0x${first.toString(16)}, profile ${profile}\n`);
  const range = { first, count, jobs: commandLine.count('jobs', 1) };
  const failed = await runWorkers<SeedPassed, SeedFailed>('test/sim/seeds-process.ts', range, [profile], (passed) =>
    progress.add(passed),
  );
  progress.finish(`0x${first.toString(16)}`, profile, flags.has('coverage'), failed === undefined);
  if (failed === undefined) return 0;
  const plan = generateFaultPlan(BigInt(failed.seed), profile);
  const failing = { invariant: failed.invariant, atMs: failed.atMs };
  return reportFailure(plan, { failing, message: failed.message }, { shrinkSeconds, json });
}

function readFaultPlan(path: string): FaultPlan {
  try {
    return decodeFaultPlan(readFileSync(path, 'utf8'));
  } catch (error) {
    return commandLine.fail(`--plan=${path}: ${error instanceof Error ? error.message : String(error)}`);
  }
}
