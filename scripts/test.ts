/** `npm test`. Each static check counts as one test in the last line, `N passed, N failed`. */
import { CommandLine } from '../cluster/command-line.ts';
import { runStaticSteps, staticSteps } from './steps.ts';
import {
  type Counts,
  runExtendedSuite,
  runFiles,
  runQuickSuite,
  runSlowSuite,
  sum,
  summaryLine,
} from './vitest-run.ts';

const help = `npm test                  static checks and the quick suite; needs only Node
npm test -- --static      only the static checks: format, lint, project rules, types and dead code
npm test -- --slow        the slow suite, which also uses Go, etcd, Python, Chromium, root and old releases
npm test -- --full        both
npm test -- --extended    the tests that only \`npm run verify\` runs
npm test -- FILTER…       all tests in the files whose path contains a FILTER
`;

const { flags, args: filters } = new CommandLine({
  name: 'test',
  help,
  switches: ['static', 'slow', 'full', 'extended'],
  takesArguments: true,
});
const counts = await run();
process.stdout.write(`${summaryLine(counts)}\n`);
process.exitCode = counts.failed === 0 ? 0 : 1;

async function run(): Promise<Counts> {
  if (filters.length > 0) return runFiles(filters);
  if (flags.has('static')) {
    const failed = (await runStaticSteps()).length;
    return { passed: staticSteps.length - failed, failed, skipped: 0 };
  }
  if (flags.has('extended')) return runExtendedSuite();
  if (flags.has('full')) return sum([await runQuickSuite(), await runSlowSuite()]);
  return flags.has('slow') ? runSlowSuite() : runQuickSuite();
}
