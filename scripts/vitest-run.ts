/**
 * Runs vitest as a child with the project's reporter, and reads its counts. A run that breaks without a failed test, because a worker dies
 * or a configuration does not load, counts as a failure.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { markBuild, markVariable } from './etcd/awaited.ts';
import { filesOf } from './lanes.ts';
import { root, runStep } from './steps.ts';

/** Number of tests by result. */
export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

/** The environment variable with the path for the reporter's counts. */
export const countsVariable = 'VITEST_COUNTS_FILE';

/** A test that only computes may get no processor for minutes. */
const patient = ['test', 'hook'].map((what) => `--${what}Timeout=${10 * 60_000}`);

const noRunner = '--experimental.viteModuleRunner=false';
/** Two processes run all files, and keep what V8 has compiled. Node imports them: in vitest's runner each use of an import is a call. */
const sharing = ['--no-isolate', noRunner, '--experimental.nodeLoader=false', '--execArgv=--import=tsx'];

const judge = { name: 'etcd', args: ['--import=tsx', join(root, 'scripts/judge.ts')], yields: true };

/**
 * Runs all tests, or those in files whose path contains one of `filters`; prints their output at once. Tests with real clocks take longest,
 * so they begin at once. All else yields to them: first the build of the etcd that some wait for, then `chores`, then computing tests.
 */
export async function runTests(filters: readonly string[], chores?: () => Promise<void>): Promise<Counts> {
  if (filters.length > 0) return runVitest(filters, false);
  const build = markBuild();
  const built = runStep(judge, true).finally(build.end);
  const withClocks = async (): Promise<Counts> => {
    const apart = await runVitest(filesOf('apart'), false, { [markVariable]: build.mark });
    await built;
    return sum([apart, await runVitest([...sharing, ...filesOf('shared')], false)]);
  };
  const yielding = async (): Promise<Counts> => {
    const { ok } = await built;
    await chores?.();
    return settle(await runVitest([...patient, ...sharing, ...filesOf('computing')], true), ok);
  };
  return sum(await Promise.all([withClocks(), yielding()]));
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
