/** `npm run sim:api`: runs seeds of the API simulation. On failure, the last line is a command to replay the seed. */
import { availableParallelism } from 'node:os';
import { CommandLine } from '../cluster/command-line.ts';
import { type ApiSeedFailed, type ApiSeedPassed, runApiSeed } from '../test/sim/api/seed-result.ts';
import { currentCommit } from './sim/progress.ts';
import { runWorkers } from './sim/workers.ts';

const help = `Usage: npm run sim:api [-- flags]

Simulated clients use etcd's lease, lock and election RPCs on members with the real API layer. They set short deadlines, cancel
calls, and retry with the same lease on any member, under faults that include limited bandwidth and expensive requests. What they
saw is checked for mutual exclusion, rising tokens and the lease guarantees. Every fourth seed instead gives one member a long
fault, and checks that the clients of that member leave no lock unused. In another fourth, HTTP locks contend with
those of the library and of Go. See docs/internals/testing.md.

  --http        every seed has HTTP locks
  --enrollment  instead, simulate members with a cluster file, under wiped disks, moves, clones, partitions and crashes
  --once        instead, simulate five instances that call client.once for 1,000 periods, and a year of client.schedule
  --partitions  instead, simulate instances that call client.partitions, through 100 episodes of changes or faults
  --short       with --once, run seeds of a few simulated minutes, so that thousands are affordable
  --seeds=N     number of seeds (default 50; 8 with --once or --partitions)
  --seed=0x…    run this seed and print its faults; with --seeds, the first seed (default: random)
  --jobs=N      parallel processes (default 1; this machine has ${availableParallelism()} cores)
  --help

Exits with 1 if a guarantee is violated.
`;

const commandLine: CommandLine = new CommandLine({
  name: 'sim:api',
  help,
  values: ['seeds', 'seed', 'jobs'],
  switches: ['enrollment', 'once', 'partitions', 'short', 'http'],
});
const { flags } = commandLine;
const variant = ['enrollment', 'once', 'partitions'].find((name) => flags.has(name));
const hasLongSeeds = (variant === 'once' || variant === 'partitions') && !flags.has('short');
process.exitCode = await main();

async function main(): Promise<number> {
  const first = commandLine.seed();
  const count = commandLine.count('seeds', flags.has('seed') ? 1 : hasLongSeeds ? 8 : 50);
  const jobs = commandLine.count('jobs', 1);
  const commit = currentCommit();
  const startMs = performance.now();
  const totals = new Map<string, number>();
  let [passed, simulatedMs] = [0, 0];
  const onPassed = (result: ApiSeedPassed): undefined => {
    simulatedMs += result.simulatedMs;
    for (const [name, number] of Object.entries(result.counts)) totals.set(name, (totals.get(name) ?? 0) + number);
    if (++passed % 25 === 0 || hasLongSeeds) printLine(`${passed}/${count} seeds`);
  };
  printLine(`${count} ${count === 1 ? 'seed' : 'seeds'} from 0x${first.toString(16)}`);
  const worker = `test/sim/${variant ?? 'api'}/seeds-process.ts`;
  const failed =
    count === 1 && variant === undefined
      ? await runApiSeed(first, printLine, flags.has('http') || undefined).then((result) =>
          result.type === 'failed' ? result : onPassed(result),
        )
      : await runWorkers<ApiSeedPassed, ApiSeedFailed>(
          worker,
          { first, count, jobs },
          [...(count === 1 ? ['trace'] : []), ...['short', 'http'].filter((name) => flags.has(name))],
          onPassed,
        );
  if (failed !== undefined) {
    printLine(`FAILED in seed ${failed.seed}, after ${passed} that passed: ${failed.message}`);
    const switches = [variant, 'short', 'http'].flatMap((name) =>
      name !== undefined && flags.has(name) ? `--${name} ` : [],
    );
    printLine(`commit ${commit}; replay: npm run sim:api -- ${switches.join('')}--seed=${failed.seed}`);
    return 1;
  }
  printLine(
    [...totals]
      .map(([name, number]) => `${name} ${number}`)
      .sort()
      .join(', '),
  );
  const seconds = (performance.now() - startMs) / 1_000;
  printLine(
    `${passed} passed: ${(simulatedMs / 1_000).toFixed(0)} s simulated in ${seconds.toFixed(0)} s; commit ${commit}`,
  );
  return 0;
}

function printLine(line: string): void {
  process.stdout.write(`${line}\n`);
}
