/**
 * `npm run fuzz`: coverage-guided fuzzing of the parsers that read from the network, with Jazzer.js (libFuzzer). The
 * targets are in test/fuzz. The fuzzer is installed on first use, so that `npm test` does not depend on it.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { CommandLine } from '../cluster/command-line.ts';
import { killOnExit } from './compat/child-processes.ts';
import { compile } from './fuzz/compile.ts';
import { installJazzer } from './fuzz/jazzer.ts';
import { root } from './steps.ts';

interface Target {
  readonly name: string;
  /** Space-separated path prefixes under src/ of the code that guides the fuzzer and whose coverage is reported. */
  readonly sources: string;
  /** Synchronous targets run without a thread switch for each input. */
  readonly sync: boolean;
}

const targets: readonly Target[] = [
  { name: 'hpack', sync: true, sources: 'transport/http2/hpack/ transport/http2/request-headers' },
  {
    name: 'peer',
    sync: false,
    sources: `transport/peer/wire/ transport/peer/channel transport/peer/handshake/hello transport/peer/handshake/validate
      transport/peer/handshake/rejection core/raft/validate core/store/commands/tuple core/raft/confchange/membership`,
  },
  {
    name: 'gateway',
    sync: false,
    sources: 'server/api/gateway/json server/api/gateway/handler server/api/gateway/http- server/api/gateway/http1-',
  },
  {
    name: 'http2',
    sync: false,
    sources: `transport/http2/ transport/grpc/call transport/grpc/connection transport/grpc/framing
      transport/grpc/server transport/grpc/compression server/api/gateway/http2-`,
  },
];

const home = join(root, '.cache', 'fuzz');
/** More than one HTTP/2 frame of the maximum size. */
const inputBytesMax = 20_000;
/** An input that takes longer is reported as a hang. */
const inputMsMax = 30_000;
const progressEveryMs = 30_000;

const help = `Usage: npm run fuzz [-- TARGET... --seconds=N]

Fuzzes each target in turn and prints its executions and coverage. Targets: ${targets.map(({ name }) => name).join(', ')} (default: all).
The corpus, coverage data and failing inputs are kept in .cache/fuzz/TARGET; a later run continues from that corpus.

  --seconds=N   time for each target (default 600)

Exits with 1 if an input fails. To reproduce it, copy it to test/fuzz/regressions/TARGET-NAME.bin and run: npx vitest run test/fuzz
`;

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`fuzz: ${(error as Error).message}\n`);
  process.exitCode = 2;
}

async function main(): Promise<number> {
  const commandLine: CommandLine = new CommandLine({ name: 'fuzz', help, values: ['seconds'], takesArguments: true });
  const seconds = commandLine.count('seconds', 600);
  const selected = commandLine.args.length === 0 ? targets : commandLine.args.map(findTarget);
  const jazzer = installJazzer(home);
  let failures = 0;
  for (const target of selected) if (!(await fuzz(jazzer, target, seconds))) failures++;
  return failures === 0 ? 0 : 1;
}

function findTarget(name: string): Target {
  const target = targets.find((each) => each.name === name);
  if (target === undefined) throw new Error(`unknown target ${name}; --help lists the targets`);
  return target;
}

/** Prints the result, and returns whether all inputs passed. */
async function fuzz(jazzer: readonly string[], target: Target, seconds: number): Promise<boolean> {
  const folder = join(home, target.name);
  const command = [...jazzer, ...(await prepare(target, folder))];
  const options = ['--', `-max_len=${inputBytesMax}`, `-artifact_prefix=${folder}${sep}`];
  process.stderr.write(`${target.name}: fuzzing for ${seconds} s\n`);
  const output = await run(target, 'fuzz.log', [...command, ...options, `-max_total_time=${seconds}`]);
  if (output === undefined) return false;
  const [, count] = /^#(\d+)\s+DONE\s+cov:/m.exec(output) ?? [];
  if (count === undefined) {
    throw new Error(`Jazzer.js stopped early or had no coverage feedback; see ${join(folder, 'fuzz.log')}`);
  }
  // Source coverage slows the target down, so it is measured by replaying the corpus.
  const replay = [
    '--mode=regression',
    '--coverage',
    '--coverageReporters=json-summary',
    `--coverageDirectory=${folder}`,
  ];
  if ((await run(target, 'coverage.log', [...command, ...replay, ...options])) === undefined) return false;
  const executions = Number(count).toLocaleString('en-US');
  process.stdout.write(`${target.name}: no failure in ${executions} executions; ${readCoverage(folder)}\n`);
  return true;
}

/** Compiles the target and writes its seed corpus. Returns Jazzer's arguments. */
async function prepare({ name, sources, sync }: Target, folder: string): Promise<readonly string[]> {
  const corpus = join(folder, 'corpus');
  const build = join(folder, 'build');
  await compile(`test/fuzz/${name}-target.ts`, build);
  const entry = join(build, `test/fuzz/${name}-target.js`);
  const { seeds } = (await import(pathToFileURL(entry).href)) as { seeds(): readonly Uint8Array[] };
  mkdirSync(corpus, { recursive: true });
  for (const [i, seed] of seeds().entries()) writeFileSync(join(corpus, `seed-${i}`), seed);
  // Jazzer compares these with the paths that Node.js loads, in which symbolic links are resolved.
  const includes = sources.split(/\s+/).map((source) => `--includes=${join(realpathSync(build), 'src', source)}`);
  return [entry, corpus, ...includes, '--disableBugDetectors=.*', `--timeout=${inputMsMax}`, `--sync=${sync}`];
}

/**
 * Returns Jazzer's output. After a failure it prints the output and returns undefined. The output goes to a file,
 * because libFuzzer drops what a full pipe does not accept.
 */
async function run(
  { name }: Target,
  logName: string,
  [program = '', ...args]: readonly string[],
): Promise<string | undefined> {
  const log = join(home, name, logName);
  const file = openSync(log, 'w');
  const child = killOnExit(spawn(program, args, { cwd: root, stdio: ['ignore', file, file] }));
  closeSync(file);
  const progress = setInterval(() => process.stderr.write(`${name}: ${readProgress(log)}\n`), progressEveryMs);
  const [code] = await once(child, 'close').finally(() => clearInterval(progress));
  const output = readFileSync(log, 'utf8');
  if (code === 0) return output;
  process.stdout.write(`${output.replace(/^#\d.*\n/gm, '')}${name}: FAILED; --help explains how to reproduce it\n`);
  return undefined;
}

function readProgress(log: string): string {
  const [, executions, edges] = [...readFileSync(log, 'utf8').matchAll(/^#(\d+)\s.* cov: (\d+)/gm)].at(-1) ?? [];
  return executions === undefined ? 'loading' : `${executions} executions, ${edges} edges`;
}

function readCoverage(folder: string): string {
  const kinds = ['statements', 'branches'] as const;
  type Summary = { total: Record<(typeof kinds)[number], { covered: number; total: number }> };
  const { total } = JSON.parse(readFileSync(join(folder, 'coverage-summary.json'), 'utf8')) as Summary;
  return kinds.map((kind) => `${total[kind].covered} of ${total[kind].total} ${kind}`).join(', ');
}
