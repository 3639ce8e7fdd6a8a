/**
 * Runs vitest as a child with the project's reporter, and reads its counts. A run that breaks without a failed test, because a worker dies
 * or a configuration does not load, counts as a failure.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { filesOf, type Lane } from './lanes.ts';
import { root, runStaticSteps, runStep, staticSteps } from './steps.ts';
import { type Suite, tagsFilterOf } from './test-tags.ts';

/** Number of tests by result. */
export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

/** The environment variable with the path for the reporter's counts. */
export const countsVariable = 'VITEST_COUNTS_FILE';

/** The environment variable that names the running suite for the reporter. */
export const suiteVariable = 'VITEST_SUITE';

/** A test that only computes may get no processor for minutes. */
const longTimeouts = ['test', 'hook'].map((what) => `--${what}Timeout=${10 * 60_000}`);

const noRunner = '--experimental.viteModuleRunner=false';
/** Two processes run all files, and keep what V8 has compiled. Node imports them: in vitest's runner each use of an import is a call. */
const sharing = ['--no-isolate', noRunner, '--experimental.nodeLoader=false', '--execArgv=--import=tsx'];

const laneFlags: Readonly<Record<Lane, readonly string[]>> = {
  apart: [],
  shared: sharing,
  computing: [...sharing, ...longTimeouts],
};

/** Runs all tests in the files whose path contains one of `filters`. */
export function runFiles(filters: readonly string[]): Promise<Counts> {
  return runVitest(filters);
}

/** Tests with real clocks spend much of their time waiting, so the static checks and the computing tests run beside them. */
export async function runQuickSuite(): Promise<Counts> {
  const computing = async (): Promise<Counts> => {
    const failed = (await runStaticSteps()).length;
    return sum([{ passed: staticSteps.length - failed, failed, skipped: 0 }, await runLane('quick', 'computing')]);
  };
  const withClocks = async (): Promise<Counts> =>
    sum([await runLane('quick', 'apart'), await runLane('quick', 'shared')]);
  return sum(await Promise.all([withClocks(), computing()]));
}

/**
 * Runs three files at a time, because tests of real clusters often wait and two would leave the cores idle. The computing tests come
 * first, as they do not need the etcd that is built meanwhile.
 */
export async function runSlowSuite(): Promise<Counts> {
  const etcd = runStep({ name: 'etcd', args: ['--import=tsx', join(root, 'scripts/judge.ts')] }, true);
  const afterEtcd = async (lane: Lane, workers: number): Promise<Counts> => {
    const { ok } = await etcd;
    return settle(await runLane('slow', lane, workers), ok);
  };
  const third = async (): Promise<Counts> => sum([await runLane('slow', 'computing', 1), await afterEtcd('shared', 1)]);
  return sum(await Promise.all([afterEtcd('apart', 2), third()]));
}

function runLane(suite: Suite, lane: Lane, workers = 2): Promise<Counts> {
  const flags = [...laneFlags[lane], `--maxWorkers=${workers}`, `--tagsFilter=${tagsFilterOf(suite)}`];
  return runVitest([...flags, ...filesOf(suite, lane)], { [suiteVariable]: suite });
}

/** The counts of several runs together. */
export function sum(runs: readonly Counts[]): Counts {
  const total = (kind: keyof Counts): number => runs.reduce((all, run) => all + run[kind], 0);
  return { passed: total('passed'), failed: total('failed'), skipped: total('skipped') };
}

async function runVitest(choice: readonly string[], env?: NodeJS.ProcessEnv): Promise<Counts> {
  const dir = mkdtempSync(join(tmpdir(), 'leasehold-test-'));
  const countsPath = join(dir, 'counts.json');
  try {
    const args = [
      // Without its own runner, vitest cannot load the reporter.
      ...(choice.includes(noRunner) ? ['--import=tsx'] : []),
      join(root, 'node_modules/vitest/vitest.mjs'),
      'run',
      `--reporter=${new URL('reporter.ts', import.meta.url).href}`,
      ...choice,
    ];
    const result = await runStep({ name: 'tests', args }, true, {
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
