/** `npm test`. Each static check counts as one test in the last line, `N passed, N failed`. */
import { CommandLine } from '../cluster/command-line.ts';
import { areas } from './test-areas.ts';
import { suites } from './test-tags.ts';
import { type Counts, runFiles, runStaticChecks, runSuite, sum, summaryLine } from './vitest-run.ts';

const help = `npm test                          static checks and the quick suite; needs only Node
npm test -- --static              only the static checks: format, lint, project rules, types and dead code
npm test -- --suite=replayable    the slow tests that do not depend on speed; also needs a C++ compiler and Helm
npm test -- --suite=real-time     the other slow tests, which also use Go, etcd, Python, Chromium and root
npm test -- --suite=extended      the files that take many minutes each
npm test -- --full                the quick, replayable and real-time suites
npm test -- FILTER…               all tests in the files whose path contains a FILTER

--area=NAME limits a suite to one of: ${areas.join(', ')}
`;

const commandLine = new CommandLine({
  name: 'test',
  help,
  values: ['suite', 'area'],
  switches: ['static', 'full'],
  takesArguments: true,
});
const { flags, args: filters } = commandLine;
const counts = await run();
process.stdout.write(`${summaryLine(counts)}\n`);
process.exitCode = counts.failed === 0 ? 0 : 1;

async function run(): Promise<Counts> {
  if (filters.length > 0) return runFiles(filters);
  if (flags.has('static')) return runStaticChecks();
  const area = flags.has('area') ? commandLine.choice('area', areas) : undefined;
  if (!flags.has('full')) return runSuite(commandLine.choice('suite', suites), area);
  return sum([await runSuite('quick', area), await runSuite('replayable', area), await runSuite('real-time', area)]);
}
