/**
 * Runs vitest as a child with the project's reporter, and reads its counts. A run that breaks without a failed test,
 * because a worker dies or a configuration does not load, counts as a failure.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { filesInLane, type Lane } from './lanes.ts';
import { root, runStaticSteps, runStep, staticSteps } from './steps.ts';
import { tagsFilterOf } from './test-tags.ts';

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

/** A CPU-bound test may be starved for minutes on a busy machine. */
const longTimeouts = ['test', 'hook'].map((what) => `--${what}Timeout=${10 * 60_000}`);

const noRunner = '--experimental.viteModuleRunner=false';
/**
 * Reuses processes and their compiled code. Node imports the files itself, because vitest's runner makes each use of an
 * import a call.
 */
const sharedProcessFlags = ['--no-isolate', noRunner, '--experimental.nodeLoader=false', '--execArgv=--import=tsx'];

const laneFlags: Readonly<Record<Lane, readonly string[]>> = {
  isolated: [],
  shared: sharedProcessFlags,
  deterministic: [...sharedProcessFlags, ...longTimeouts],
};

/** Runs all tests in the files whose path contains one of `filters`. */
export function runFiles(filters: readonly string[]): Promise<Counts> {
  return runVitest(filters);
}

/** Tests with real clocks mostly wait, so the static checks and the deterministic tests run in parallel with them. */
export async function runQuickSuite(): Promise<Counts> {
  const cpuBound = async (): Promise<Counts> => {
    const failed = (await runStaticSteps()).length;
    return sum([{ passed: staticSteps.length - failed, failed, skipped: 0 }, await runLane('quick', 'deterministic')]);
  };
  const withClocks = async (): Promise<Counts> =>
    sum([await runLane('quick', 'isolated'), await runLane('quick', 'shared')]);
  return sum(await Promise.all([withClocks(), cpuBound()]));
}

/**
 * Runs three files at a time, because cluster tests often wait and two would leave the cores idle. The deterministic
 * tests come first, because they do not need the etcd that is being built.
 */
export async function runSlowSuite(): Promise<Counts> {
  const etcd = runStep({ name: 'etcd', args: ['--import=tsx', join(root, 'scripts/etcd/build.ts')] }, true);
  const afterEtcd = async (lane: Lane, workers: number): Promise<Counts> => {
    const { ok } = await etcd;
    return finalCounts(await runLane('slow', lane, workers), ok);
  };
  const third = async (): Promise<Counts> =>
    sum([await runLane('slow', 'deterministic', 1), await afterEtcd('shared', 1)]);
  return sum(await Promise.all([afterEtcd('isolated', 2), third()]));
}

/** Each file gets its own process, whatever its lane. */
export function runExtendedSuite(): Promise<Counts> {
  const files = (Object.keys(laneFlags) as Lane[]).flatMap((lane) => filesInLane('extended', lane));
  return runVitest([...longTimeouts, ...files]);
}

function runLane(suite: 'quick' | 'slow', lane: Lane, workers = 2): Promise<Counts> {
  const flags = [...laneFlags[lane], `--maxWorkers=${workers}`, `--tagsFilter=${tagsFilterOf(suite)}`];
  return runVitest([...flags, ...filesInLane(suite, lane)], { [suiteVariable]: suite });
}

/** The counts of several runs together. */
export function sum(runs: readonly Counts[]): Counts {
  const total = (kind: keyof Counts): number => runs.reduce((all, run) => all + run[kind], 0);
  return { passed: total('passed'), failed: total('failed'), skipped: total('skipped') };
}

async function runVitest(selection: readonly string[], env?: NodeJS.ProcessEnv): Promise<Counts> {
  const dir = mkdtempSync(join(tmpdir(), 'leasehold-test-'));
  const countsPath = join(dir, 'counts.json');
  try {
    const args = [
      // Without its own runner, vitest cannot load the reporter.
      ...(selection.includes(noRunner) ? ['--import=tsx'] : []),
      join(root, 'node_modules/vitest/vitest.mjs'),
      'run',
      `--reporter=${new URL('reporter.ts', import.meta.url).href}`,
      ...selection,
    ];
    const result = await runStep({ name: 'tests', args }, true, {
      ...process.env,
      ...env,
      [countsVariable]: countsPath,
    });
    return finalCounts(readCounts(countsPath), result.ok);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/** A failed exit without a failed test counts as one failure, and so does a run without tests. */
export function finalCounts(counts: Counts | undefined, exitedOk: boolean): Counts {
  if (counts === undefined) return { passed: 0, failed: 1, skipped: 0 };
  if (counts.failed === 0 && (!exitedOk || counts.passed === 0)) return { ...counts, failed: 1 };
  return counts;
}

/** The last line of `npm test`. */
export function summaryLine(counts: Counts): string {
  const skipped = counts.skipped > 0 ? `, ${counts.skipped} skipped` : '';
  return `${counts.passed} passed, ${counts.failed} failed${skipped}`;
}

function readCounts(path: string): Counts | undefined {
  try {
    const parsed: unknown = JSON.parse(readFileSync(path, 'utf8'));
    if (typeof parsed !== 'object' || parsed === null) return undefined;
    const { passed, failed, skipped } = parsed as Record<string, unknown>;
    if (typeof passed !== 'number' || typeof failed !== 'number' || typeof skipped !== 'number') return undefined;
    return { passed, failed, skipped };
  } catch {
    return undefined;
  }
}
