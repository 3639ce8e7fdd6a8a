/**
 * `npm run compat`: runs unmodified public clients, programs and test suites against three members of leasehold and
 * then of etcd 3.7. Whatever passes on etcd must pass on leasehold.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { clients } from './compat/clients/all.ts';
import { gaps } from './compat/gaps.ts';
import { type Result, runClient } from './compat/run.ts';
import { countNewFailures, formatResults, outputFormats } from './compat/table.ts';
import { cacheDir, EtcdUnavailableError, findEtcd } from './etcd/program.ts';
import { failsOnSkip } from './skips.ts';
import { root } from './steps.ts';

const help = `Usage: npm run compat [-- client… flags]

Runs unmodified public clients, programs and test suites against three-member clusters of leasehold and etcd 3.7, and prints what
passed. Each is fetched from its registry and built once, in .cache/compat. Select clients by name or by prefix; the default
is all of them.

${clients.map(({ name, what }) => `  ${name.padEnd(16)} ${what}`).join('\n')}

  -w FORMAT        simple, markdown or json (one object per client)   (default simple)
  --outputs=DIR    directory for the output of failed clients
  --help

npm run compat -- requests [flags] sends the same random requests to both and compares the responses; see its --help.

Exit 1: something fails on leasehold that passes on etcd, and is not in scripts/compat/gaps.ts; or lock-faults fails, which does not
run etcd.
`;

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
process.exitCode = await main(process.argv.slice(2));

async function main(args: readonly string[]): Promise<number> {
  if (args[0] === 'requests') return await compareRequests(args.slice(1));
  const commandLine: CommandLine = new CommandLine({
    name: 'compat',
    help,
    values: ['write-out', 'outputs'],
    takesArguments: true,
  });
  const format = commandLine.choice('write-out', outputFormats);
  const prefixes = commandLine.args;
  const unknown = prefixes.find((prefix) => !clients.some(({ name }) => name.startsWith(prefix)));
  if (unknown !== undefined) commandLine.fail(`unknown client ${unknown}`);
  const chosen = clients.filter(({ name }) => prefixes.length === 0 || prefixes.some((each) => name.startsWith(each)));
  const outputs = commandLine.flags.get('outputs') ?? mkdtempSync(join(tmpdir(), 'compat-outputs-'));
  try {
    const etcd = findEtcd(process.env, cacheDir);
    const sides = {
      ours: { name: 'leasehold', command: [process.execPath, join(root, 'dist/bin/leasehold.js')] },
      etcd: { name: `etcd ${etcd.version}`, command: [etcd.program] },
    } as const;
    const results: Result[] = [];
    for (const client of chosen) results.push(await runClient(client, sides, gaps, outputs));
    process.stdout.write(formatResults(results, format));
    const failed = results.filter(
      (result) => countNewFailures([result]) > 0 || (failsOnSkip && result.skipped !== undefined),
    );
    if (failed.length === 0) return 0;
    process.stderr.write(`to repeat: npm run compat -- ${failed.map(({ client }) => client).join(' ')}\n`);
    return 1;
  } catch (error) {
    if (!(error instanceof EtcdUnavailableError)) throw error;
    process.stderr.write(`compat: ${error.message}\n`);
    return 1;
  }
}

async function compareRequests(args: readonly string[]): Promise<number> {
  try {
    findEtcd({ ...process.env, BENCH_ETCD: '' }, cacheDir);
  } catch (error) {
    if (!(error instanceof EtcdUnavailableError)) throw error;
    process.stderr.write(`compat: ${error.message}\n`);
    return 1;
  }
  // The module looks for etcd when it is loaded.
  const { runRequests } = await import('./compat/requests.ts');
  return await runRequests(args);
}
