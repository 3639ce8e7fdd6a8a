/** `npm test` and `npm run test:full`. Each static check counts as one test in the last line, `N passed, N failed`. */
import { parseArgs } from 'node:util';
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
npm test -- --slow        the slow suite, which also uses Go, etcd, Python, Chromium, root and old releases
npm run test:full         both
npm test -- --extended    the tests that only \`npm run verify\` runs
npm test -- FILTER…       all tests in the files whose path contains a FILTER
`;

const { values, positionals: filters } = parseArgs({ strict: false });
const unknown = Object.keys(values).find((flag) => !['help', 'slow', 'full', 'extended'].includes(flag));
if (unknown !== undefined) {
  process.stderr.write(`test: unknown flag --${unknown}\n${help}`);
  process.exitCode = 2;
} else if (values['help']) {
  process.stdout.write(help);
} else {
  const counts = await run();
  process.stdout.write(`${summaryLine(counts)}\n`);
  process.exitCode = counts.failed === 0 ? 0 : 1;
}

async function run(): Promise<Counts> {
  if (filters.length > 0) return runFiles(filters);
  if (values['extended']) return runExtendedSuite();
  if (values['full']) return sum([await runQuickSuite(), await runSlowSuite()]);
  return values['slow'] ? runSlowSuite() : runQuickSuite();
}
