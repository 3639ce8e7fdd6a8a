/** `npm run verify`: runs the checks that take too long for `.ci/run`, and prints one table. */
import { execFileSync } from 'node:child_process';
import { createHash, randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { cacheDir } from './etcd/program.ts';
import { root } from './steps.ts';
import { allParts, type Part, sampleParts, selectParts } from './verify/parts.ts';
import { formatReport, readReport, runParts } from './verify/run.ts';

const help = `Usage: npm run verify [-- PART… flags]

Runs every check that .ci/run leaves out, with new random seeds, and prints a table. This takes several hours. It needs Linux, root,
and the tools that \`.ci/install --verify\` installs; a check that is skipped fails. Results and logs are kept in .cache/verify, and
the table includes earlier results for the same source.

  PART       run only these parts, such as "mutants", "sim" or "sim:leases"
  --resume   leave out the parts that have already passed on this source, and keep the seed
  --sample   run a few planted bugs, seeds and matrix rows, chosen by the commit hash, as CI does
  --seed=N   the seed of all parts
  --list     print each part and its command
  --help

Exits with 1 if a part that it ran fails.
`;

const commandLine: CommandLine = new CommandLine({
  name: 'verify',
  help,
  values: ['seed'],
  switches: ['resume', 'sample', 'list'],
  takesArguments: true,
});
const { flags, args } = commandLine;
const isSample = flags.has('sample');
const folder = join(cacheDir, 'verify', isSample ? 'sample' : '');
const commit = git('rev-parse', 'HEAD').slice(0, 12);
const source = `${commit}${describeChanges()}`;
const earlier = readReport(folder, source);
const seed = commandLine.count('seed', chooseSeed(), 0);
const parts = (isSample ? sampleParts : allParts)(seed, availableParallelism());
const selected = select();

if (flags.has('list')) for (const { name, command } of selected) process.stdout.write(`${name.padEnd(24)}${command}\n`);
else {
  const report = { source, seed, results: earlier?.results ?? {} };
  const due = selected.filter(({ name }) => !flags.has('resume') || report.results[name]?.passed !== true);
  await runParts(due, report, folder, (text) => process.stdout.write(text));
  process.stdout.write(`\n${formatReport(parts, report, folder)}`);
  process.exitCode = due.every(({ name }) => report.results[name]?.passed) ? 0 : 1;
}

function chooseSeed(): number {
  if (isSample) return Number.parseInt(commit, 16);
  return flags.has('resume') && earlier !== undefined ? earlier.seed : randomInt(2 ** 47);
}

function select(): readonly Part[] {
  try {
    return selectParts(parts, args);
  } catch (error) {
    return commandLine.fail((error as Error).message);
  }
}

/** Empty if the working tree is clean. */
function describeChanges(): string {
  const changes = git('diff', 'HEAD') + git('ls-files', '--others', '--exclude-standard');
  return changes === '' ? '' : `+${createHash('sha256').update(changes).digest('hex').slice(0, 6)}`;
}

function git(...words: readonly string[]): string {
  try {
    return execFileSync('git', words, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 28 });
  } catch {
    return commandLine.fail('this needs git and a clone with its history');
  }
}
