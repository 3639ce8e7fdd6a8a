/** `npm run bench`: measures the figures of docs/PERFORMANCE.md and docs/internals/benchmarks.md. */

import { CommandLine } from '../cluster/command-line.ts';
import { busyClient } from './bench/busy-client.ts';
import { capacity } from './bench/capacity.ts';
import { commands } from './bench/commands.ts';
import { freshness } from './bench/compare/freshness.ts';
import { roundTrips } from './bench/compare/round-trips.ts';
import { stock } from './bench/compare/stock.ts';
import { failover } from './bench/failover.ts';
import { LoadError } from './bench/go-load.ts';
import { late } from './bench/late/late.ts';
import { power } from './bench/late/power.ts';
import { locks } from './bench/locks/locks.ts';
import { massExpiry } from './bench/mass-expiry.ts';
import { names } from './bench/names.ts';
import { operations } from './bench/operations.ts';
import { type Benchmark, flagNames, flagsHelp, parseOptions, UsageError } from './bench/options.ts';
import { partitions } from './bench/partitions.ts';
import { machineLine } from './bench/report.ts';
import { schedules } from './bench/schedules.ts';
import { waiters } from './bench/waiters.ts';
import { MissingPrerequisite } from './compat/client.ts';
import { EtcdUnavailableError } from './etcd/program.ts';

const benchmarks = new Map<string, Benchmark>(
  Object.entries({
    locks,
    operations,
    commands,
    stock,
    'round-trips': roundTrips,
    freshness,
    late,
    power,
    failover,
    'mass-expiry': massExpiry,
    capacity,
    waiters,
    names,
    partitions,
    schedules,
    'busy-client': busyClient,
  }),
);

function help(): string {
  const entries = [...benchmarks].map(([name, { summary, defaults }]) => {
    const flags = Object.entries(defaults).map(([flag, value]) => `--${flag}=${value}`);
    return `  ${name.padEnd(13)}${summary}\n${' '.repeat(15)}${flags.join(' ')}\n`;
  });
  return `Usage: npm run bench -- BENCHMARK [flags]

Each benchmark starts its own clusters on loopback ports and prints a Markdown table. Run it on an idle Linux machine.
etcd is built once with Go 1.27 or newer. Set BENCH_ETCD=PATH to use another binary.

Benchmarks, with their flags and defaults:
${entries.join('')}
Flags:
${flagsHelp}`;
}

const commandLine: CommandLine = new CommandLine({
  name: 'bench',
  help: help(),
  values: flagNames,
  takesArguments: true,
});
const name = commandLine.args.join(' ');
try {
  const benchmark = benchmarks.get(name);
  if (name === '') {
    process.stdout.write(help());
  } else if (benchmark === undefined) {
    commandLine.fail(`unknown benchmark ${name}`);
  } else {
    process.stdout.write(
      `${await benchmark.run(parseOptions(commandLine.flags, benchmark.defaults))}\n${machineLine()}`,
    );
  }
} catch (error) {
  if (error instanceof UsageError) commandLine.fail(error.message);
  if (!(error instanceof EtcdUnavailableError || error instanceof MissingPrerequisite || error instanceof LoadError)) {
    throw error;
  }
  process.stderr.write(`bench: ${error.message}\n`);
  process.exitCode = 1;
}
