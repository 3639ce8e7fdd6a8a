/**
 * `npm run model`: runs the full lease model check. Verifies the rules within every bound, and that removing any guard
 * causes a violation. Prints the table of test/model/README.md.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { bounds, compile, findCompiler, guards, type Run, search } from '../test/model/runs.ts';

const help = `Usage: npm run model [-- flags] [-- name=value …]

Explores every interleaving of the lease rules within small bounds (test/model/lease.cpp, compiled with g++ or clang++). The
rules must hold, and removing any one guard must violate the expected property. Takes about 20 minutes, one core and up to 4 GB.

  --bounds       check only the unmodified rules
  --guards       check only the removed guards
  --short        run only the searches that the test suite runs too
  --seconds=N    time limit per search (default 900)
  --trace        print the steps that lead to each violation
  --help
  name=value …   run one search with these parameters; \`npm run model -- what=\` lists them

Exits with 1 if a search has an unexpected result.
`;

const commandLine: CommandLine = new CommandLine({
  name: 'model',
  help,
  values: ['seconds'],
  switches: ['bounds', 'guards', 'short', 'trace'],
  takesArguments: true,
});
const { flags, args } = commandLine;
const seconds = commandLine.count('seconds', 900);
const name = findCompiler();
if (name === undefined) commandLine.fail('neither g++ nor clang++ is on the PATH (Debian: apt install g++)');
setPriority(10);
const folder = mkdtempSync(join(tmpdir(), 'lease-model-'));
try {
  const program = compile(name, folder);
  process.exitCode = args.length > 0 ? runOne(program) : await runAll(program);
} finally {
  rmSync(folder, { recursive: true });
}

/** Returns the exit code of the search. */
function runOne(program: string): number {
  const { status } = spawnSync(program, ['bits=27', `seconds=${seconds}`, ...args], { stdio: 'inherit' });
  return status ?? 1;
}

async function runAll(program: string): Promise<number> {
  const both = flags.has('bounds') === flags.has('guards');
  const selected: readonly Run[] = [
    ...(both || flags.has('bounds') ? bounds : []),
    ...(both || flags.has('guards') ? guards : []),
  ].filter(({ short }) => short || !flags.has('short'));
  let failures = 0;
  process.stdout.write('| run | result | states | steps | seconds |\n|---|---|---:|---:|---:|\n');
  for (const { args, expected } of selected) {
    const verdict = await search(program, `bits=27 seconds=${seconds} ${args}`);
    const isExpected = verdict.outcome === expected;
    if (!isExpected) failures++;
    const result = isExpected ? expected : `**${verdict.outcome}**, not ${expected}`;
    const { states, depth } = verdict;
    process.stdout.write(`| \`${args}\` | ${result} | ${states} | ${depth} | ${verdict.seconds} |\n`);
    if (flags.has('trace') && verdict.outcome !== 'holds') process.stdout.write(verdict.output);
  }
  process.stdout.write(`\n${selected.length - failures} of ${selected.length} searches had the expected result\n`);
  return failures === 0 ? 0 : 1;
}
