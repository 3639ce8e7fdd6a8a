/**
 * `npm run mutants`: applies each mutant in `test/mutants/` to a copy of the tree, and runs the simulator until an
 * invariant fails. This shows that the checks detect real bugs.
 */

import { CommandLine } from '../cluster/command-line.ts';
import { fastest, mutants } from '../test/mutants/all.ts';
import type { Mutant, SearchName } from '../test/mutants/mutant.ts';
import { type MutantResult, MutantRunner } from '../test/mutants/runner.ts';
import { seedsMax } from '../test/mutants/searches.ts';

const help = `Usage: npm run mutants [-- flags]

Applies each mutant (a small bug, as a patch) to a temporary copy of the tree, and runs seeds until a named invariant is violated.
Exits with 1 if a mutant survives, an equivalent mutant is caught, or a patch no longer applies.

  --only=LIST      comma-separated mutant ids, such as M22,O5
  --fastest        only the mutants that the test suite runs
  --seeds=N        maximum number of seeds per search (default 2000)
  --minutes=N      time limit per mutant (default 20)
  --from=SEED      first seed (default 1)
  --hunt=PREFIX    only searches whose name has this prefix (sim, sim:leases, raft, scenario)
  --clean          run the searches on the unmodified tree, where they must pass (--seeds defaults to 50)
  --verbose        print the first line of each failure
  --list           list the mutants and exit
  -w json          print one JSON object per mutant
  -w markdown      print one table row per mutant
  --help
`;

const commandLine: CommandLine = new CommandLine({
  name: 'mutants',
  help,
  values: ['only', 'seeds', 'minutes', 'from', 'hunt', 'write-out'],
  switches: ['fastest', 'clean', 'verbose', 'list'],
});
const { flags } = commandLine;
const format = commandLine.choice('write-out', ['text', 'json', 'markdown']);
const limits = {
  firstSeed: positiveFlag('from', 1),
  seeds: positiveFlag('seeds', flags.has('clean') ? 50 : 2_000),
  seconds: 60 * positiveFlag('minutes', 20),
};
const selected = selectMutants();
if (flags.has('list')) {
  for (const { id, what, caughtBy } of selected) printLine(`${id.padEnd(5)} ${what}  [${caughtBy.join(', ')}]`);
  process.exit(0);
}
process.exitCode = flags.has('clean') ? await runClean() : await runMutants();

async function runMutants(): Promise<number> {
  const runner = new MutantRunner();
  const failed: string[] = [];
  printLine(formatRow('mutant', 'verdict', 'by', 'seeds', 'seconds', 'search', 'description'));
  try {
    for (const mutant of selected) {
      const verdict = await runner.test(mutant, limits);
      if (!verdict.good) failed.push(mutant.id);
      if (format === 'json') process.stdout.write(`${JSON.stringify(verdict)}\n`);
      else if (format === 'markdown') process.stdout.write(`${formatMarkdown(mutant, verdict)}\n`);
      else printVerdict(mutant, verdict);
    }
  } finally {
    runner.close();
  }
  printLine(`${selected.length - failed.length} of ${selected.length} mutants had the expected result`);
  if (failed.length > 0) printLine(`to repeat: npm run mutants -- --only=${failed.join()}`);
  return failed.length === 0 ? 0 : 1;
}

async function runClean(): Promise<number> {
  const runner = new MutantRunner();
  let failures = 0;
  const names = [...new Set(selected.flatMap((mutant) => mutant.searches))];
  try {
    for (const name of names) failures += await runCleanSearch(runner, name);
  } finally {
    runner.close();
  }
  return failures === 0 ? 0 : 1;
}

async function runCleanSearch(runner: MutantRunner, name: SearchName): Promise<number> {
  const events = await runner.run(name, { ...limits, seeds: Math.min(limits.seeds, seedsMax(name)) });
  const broken = events.filter(({ type }) => type !== 'end');
  const seeds = events.find(({ type }) => type === 'end')?.seeds ?? 0;
  printLine(`${broken.length === 0 ? 'clean ' : 'BROKEN'} ${name.padEnd(32)} ${seeds} seeds`);
  for (const { message } of broken) printLine(`       ${message ?? ''}`);
  return broken.length;
}

function printVerdict(mutant: Mutant, verdict: MutantResult): void {
  const { id, outcome, good, invariant, seeds, seconds, hunt, what, line, crashes } = verdict;
  const expected = invariant === undefined || mutant.caughtBy.includes(invariant);
  const word = good ? outcome : outcome.toUpperCase();
  printLine(
    formatRow(
      id,
      word,
      `${invariant ?? '-'}${expected ? '' : ' (!)'}`,
      `${seeds}`,
      seconds.toFixed(1),
      hunt ?? '-',
      what,
    ),
  );
  if (!good || flags.has('verbose')) {
    printLine(`      ${crashes > 0 ? `${crashes} crashes without an invariant id; ` : ''}${line.slice(0, 200)}`);
  }
}

function formatMarkdown(mutant: Mutant, { id, outcome, invariant, hunt, seeds, seconds, what }: MutantResult): string {
  const { equivalent, without } = mutant;
  const note = equivalent !== undefined ? `. *Harmless: ${equivalent.because}; pair ${equivalent.pair}*` : '';
  const hidden = without === undefined ? '' : `. *Without: ${without}*`;
  const by = outcome === 'caught' ? invariant : outcome;
  return `| ${id} | ${what}${note}${hidden} | ${by} | ${hunt ?? '-'} | ${seeds} | ${seconds.toFixed(1)} |`;
}

function formatRow(
  id: string,
  verdict: string,
  by: string,
  seeds: string,
  seconds: string,
  hunt: string,
  what: string,
): string {
  return `${id.padEnd(6)} ${verdict.padEnd(8)} ${by.padEnd(9)} ${seeds.padStart(5)} ${seconds.padStart(7)}  ${hunt.padEnd(28)} ${what}`;
}

function selectMutants(): readonly Mutant[] {
  const only = flags.get('only')?.split(',') ?? (flags.has('fastest') ? fastest : undefined);
  const unknown = only?.find((id) => !mutants.some((mutant) => mutant.id === id));
  if (unknown !== undefined) commandLine.fail(`there is no mutant ${unknown}; --list names all`);
  const prefix = flags.get('hunt') ?? '';
  return mutants
    .filter(({ id }) => only === undefined || only.includes(id))
    .map((mutant) => ({ ...mutant, searches: mutant.searches.filter((name) => name.startsWith(prefix)) }))
    .filter(({ searches }) => searches.length > 0);
}

function positiveFlag(name: string, fallback: number): number {
  const number = Number(flags.get(name) ?? fallback);
  if (!(number > 0)) commandLine.fail(`--${name} must be a number above 0`);
  return number;
}

function printLine(line: string): void {
  if (format === 'text') process.stdout.write(`${line}\n`);
}
