/**
 * Runs vitest as a child with the project's reporter, and reads its counts. A run that breaks without a failed test, because a worker dies
 * or a configuration does not load, counts as a failure.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { markBuild, markVariable } from './etcd/awaited.ts';
import { root, runStep } from './steps.ts';

/** Number of tests by result. */
export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

/** The environment variable with the path for the reporter's counts. */
export const countsVariable = 'VITEST_COUNTS_FILE';

/**
 * Tests that only compute: no real clock or socket is in play, so a delay changes no result. They run beside the others, in the time that
 * those spend waiting.
 */
const computing = [
  ...['base', 'lock', 'model', 'node', 'primary', 'raft', 'sim', 'state', 'store', 'testing', 'watch'].map(
    (folder) => `test/${folder}/`,
  ),
  'test/mutants/names.test.ts',
];

/** Such a test may get no processor for minutes. */
const computingTimeoutMs = 10 * 60_000;

const noRunner = '--experimental.viteModuleRunner=false';
/**
 * They leave nothing behind in a process, so two processes run them all, and keep what V8 has compiled. Node imports their modules itself:
 * in vitest's own runner each use of an import is a call.
 */
const sharing = ['--no-isolate', noRunner, '--experimental.nodeLoader=false', '--execArgv=--import=tsx'];

const judge = { name: 'etcd', args: ['--import=tsx', join(root, 'scripts/judge.ts')], yields: true };

/**
 * Runs all tests, or those in files whose path contains one of `filters`; prints their output at once. Tests with real clocks take longest,
 * so they begin at once. All else yields to them: first the build of the etcd that some wait for, then `chores`, then computing tests.
 */
export async function runTests(filters: readonly string[], chores?: () => Promise<void>): Promise<Counts> {
  if (filters.length > 0) return runVitest(filters, false);
  const build = markBuild();
  const others = computing.map((path) => `--exclude=${path.replace(/\/$/, '/**')}`);
  const patient = [`--testTimeout=${computingTimeoutMs}`, `--hookTimeout=${computingTimeoutMs}`];
  const yielding = async (): Promise<Counts> => {
    const { ok } = await runStep(judge, true).finally(build.end);
    await chores?.();
    const counts = await runVitest([...patient, ...sharing, ...computing], true);
    return settle(counts, ok);
  };
  return sum(await Promise.all([runVitest(others, false, { [markVariable]: build.mark }), yielding()]));
}

/** The counts of several runs together. */
export function sum(runs: readonly Counts[]): Counts {
  const total = (kind: keyof Counts): number => runs.reduce((all, run) => all + run[kind], 0);
  return { passed: total('passed'), failed: total('failed'), skipped: total('skipped') };
}

async function runVitest(choice: readonly string[], yields: boolean, env?: NodeJS.ProcessEnv): Promise<Counts> {
  const dir = mkdtempSync(join(tmpdir(), 'leasehold-test-'));
  const countsPath = join(dir, 'counts.json');
  try {
    const args = [
      // Without its own runner, vitest cannot load the reporter.
      ...(choice.includes(noRunner) ? ['--import=tsx'] : []),
      join(root, 'node_modules/vitest/vitest.mjs'),
      'run',
      `--reporter=${join(root, 'scripts/reporter.ts')}`,
      ...choice,
    ];
    const result = await runStep({ name: 'tests', args, yields }, true, {
      ...process.env,
      ...env,
      [countsVariable]: countsPath,
    });
    return settle(readCounts(countsPath), result.ok);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/** Final counts, given vitest's exit: a failed exit without a failed test counts as one failure, and so does a run without tests. */
export function settle(counts: Counts | undefined, exitedWell: boolean): Counts {
  if (counts === undefined) return { passed: 0, failed: 1, skipped: 0 };
  if (counts.failed === 0 && (!exitedWell || counts.passed === 0)) return { ...counts, failed: 1 };
  return counts;
}

/** The last line of `npm test`. */
export function summaryLine(counts: Counts): string {
  const skipped = counts.skipped > 0 ? `, ${counts.skipped} skipped` : '';
  return `${counts.passed} passed, ${counts.failed} failed${skipped}`;
}

function readCounts(path: string): Counts | undefined {
  try {
    const read: unknown = JSON.parse(readFileSync(path, 'utf8'));
    if (typeof read !== 'object' || read === null) return undefined;
    const { passed, failed, skipped } = read as Record<string, unknown>;
    if (typeof passed !== 'number' || typeof failed !== 'number' || typeof skipped !== 'number') return undefined;
    return { passed, failed, skipped };
  } catch {
    return undefined;
  }
}
