/**
 * `npm run chaos:matrix`: counts the sessions that etcd's Go client loses while a member is faulty or another client
 * floods the cluster.
 */
import { rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { defaultProgram } from '../cluster/launcher/member-process.ts';
import { machineLine, progress } from './bench/report.ts';
import type { Server } from './compat/cluster.ts';
import { cacheDir, findEtcd } from './etcd/program.ts';
import { buildGoProgram } from './matrix/go-program.ts';
import { formatSummary, formatTable, isFailure, type Result } from './matrix/results.ts';
import { type Route, routes } from './matrix/routes.ts';
import { libraryLeaseCount, type Row, rows, selectRows, sessionCount } from './matrix/rows.ts';
import { missingRequirement, runRow } from './matrix/run.ts';

const help = `Usage: npm run chaos:matrix -- [flags] [ROW...]

For each row, starts three members and ${sessionCount} Go clientv3 sessions (TTL 5 s, default settings) beside ten puts
per second, then injects a fault or a flood. Prints a Markdown table. Exits with 1 if leasehold loses a session, expires
an abandoned lease late or changes its leader in the row "healthy", or if a row has no effect.
Needs Linux, root, Go, iproute2 and nftables.

  ROW               runs the rows whose names contain it, such as "disk" or "flood"
  --product=NAME    leasehold or etcd (default: both)
  --via=ROUTE       what the sessions are given: endpoints (all three; the default), name (one DNS name) or haproxy.
                    The last two add ${libraryLeaseCount} leases of the Node.js client.
  --minutes=N       duration of each row (default: 8 to 30 s, and 30 minutes for "healthy")
  --parallel=N      fault rows that run at a time (default: one per core, up to 4); a row with a load always runs alone
  --program=PATH    the leasehold.js to run (default: this build)
  --require-leader  gives the sessions a context made by clientv3.WithRequireLeader
  --keep-logs       keeps the logs of all rows in .cache/matrix, not only those of failing rows

Rows (* runs only when named in full):
${rows.map(({ name, description, optIn }) => `  ${`${name}${optIn ? ' *' : ''}`.padEnd(29)}${description}\n`).join('')}`;

interface Plan {
  readonly selected: readonly Row[];
  readonly servers: readonly Server[];
  readonly seconds: number | undefined;
  readonly parallel: number;
  readonly keepLogs: boolean;
  readonly requireLeader: boolean;
  readonly route: Route;
  readonly goProgram: string;
}

async function readPlan(): Promise<Plan> {
  const { flags, args } = new CommandLine({
    name: 'chaos:matrix',
    help,
    values: ['product', 'via', 'minutes', 'parallel', 'program'],
    switches: ['keep-logs', 'require-leader'],
    takesArguments: true,
  });
  const { product, via = 'endpoints', minutes, program = defaultProgram } = Object.fromEntries(flags);
  const selected = selectRows(args);
  const seconds = minutes === undefined ? undefined : Math.round(60 * parseInRange('minutes', minutes, 0.1, 1_440));
  // Each row starts three members. With more rows than cores, they stall each other, and lose sessions without a fault.
  const parallel = parseInRange('parallel', flags.get('parallel') ?? `${Math.min(4, availableParallelism())}`, 1, 8);
  const route = routes.find((name) => name === via);
  if (route === undefined) throw new Error(`--via must be one of ${routes.join(', ')}`);
  const missing = missingRequirement(route);
  if (missing !== undefined) throw new Error(missing);
  const products = product === undefined ? ['leasehold', 'etcd'] : [product];
  const servers = products.map((name) => resolveServer(name, program));
  return {
    selected,
    servers,
    seconds,
    parallel,
    keepLogs: flags.has('keep-logs'),
    requireLeader: flags.has('require-leader'),
    route,
    goProgram: await buildGoProgram(),
  };
}

function parseInRange(flag: string, text: string, min: number, max: number): number {
  if (Number(text) >= min && Number(text) <= max) return Number(text);
  throw new Error(`--${flag} must be a number from ${min} to ${max}`);
}

function resolveServer(name: string, leasehold: string): Server {
  if (name === 'leasehold') return { name, command: [process.execPath, resolve(leasehold)] };
  if (name !== 'etcd') throw new Error('--product must be leasehold or etcd');
  const { program, version } = findEtcd(process.env, cacheDir);
  return { name: `etcd ${version}`, command: [program] };
}

async function runAll({ selected, servers, seconds, parallel, keepLogs, ...settings }: Plan): Promise<Result[]> {
  const runs = selected.flatMap((row) => servers.map((server) => ({ row, server })));
  const results: Result[] = [];
  const work = async (queue: Iterable<(typeof runs)[number]>): Promise<void> => {
    for (const { row, server } of queue) {
      const logs = join(cacheDir, 'matrix', `${row.name}-${server.name.split(' ')[0]}-${Date.now()}`);
      const outcome = await runRow({ rowName: row.name, server, seconds: seconds ?? row.seconds, ...settings }, logs);
      const result = { row, product: server.name, outcome };
      results.push(result);
      progress(`[${results.length}/${runs.length}] ${isFailure(result) ? 'FAILED ' : ''}${formatSummary(result)}`);
      if (keepLogs || isFailure(result)) progress(`  logs: ${logs}`);
      else rmSync(logs, { recursive: true });
    }
  };
  progress(`${runs.length} runs on Node ${process.versions.node}`);
  setInterval(() => progress(`${Math.round(process.uptime() / 60)} min elapsed`), 60_000).unref();
  const faults = runs.filter(({ row }) => row.load === undefined).values();
  await Promise.all(Array.from({ length: parallel }, () => work(faults)));
  await work(runs.filter(({ row }) => row.load !== undefined));
  return results;
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
const plan = await readPlan().catch((error: Error) => {
  process.stderr.write(`chaos:matrix: ${error.message}\n`);
  process.exit(2);
});
const results = await runAll(plan);
process.stdout.write(
  formatTable(
    plan.selected,
    plan.servers.map(({ name }) => name),
    results,
  ),
);
process.stderr.write(machineLine());
const failedRows = new Set(results.filter(isFailure).map(({ row }) => row.name));
if (failedRows.size > 0) {
  process.stderr.write(`to repeat: npm run chaos:matrix -- --via=${plan.route} ${[...failedRows].join(' ')}\n`);
}
process.exitCode = failedRows.size > 0 ? 1 : 0;
