/**
 * Checks rules that the compiler cannot: allowed imports, the purity of the core, import cycles, file headers,
 * invariants and their tests, and cited documents. Prints `file:line reason` for each violation and exits with 1 if
 * there are any. Modifies nothing.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { CommandLine } from '../cluster/command-line.ts';
import { checkCitations } from './tidy/citations.ts';
import { checkConventions } from './tidy/conventions.ts';
import { checkInvariants } from './tidy/invariants.ts';
import { checkCluster, checkCycles, checkExamples, checkLayers } from './tidy/layers.ts';
import { checkPurity } from './tidy/purity.ts';
import { type Problem, readSources } from './tidy/source.ts';

/** Returns all violations in the tree at `root`, sorted by file and line. */
export function tidy(root: string): readonly Problem[] {
  const sources = readSources(root, ['src', 'cluster', 'test', 'scripts', 'examples']);
  const problems = [
    ...checkLayers(sources),
    ...checkCluster(sources),
    ...checkCycles(sources.filter(({ path }) => /^(src|cluster|scripts)\//.test(path))),
    ...checkExamples(sources),
    ...checkPurity(sources),
    ...checkConventions(sources),
    ...checkInvariants(root, sources),
    ...checkCitations(root, sources),
  ];
  return problems.sort((a, b) => (a.file === b.file ? a.line - b.line : a.file < b.file ? -1 : 1));
}

const self = fileURLToPath(import.meta.url);
if (process.argv[1] === self) {
  const help = 'node scripts/tidy.ts [root]\n  checks the project conventions; prints file:line reason\n';
  const { args } = new CommandLine({ name: 'tidy', help, takesArguments: true });
  const problems = tidy(args[0] ?? join(self, '../..'));
  for (const problem of problems) process.stdout.write(`${problem.file}:${problem.line} ${problem.reason}\n`);
  process.stdout.write(problems.length === 0 ? 'tidy: no violations\n' : `tidy: ${problems.length} violations\n`);
  process.exitCode = problems.length === 0 ? 0 : 1;
}
