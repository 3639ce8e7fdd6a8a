/** `npm run released-tests`: runs the tests of the last two releases against this tree. */
import { readFileSync, realpathSync } from 'node:fs';
import { join, relative } from 'node:path';
import { CommandLine } from '../cluster/command-line.ts';
import { differences } from '../test/released/differences.ts';
import { type OldRelease, oldReleases } from '../test/support/old-releases.ts';
import { cacheDir, findEtcd } from './etcd/program.ts';
import { prepareTree, selectFiles } from './released-tests/tree.ts';
import { failsOnSkip } from './skips.ts';
import { root, runStep } from './steps.ts';

const help = `Usage: npm run released-tests [-- FILTER… flags]

Runs the tests that the last two releases had for the library, leasectl and the chart against this tree. Their sources come from
the git history.

  FILTER       run only the files whose path contains this
  --quick      run only a few fast files, as CI does
  --release=V  run only the tests of this release
  --help

Exits with 1 unless the tests that fail are exactly those in test/released/differences.ts.
`;

/** These run in simulated time, or need no member. */
const quickFiles = ['arguments', 'late-cleanup', 'msgpack', 'timeouts', 'lock/outages', 'registry-ttl'];

interface Result {
  readonly file: string;
  readonly title: string;
  readonly status: string;
}

/** The parts of vitest's JSON report that are used. */
interface Report {
  readonly testResults: readonly {
    readonly name: string;
    readonly status: string;
    readonly assertionResults: readonly { readonly fullName: string; readonly status: string }[];
  }[];
}

const commandLine: CommandLine = new CommandLine({
  name: 'released-tests',
  help,
  switches: ['quick'],
  values: ['release'],
  takesArguments: true,
});
const { flags, args } = commandLine;
const filters = flags.has('quick') ? quickFiles : args;
const releases = oldReleases.slice(-2).filter(({ release }) => (flags.get('release') ?? release) === release);
if (releases.length === 0) commandLine.fail('--release must name one of the last two releases');

if (!flags.has('quick')) findEtcd(process.env, cacheDir);
for (const release of releases) {
  const results = await runTests(release);
  const problems = findProblems(release, results);
  const count = (status: string): number => results.filter((each) => each.status === status).length;
  const summary = `${count('passed')} passed, ${count('failed')} differ, ${count('skipped')} skipped`;
  process.stdout.write(`${problems.map((each) => `${each}\n`).join('')}tests of ${release.release}: ${summary}\n`);
  if (problems.length > 0) process.exitCode = 1;
}

async function runTests(release: OldRelease): Promise<readonly Result[]> {
  const home = prepareTree(release);
  const files = selectFiles(home).filter((file) => filters.length === 0 || filters.some((each) => file.includes(each)));
  if (files.length === 0) return [];
  const reportPath = join(home, 'report.json');
  const vitest = [join(root, 'node_modules/vitest/vitest.mjs'), 'run', `--root=${home}`];
  const reporters = ['--reporter=dot', '--reporter=json', `--outputFile.json=${reportPath}`];
  // A released test cannot be repaired if it depends on timing. A real difference fails again.
  await runStep({ name: release.release, args: [...vitest, ...reporters, '--retry=1', ...files] }, true);
  const { testResults } = JSON.parse(readFileSync(reportPath, 'utf8')) as Report;
  return testResults.flatMap(({ name, status, assertionResults }) => {
    const file = relative(realpathSync(home), name);
    const results = assertionResults.map((each) => ({ file, title: each.fullName, status: each.status }));
    const hasFailedOutsideTests = status === 'failed' && !results.some((each) => each.status === 'failed');
    return hasFailedOutsideTests ? [...results, { file, title: '(setup)', status }] : results;
  });
}

function findProblems({ release }: OldRelease, results: readonly Result[]): readonly string[] {
  const listed = differences.filter(({ releases }) => releases.includes(release));
  const problems = results.flatMap(({ file, title, status }) => {
    const isListed = listed.some((each) => each.file === file && each.titles.some((part) => title.includes(part)));
    if (status === 'failed' && !isListed) return [`UNEXPECTED DIFFERENCE ${file}: ${title}`];
    if (status === 'skipped' && failsOnSkip) return [`SKIPPED ${file}: ${title}`];
    return status === 'passed' && isListed ? [`LISTED, BUT PASSES ${file}: ${title}`] : [];
  });
  return results.length > 0 || filters.length > 0 ? problems : ['no test ran'];
}
