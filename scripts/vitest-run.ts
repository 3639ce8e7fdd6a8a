/**
 * Runs vitest as a child with the project's reporter, and reads its counts. A run that breaks without a failed test,
 * because a worker dies or a configuration does not load, counts as a failure.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { unreachable } from '../src/base/assert.ts';
import { filesInLane, type Lane } from './lanes.ts';
import { root, runStaticSteps, runStep, staticSteps } from './steps.ts';
import { filesOfSuite } from './test-areas.ts';
import { type Suite, suiteOf, tagsFilterOf } from './test-tags.ts';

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
const longTimeouts = ['test', 'hook'].map((what) => `--${what}Timeout=${60 * 60_000}`);

/**
 * Reuses processes and their compiled code. Node imports the files itself, because vitest's runner makes each use of an
 * import a call.
 */
const sharedProcessFlags = ['--no-isolate', '--experimental.viteModuleRunner=false', '--experimental.nodeLoader=false'];

/** Runs all tests in the files whose path contains one of `filters`. */
export function runFiles(filters: readonly string[]): Promise<Counts> {
  const isReplayable = filters.every((filter) => suiteOf(filter, ['slow']) === 'replayable');
  return runVitest([...(isReplayable ? longTimeouts : []), ...filters]);
}

/** Runs a suite's tests, in one area or in all. The quick suite includes the static checks. */
export async function runSuite(suite: Suite, area?: string): Promise<Counts> {
  const run = (lane: Lane): Promise<Counts> => runLane(suite, lane, area);
  const otherLanes = async (): Promise<Counts> => sum([await run('isolated'), await run('shared')]);
  switch (suite) {
    case 'quick': {
      // Tests with real clocks mostly wait, so the static checks and the deterministic tests run beside them.
      const cpuBound = async (): Promise<Counts> => sum([await runStaticChecks(), await run('deterministic')]);
      return sum(await Promise.all([otherLanes(), cpuBound()]));
    }
    case 'replayable':
      return finalCounts(sum(await Promise.all([otherLanes(), run('deterministic')])), true);
    case 'real-time': {
      const hasEtcd = await buildEtcd();
      return finalCounts(sum([await otherLanes(), await run('deterministic')]), hasEtcd);
    }
    case 'extended': {
      const hasEtcd = await buildEtcd();
      // Each file gets its own process, whatever its lane.
      const files = filesOfSuite(suite, area).map(({ path }) => path);
      return finalCounts(files.length === 0 ? undefined : await runVitest([...longTimeouts, ...files]), hasEtcd);
    }
    default:
      return unreachable(suite);
  }
}

/** Each static check counts as one test. */
export async function runStaticChecks(): Promise<Counts> {
  const failed = (await runStaticSteps()).length;
  return { passed: staticSteps.length - failed, failed, skipped: 0 };
}

async function buildEtcd(): Promise<boolean> {
  return (await runStep({ name: 'etcd', args: [join(root, 'scripts/etcd/build.ts')] }, true)).ok;
}

async function runLane(suite: Suite, lane: Lane, area: string | undefined): Promise<Counts> {
  const files = filesInLane(suite, lane, area);
  // Without a filter, vitest would load every file.
  if (files.length === 0) return sum([]);
  const timeouts = suite === 'replayable' || lane === 'deterministic' ? longTimeouts : [];
  const flags = [
    ...(lane === 'isolated' ? [] : sharedProcessFlags),
    ...timeouts,
    `--tagsFilter=${tagsFilterOf(suite)}`,
  ];
  return runVitest([...flags, ...files], { [suiteVariable]: suite });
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
