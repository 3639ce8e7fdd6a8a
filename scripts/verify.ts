/** `npm run verify`: runs the checks that use real time or take too long for `.ci/run`, and prints one table. */
import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { cacheDir } from './etcd/program.ts';
import { root } from './steps.ts';
import { listChanges, readWorkingTree } from './verify/git.ts';
import { SourceTree } from './verify/inputs.ts';
import { allParts, sampleParts } from './verify/parts.ts';
import { type DuePart, selectByName, selectChanged, selectUnfinished } from './verify/plan.ts';
import { formatResults, readResult } from './verify/results.ts';
import { runParts } from './verify/run.ts';

const help = `Usage: npm run verify [-- PART… flags]

Runs every check that .ci/run leaves out, with new random seeds, and prints a table. All parts take several hours. They need git, Linux,
root, and the tools that \`.ci/install --verify\` installs; a check that is skipped fails. Logs and results are kept in .cache/verify.
A result stays valid, also in later commits, until a file changes on which its part depends.

  PART         only these parts, such as "mutants", "sim" or "sim:leases"
  --since=REF  only the parts that depend on a file that differs from this commit
  --resume     only the parts without a valid pass; a part that failed keeps its seed
  --list       print the selected parts, their commands and why they are selected, and run nothing
  --sample     run a few fixed seeds and planted bugs instead, as CI does
  --seed=N     the seed of all parts
  --help

Exits with 1 if a part that it ran fails.
`;

const commandLine: CommandLine = new CommandLine({
  name: 'verify',
  help,
  values: ['seed', 'since'],
  switches: ['resume', 'sample', 'list'],
  takesArguments: true,
});
const { flags, args } = commandLine;
const isSample = flags.has('sample');
const folder = join(cacheDir, 'verify', isSample ? 'sample' : '');
const seed = commandLine.count('seed', isSample ? 1 : randomInt(2 ** 47), 0);
const parts = isSample ? sampleParts(seed) : allParts(seed, availableParallelism());
const readTree = (): SourceTree => new SourceTree(readWorkingTree(root));
const print = (text: string | Uint8Array): void => void process.stdout.write(text);
const due = select();

if (flags.has('list')) {
  for (const { name, command, reasons } of due) {
    print(`${name.padEnd(24)}${command}${reasons.length === 0 ? '' : `  # ${reasons.join('; ')}`}\n`);
  }
  print(`${due.length} of ${parts.length} parts\n`);
} else {
  process.exitCode = (await runParts(due, folder, readTree, print)) ? 0 : 1;
  print(`\n${formatResults(folder, parts, readTree())}`);
}

function select(): readonly DuePart[] {
  try {
    const contents = readWorkingTree(root);
    const since = flags.get('since');
    const named = selectByName(parts, args);
    const changed = since === undefined ? named : selectChanged(named, contents, listChanges(root, since));
    if (!flags.has('resume')) return changed;
    return selectUnfinished(changed, new SourceTree(contents), (part) => readResult(folder, part));
  } catch (error) {
    return commandLine.fail((error as Error).message.trimEnd());
  }
}
